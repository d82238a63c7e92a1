// Package tlsproxy takes the encrypted connections of grids beside a function, and passes their
// contents on in plain text. It does not know what they carry, so it suits functions in every
// language, with any version of HTTP.
//
// Guarantee: only grids with the key of the function reach it. If the function refuses a connection,
// so does the proxy, before anything was sent. A proxy that is stopped serves until its function has
// ended.
package tlsproxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"time"
)

const (
	// handshakeTime limits how long a connection can take to prove that it comes from a grid.
	handshakeTime = 10 * time.Second
	// lastWords is how long a grid that still sends can take to read the end of a response.
	lastWords = time.Second
	// pause is the time between two attempts.
	pause = 100 * time.Millisecond
)

// Serve forwards the connections of a listener, which is that of [parts.Links.ListenForGrids], to the
// address of a function. It closes the listener and returns when ctx is done and the function neither
// has connections nor accepts any. Kubernetes stops both processes at the same time, but the function
// may first complete its calls.
func Serve(ctx context.Context, l net.Listener, function string, log *slog.Logger) {
	var open atomic.Int64 // number of connections
	defer context.AfterFunc(ctx, func() {
		log.Info("stopping: calls are passed on until the function has ended", "function", function)
		for open.Load() > 0 || listens(function) {
			time.Sleep(pause)
		}
		_ = l.Close()
	})()
	for {
		grid, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as too many open files
			log.Warn("no connection can be accepted", "error", err)
			time.Sleep(pause)
			continue
		}
		open.Add(1)
		go func() {
			defer open.Add(-1)
			forward(grid, function)
		}()
	}
}

func listens(function string) bool {
	c, err := net.DialTimeout("tcp", function, time.Second)
	if err != nil {
		return os.IsTimeout(err) // it is busy
	}
	_ = c.Close()
	return true
}

// forward connects to the function before the handshake with the grid. If that fails, the grid knows
// that nothing was sent, and repeats the call.
func forward(grid net.Conn, address string) {
	defer grid.Close() //nolint:errcheck // everything was sent
	function, err := net.DialTimeout("tcp", address, handshakeTime)
	if err != nil {
		return
	}
	defer function.Close() //nolint:errcheck // the same
	_ = grid.SetDeadline(time.Now().Add(handshakeTime))
	if _, err := grid.Read(nil); err != nil {
		return // the listener has logged it
	}
	_ = grid.SetDeadline(time.Time{})
	received := make(chan struct{})
	go func() {
		defer close(received)
		transfer(function, grid)
		// A function can respond and close before it has read everything. The system would discard the
		// response if the rest were not read.
		_, _ = io.Copy(io.Discard, grid)
	}()
	transfer(grid, function)
	_ = grid.SetReadDeadline(time.Now().Add(lastWords))
	<-received
}

// transfer copies until one side ends, and tells the other one. A grid also learns whether the data
// is complete, as some responses have no other end. The buffer has the size of a record of TLS: idle
// connections keep theirs, and that of io.Copy is larger.
func transfer(to, from net.Conn) {
	_, err := io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 16<<10))
	if grid, is := to.(interface{ CutWrite() error }); is && err != nil {
		_ = grid.CutWrite()
		return
	}
	_ = to.(interface{ CloseWrite() error }).CloseWrite()
}
