package rule

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// BenchmarkEvent takes an event that a rule publishes, without the network.
func BenchmarkEvent(b *testing.B) {
	r := newRig(b, Config{}, "rules:\n- {name: back, from: {event: {type: bench}}, when: value > 20, to: {publish: 'back/{event.subject}'}}\n")
	take := r.engine.Routes()["POST "+Path+"/{name}"]
	request := httptest.NewRequestWithContext(b.Context(), http.MethodPost, Path+"/back", nil)
	for name, value := range map[string]string{
		"Content-Type": "application/json", "Ce-Specversion": "1.0", "Ce-Id": "1", "Ce-Source": "/bench", "Ce-Type": "bench", "Ce-Subject": "7",
		"Ce-Time": "2026-01-02T03:04:05.678Z", "Ce-Partitionkey": "a", "Ce-Oaasdepth": "1",
	} {
		request.Header.Set(name, value)
	}
	request.SetPathValue("name", "back")
	b.ReportAllocs()
	for b.Loop() {
		request.ContentLength = 4
		request.Body = io.NopCloser(strings.NewReader("21.5"))
		answer := httptest.NewRecorder()
		if take(answer, request); answer.Code != http.StatusAccepted {
			b.Fatalf("%d %s", answer.Code, answer.Body)
		}
	}
}
