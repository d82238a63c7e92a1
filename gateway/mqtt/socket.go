package mqtt

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/gobwas/ws"

	"github.com/hpcclab/oaas-go/auth"
)

// Path is the path at which servers provide MQTT over WebSocket.
const Path = "/mqtt"

// Handler serves MQTT over WebSocket, with the subprotocol mqtt. Check returns an error for web
// pages whose origin is not allowed.
func (s *Server) Handler(check func(*http.Request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := check(r); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		credential := auth.OfRequest(r) // CONNECT can have another one, and perhaps none is needed
		upgrader := ws.HTTPUpgrader{Timeout: s.cfg.WriteTimeout, Protocol: func(name string) bool { return name == "mqtt" }}
		client, rw, _, err := upgrader.Upgrade(r, w)
		if err != nil {
			if client != nil {
				_ = client.Close() // the upgrader has answered if it was possible
			}
			return
		}
		s.serve(&socket{Conn: client, in: rw.Reader, credential: credential, otherPage: auth.OfOtherPage(r)})
	})
}

// socket is a WebSocket as a connection: its messages together are the stream of packets.
type socket struct {
	net.Conn
	in   *bufio.Reader
	head ws.Header // of the frame that is being read
	at   int64     // place in it

	credential string // of the request
	otherPage  bool   // the request came from a web page of another server

	mu sync.Mutex // held while a frame is written
}

// Read reads from the frames with data, and answers the others.
func (s *socket) Read(p []byte) (int, error) {
	for s.at == s.head.Length {
		if err := s.nextFrame(); err != nil {
			return 0, err
		}
	}
	n, err := s.in.Read(p[:min(int64(len(p)), s.head.Length-s.at)])
	ws.Cipher(p[:n], s.head.Mask, int(s.at&3))
	s.at += int64(n)
	return n, err
}

func (s *socket) nextFrame() (err error) {
	if s.head, err = ws.ReadHeader(s.in); err != nil {
		return err
	}
	s.at = 0
	if !s.head.Masked {
		return errors.New("a frame of a client is not masked")
	}
	if !s.head.OpCode.IsControl() {
		if s.head.OpCode == ws.OpText {
			return errors.New("MQTT needs binary frames")
		}
		return nil
	}
	if s.head.Length > ws.MaxControlFramePayloadSize {
		return errors.New("a control frame is too long")
	}
	payload := make([]byte, s.head.Length)
	s.at = s.head.Length
	if _, err := io.ReadFull(s.in, payload); err != nil {
		return err
	}
	ws.Cipher(payload, s.head.Mask, 0)
	switch s.head.OpCode {
	case ws.OpPing:
		return s.write(ws.NewPongFrame(payload))
	case ws.OpClose:
		_ = s.write(ws.NewCloseFrame(payload)) // the client may be gone already
		return io.EOF
	}
	return nil
}

func (s *socket) write(f ws.Frame) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return ws.WriteFrame(s.Conn, f)
}

// Close says goodbye, unless the client does not even take what is being sent.
func (s *socket) Close() error {
	if s.mu.TryLock() {
		_ = s.SetWriteDeadline(time.Now().Add(goodbyeTime)) // fails as writing does
		_ = ws.WriteFrame(s.Conn, ws.NewCloseFrame(ws.NewCloseFrameBody(ws.StatusNormalClosure, "")))
		s.mu.Unlock()
	}
	return s.Conn.Close()
}

// Write sends a frame.
func (s *socket) Write(p []byte) (int, error) {
	if err := s.write(ws.NewBinaryFrame(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}
