package activity

import (
	"context"
	"log/slog"
)

// errorHandler forwards log records and also records warnings and errors as activities, so that
// they are visible to users who do not read the log. The attributes class, object, traceparent and hint
// become fields of the activity.
type errorHandler struct {
	slog.Handler
	log   *Log
	attrs []slog.Attr
}

// Errors returns a logger that also records warnings and errors as activities.
func (l *Log) Errors(from *slog.Logger) *slog.Logger {
	return slog.New(&errorHandler{Handler: from.Handler(), log: l})
}

// Enabled reports whether the handler handles records at this level. It always handles warnings and
// errors.
func (h *errorHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn || h.Handler.Enabled(ctx, level)
}

// Handle records warnings and errors as activities, and forwards the record if the other handler is
// enabled for its level.
func (h *errorHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelWarn {
		told, parent, cause := Activity{Time: r.Time, Kind: KindError, Message: r.Message}, "", ""
		fields := map[string]*string{"class": &told.Class, "object": &told.Object, "hint": &told.Hint, "traceparent": &parent, "error": &cause}
		add := func(a slog.Attr) bool {
			if field := fields[a.Key]; field != nil {
				*field = clip(a.Value.String())
			} else {
				told.Message += " " + a.Key + "=" + a.Value.String()
			}
			return true
		}
		for _, a := range h.attrs {
			add(a)
		}
		r.Attrs(add)
		if cause != "" {
			told.Message += ": " + cause
		}
		told.Message, told.Trace = clip(told.Message), traceOf(parent)
		h.log.Add(told)
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs returns a handler that adds attributes to each record.
func (h *errorHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &errorHandler{h.Handler.WithAttrs(attrs), h.log, append(h.attrs[:len(h.attrs):len(h.attrs)], attrs...)}
}

// WithGroup returns a handler that adds attributes to a group. Activities do not show the group.
func (h *errorHandler) WithGroup(name string) slog.Handler {
	return &errorHandler{h.Handler.WithGroup(name), h.log, h.attrs}
}
