package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/hpcclab/oaas-go/odgm/activity"
)

const typeLines = "application/x-ndjson"

// listActivity sends what has happened on the platform as JSON documents, one a line, and with follow
// also what happens from then on.
func listActivity(x *exchange) error {
	follow, err := parseBool("follow", x.r.URL.Query().Get("follow"))
	if err != nil {
		return err
	}
	release, err := x.g.streams.admit("", &x.g.cfg.Streams)
	if err != nil {
		return err
	}
	defer release()
	ctx, forget := x.whileValid(x.ctx.Context)
	defer forget()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	log, err := x.g.activity(ctx, follow)
	if err != nil {
		return err
	}
	x.leaveSlot() // streams have a separate limit
	x.w.Header()["Content-Type"], x.w.Header()["Cache-Control"] = []string{typeLines}, []string{"no-store"}
	x.w.WriteHeader(http.StatusOK)
	if x.r.Method != http.MethodHead {
		x.sendActivity(ctx, log, follow)
	}
	return nil
}

// sendActivity sends the lines of a log until the client disconnects or reads nothing, its credential
// ends, or the gateway stops.
func (x *exchange) sendActivity(ctx context.Context, log *activity.Log, follow bool) {
	out, last := http.NewResponseController(&x.w), uint64(0)
	ping := &time.Ticker{}
	if every := x.g.cfg.Streams.Ping; every > 0 {
		ping = time.NewTicker(every)
		defer ping.Stop()
	}
	for {
		news, more := log.Since(last)
		var text bytes.Buffer
		if follow && last == 0 && ping.C != nil {
			text.WriteByte('\n') // a client learns that silence means a broken connection
		}
		for _, a := range news {
			last = a.Seq
			_ = json.NewEncoder(&text).Encode(a) // plain data can always be encoded
		}
		if text.Len() == 0 {
			text.WriteByte('\n') // proxies close connections that are silent
		}
		_ = out.SetWriteDeadline(time.Now().Add(x.g.cfg.Streams.WriteTimeout)) // servers without deadlines need none
		if _, err := x.w.Write(text.Bytes()); err != nil || out.Flush() != nil || !follow {
			return
		}
		_ = out.SetWriteDeadline(time.Time{})
		select {
		case <-more:
		case <-ping.C:
		case <-ctx.Done():
			return
		case <-x.g.Stopping():
			return
		}
	}
}
