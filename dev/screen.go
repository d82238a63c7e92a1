package dev

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/dev/control"
	"github.com/hpcclab/oaas-go/internal/plain"
	"github.com/hpcclab/oaas-go/odgm/activity"
)

// Screen displays the activity of a platform: its addresses, followed by a line for each activity.
// On a terminal, it also displays the state of the functions below the newest line.
type Screen struct {
	Out io.Writer
	// Terminal allows cursor movements, and Color allows colours.
	Terminal, Color bool
	// Width returns the number of columns of the terminal; nil means 80.
	Width func() int
	// Logs also displays the output of functions.
	Logs bool

	// drawn is the number of lines in the block below the newest line.
	drawn int
	// frame buffers the output until flush, so that a busy platform does not need a write for each
	// line.
	frame bytes.Buffer
}

// The colours for the kinds of activities.
const (
	red    = "31"
	green  = "32"
	yellow = "33"
	blue   = "34"
	cyan   = "36"
	grey   = "90"
	bold   = "1"
)

var kindColors = map[string]string{
	activity.KindCall: green, activity.KindTrigger: cyan, activity.KindFunction: blue, activity.KindScale: yellow,
	activity.KindReload: blue, activity.KindError: red, activity.KindLog: grey, activity.KindNode: yellow,
}

const (
	// refresh is the interval at which the block of functions is updated when there is no activity.
	refresh = time.Second
	// pause is the minimum time between two frames, and frameLines the maximum number of activities
	// in a frame. More would be unreadable.
	pause      = 50 * time.Millisecond
	frameLines = 50
)

// header prints the addresses of the platform, and notes about who has access.
func (s *Screen) header(st control.Status, took time.Duration, access []string) {
	name := "oaas dev"
	if st.Version != "" {
		name += " " + st.Version
	}
	noted := func(address, note string) string {
		if note != "" {
			address += "  (" + note + ")"
		}
		return address
	}
	s.printf("%s  ready in %s\n", s.paint(bold, name), took.Round(time.Millisecond))
	for _, row := range [][2]string{
		{"gateway", st.Address}, {"console", st.Address + "/ui/"}, {"events", st.Address + "/events"}, {"metrics", st.Address + "/metrics"},
		{"mqtt", noted(st.MQTT, st.MQTTNote)}, {"zenoh", noted(st.Zenoh, st.ZenohNote)}, {"data", st.DataDir},
	} {
		s.printf("  %-9s%s\n", row[0], row[1])
	}
	if st.Nodes > 0 {
		s.printf("  %-9s%d; see them with: oaas grid status\n", "nodes", st.Nodes)
	}
	for i, line := range access {
		s.printf("  %-9s%s\n", []string{"access", ""}[min(i, 1)], line)
	}
	s.printf("  %-9s%s\n\n", "next", "oaas func create NAME -t go, oaas func deploy NAME; stop with Ctrl-C")
	s.flush()
}

// run displays activities until the platform stops.
func (s *Screen) run(p *platform) {
	ticker := time.NewTicker(refresh)
	defer ticker.Stop()
	from, last := uint64(0), ""
	for {
		news, changed := p.activity.Since(from)
		block := s.block(p)
		if text := strings.Join(block, "\n"); len(news) > 0 || text != last {
			s.erase()
			for _, a := range s.thin(news) {
				s.show(a)
			}
			if len(news) > 0 {
				from = news[len(news)-1].Seq
			}
			s.draw(block)
			s.flush()
			last = text
		}
		if !s.wait(p, changed, ticker.C) {
			s.erase()
			s.printf("stopping; press Ctrl-C again to stop at once\n")
			s.flush()
			return
		}
	}
}

// wait waits for a new activity, but at least for the duration of pause. It returns false when the
// platform stops.
func (s *Screen) wait(p *platform, changed <-chan struct{}, tick <-chan time.Time) bool {
	select {
	case <-p.stopping.Done():
		return false
	case <-time.After(pause):
	}
	select {
	case <-p.stopping.Done():
		return false
	case <-changed:
	case <-tick:
	}
	return true
}

// thin limits the number of lines in a frame by dropping the oldest calls, triggers and log lines.
// It keeps all other activities.
func (s *Screen) thin(news []activity.Activity) []activity.Activity {
	surplus := len(news) - frameLines
	if surplus <= 0 {
		return news
	}
	kept := make([]activity.Activity, 0, len(news))
	left := uint64(0)
	for _, a := range news {
		common := a.Kind == activity.KindCall || a.Kind == activity.KindTrigger || a.Kind == activity.KindLog
		if common && surplus > 0 {
			surplus--
			left += 1 + a.Missed
			continue
		}
		a.Missed += left
		left = 0
		kept = append(kept, a)
	}
	return kept
}

