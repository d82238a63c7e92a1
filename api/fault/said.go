package fault

import (
	"encoding/json"
	"regexp"
)

// functionSaid matches the end of a message: that a function has failed a call with a JSON error.
var functionSaid = regexp.MustCompile(`(?s)function \S+, method \S+: responded (\d+) [^:]*: \{"error":\{(?:"code":"\w*",)?"message":("(?:[^"\\]|\\.)*)(?:(").*|\\)?$`)

// FunctionSaid divides the message of a call that its function has failed with a JSON error: what is
// before, the status, and the text of the function. Of a long one, only the beginning was kept. The status of
// any other message is empty, and all of it is before.
func FunctionSaid(message string) (before, status, text string) {
	at := functionSaid.FindStringSubmatchIndex(message)
	if at == nil || json.Unmarshal([]byte(message[at[4]:at[5]]+`"`), &text) != nil {
		return message, "", ""
	}
	if at[6] < 0 {
		text += "…"
	}
	return message[:at[0]], message[at[2]:at[3]], text
}
