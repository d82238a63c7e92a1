package dev

import (
	"bytes"
	"strings"
	"testing"

	"github.com/hpcclab/oaas-go/odgm/activity"
)

// TestScreenObeysNobody checks that control characters in what functions write are shown.
func TestScreenObeysNobody(t *testing.T) {
	for _, terminal := range []bool{true, false} {
		var out bytes.Buffer
		s := &Screen{Out: &out, Terminal: terminal, Logs: true}
		s.show(activity.Activity{Kind: activity.KindLog, Function: "f", Message: "\x1b[2Jfirst\r\nsecond\a", Hint: "\u009b1mhint"})
		s.flush()
		text := out.String()
		if strings.ContainsAny(text, "\x1b\a\u009b") || !strings.Contains(text, `\u001b[2Jfirst`) || !strings.Contains(text, `second\u0007`) || !strings.Contains(text, `\u009b1mhint`) {
			t.Errorf("terminal: %t, shows %q", terminal, text)
		}
	}
}

// TestScreenSaysWhy checks that a failure has the message of the function, as `oaas invoke` and the console show it.
func TestScreenSaysWhy(t *testing.T) {
	const said = `function house-main, method heat: responded 409 Conflict: {"error":{"code":"CONFLICT","message":"no \"wood\""}}`
	for message, want := range map[string]string{
		said: `409  no "wood"`,
		"oaas.entry.updated of house.room/hall heat: " + said: `409  oaas.entry.updated of house.room/hall heat: no "wood"`,
		"event moved to dead letters others=0 error=" + said:  `409  event moved to dead letters others=0 error=no "wood"`,
		"no answer": "409  no answer",
	} {
		if got := describe(activity.Activity{Kind: activity.KindCall, Status: 409, Message: message}); got != want {
			t.Errorf("%s: shows %s, want %s", message, got, want)
		}
	}
}
