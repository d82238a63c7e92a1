package remote

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/remote/message"
)

// noData is the copy of a class without its partitions.
type noData struct{ read bool }

func (c *noData) ReadFile(string) ([]byte, error) {
	return []byte(`{"partitions":1,"engine":"pebble"}`), nil
}

func (c *noData) Folders(string) ([]string, error) { return []string{"example.record"}, nil }

func (c *noData) View(string, func(engine.Reader) error) error {
	c.read = true
	return errors.New("there is no data")
}

// TestCopyInTime has a copy answer a client that waits no longer.
func TestCopyInTime(t *testing.T) {
	for what, req := range map[string]*message.Request{
		"query": {Query: &message.Query{Where: "a == 1"}}, "summary": {Summary: &message.Summary{}}, "list": {ListObjects: &message.Page{}},
	} {
		req.Class, req.Timeout = "example.record", 1
		text, err := proto.Marshal(req)
		if err != nil {
			t.Fatal(err)
		}
		data := &noData{}
		copied := &CopyServer{Objects: odgm.NewCopy(data), Age: func() (time.Duration, bool) { return 0, true }}
		if err := faultOf(copied.answer(t.Context(), text).GetFailure()); fault.CodeOf(err) != fault.DeadlineExceeded || data.read {
			t.Errorf("%s: %v; it was read: %v", what, err, data.read)
		}
	}
}