// Show prints an activity at once.
func (s *Screen) Show(a activity.Activity) {
	s.show(a)
	s.flush()
}

// show prints an activity. No terminal obeys what functions and users wrote.
func (s *Screen) show(a activity.Activity) {
	if a.Kind == activity.KindLog && !s.Logs {
		return
	}
	if a.Missed > 0 {
		s.printf("… lines omitted: %d\n", a.Missed)
	}
	lines := strings.Split(strings.TrimRight(plain.Show(describe(a)), "\n"), "\n")
	s.printf("%s %s %s\n", s.paint(grey, a.Time.Local().Format(time.TimeOnly)), s.paint(kindColors[a.Kind], fmt.Sprintf("%-8s", a.Kind)), lines[0])
	for _, more := range lines[1:] {
		s.printf("         %s\n", more)
	}
	if a.Hint != "" {
		s.printf("         %s %s\n", s.paint(cyan, "hint:"), plain.Show(a.Hint))
	}
}

// describe returns the text of an activity without its time and kind.
func describe(a activity.Activity) string {
	var parts []string
	add := func(text string) {
		if text != "" {
			parts = append(parts, text)
		}
	}
	switch {
	case a.Object != "":
		add(a.Class + "/" + a.Object + " " + a.Method)
	case a.Class != "":
		add(strings.TrimSpace(a.Class + " " + a.Method))
	case a.Function != "":
		add(a.Function)
	default:
		add(a.Package)
	}
	if a.Status != 0 {
		add(fmt.Sprint(a.Status))
	}
	if a.Millis > 0 {
		add(duration(a.Millis))
	}
	before, _, text := fault.FunctionSaid(a.Message)
	add(before + text)
	return strings.Join(parts, "  ")
}

// duration formats a number of milliseconds with a suitable precision.
func duration(ms float64) string {
	d := time.Duration(ms * float64(time.Millisecond))
	switch {
	case d >= 10*time.Second:
		return d.Round(time.Second).String()
	case d >= 10*time.Millisecond:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(10 * time.Microsecond).String()
}

// mostFunctions is the maximum number of functions in the block.
const mostFunctions = 12

// block returns the lines that display the state of the functions.
func (s *Screen) block(p *platform) []string {
	if !s.Terminal {
		return nil
	}
	functions := p.functions()
	if len(functions) == 0 {
		return []string{s.paint(grey, "no functions yet")}
	}
	lines := []string{s.paint(grey, strings.Repeat("─", 40))}
	for i, f := range functions {
		if i == mostFunctions {
			lines = append(lines, fmt.Sprintf("… and %d more", len(functions)-i))
			break
		}
		text := fmt.Sprintf("%-24s %-7s %-9s %d running", f.Name, f.Runtime, f.State, f.Instances)
		if f.Queued > 0 {
			text += fmt.Sprintf(", %d waiting", f.Queued)
		}
		lines = append(lines, s.paint(stateColor(f.State), s.fit(text)))
	}
	return lines
}

func stateColor(state string) string {
	switch state {
	case control.StateReady:
		return green
	case control.StateFailing:
		return red
	case control.StateStarting:
		return yellow
	}
	return grey
}

// fit truncates a line to the width of the terminal, because erase cannot remove lines that wrap.
func (s *Screen) fit(text string) string {
	width := 80
	if s.Width != nil {
		width = s.Width()
	}
	if width > 1 && utf8.RuneCountInString(text) >= width {
		return string([]rune(text)[:width-2]) + "…"
	}
	return text
}

func (s *Screen) draw(block []string) {
	for _, line := range block {
		s.printf("%s\n", line)
	}
	s.drawn = len(block)
}

func (s *Screen) erase() {
	if s.drawn > 0 {
		s.printf("\x1b[%dA\x1b[J", s.drawn)
	}
	s.drawn = 0
}

func (s *Screen) paint(color, text string) string {
	if !s.Color || color == "" {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

// printf appends text to the frame.
func (s *Screen) printf(format string, args ...any) { fmt.Fprintf(&s.frame, format, args...) }

// flush writes the frame to the screen. It ignores write errors, because there is nowhere to report
// them.
func (s *Screen) flush() {
	_, _ = s.Out.Write(s.frame.Bytes())
	s.frame.Reset()
}
