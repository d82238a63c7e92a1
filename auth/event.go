package auth

import (
	"context"
	"time"
)

// Event says who did what, or was refused. It has no values of entries, payloads or credentials.
//
// Those who record events set what the request is about: Action, Target, Method, Entries, and Allowed
// or Reason. The log takes the rest from the context of the request.
type Event struct {
	Time time.Time `json:"time"`
	// Caller is the subject, and "" for a caller without a credential.
	Caller string `json:"caller,omitempty"`
	// Issuer is the name of the part that vouches for the caller.
	Issuer string `json:"issuer,omitempty"`
	// Device is the object that the caller is, if it is a device.
	Device string `json:"device,omitempty"`
	// Action is a verb such as [ActionCall].
	Action string `json:"action"`
	// Target is the object, as CLASS/ID, the package, or another thing, such as issuer/NAME.
	Target string `json:"target,omitempty"`
	Method string `json:"method,omitempty"`
	// Entries are the keys that are written.
	Entries []string `json:"entries,omitempty"`
	// Detail says what has changed, if Action is [ActionGrant].
	Detail  string `json:"detail,omitempty"`
	Allowed bool   `json:"allowed"`
	// Reason says why the request was refused or, if it was allowed, why it failed.
	Reason string `json:"reason,omitempty"`
	// Trace is the id of the request's trace.
	Trace string `json:"trace,omitempty"`
	// Address is where the request came from, if the caller is not known.
	Address string `json:"address,omitempty"`
	// Count is the number of requests that the event stands for, if it is not one.
	Count uint64 `json:"count,omitempty"`
	// Entrance is the way in, such as http, grpc, mqtt or zenoh; see [Through].
	Entrance string `json:"entrance,omitempty"`
	// Missed is the number of events that the log lacks here, if Action is [ActionLost].
	Missed uint64 `json:"missed,omitempty"`
}

// Actions of events. Others are possible.
const (
	ActionCall   = "call"
	ActionRead   = "read" // only of classes that ask for it
	ActionWrite  = "write"
	ActionDelete = "delete"
	ActionSend   = "send"   // of an event
	ActionCancel = "cancel" // of an asynchronous call
	ActionReplay = "replay" // of dead letters
	ActionDrop   = "drop"   // of dead letters
	ActionDeploy = "deploy" // of a package, a deployment or an image, also when it changes or ends
	ActionOrder  = "order"  // to a member of a grid
	ActionGrant  = "grant"  // of a change of the document
	ActionLogin  = "login"  // of a credential that is missing or does not hold
	ActionLost   = "lost"   // by the log itself, of events that it could not keep
)

type entranceKey struct{}

// Through returns a context for requests that come through an entrance, such as http.
func Through(ctx context.Context, entrance string) context.Context {
	return context.WithValue(ctx, entranceKey{}, entrance)
}

// EntranceOf returns the entrance through which the request of a context came, or "".
func EntranceOf(ctx context.Context) string {
	name, _ := ctx.Value(entranceKey{}).(string)
	return name
}
