package rule

import (
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/hpcclab/oaas-go/broker/eventing"
)

// reason is why a message led to nothing.
type reason int

const (
	droppedFull    reason = iota // the queue is full
	droppedLoop                  // too many rules led to it
	droppedError                 // an expression of the rule cannot take it
	droppedDisk                  // the queue cannot be written
	droppedRefused               // the target refused it, and there is no dead-letter sink
	droppedLate                  // it came faster than the disk writes
	reasons
)

var reasonNames = [reasons]string{"full", "loop", "error", "disk", "refused", "late"}

func (r reason) String() string { return reasonNames[r] }

// stats counts what a rule does.
type stats struct {
	taken, matched, delivered, retries, deadLetters atomic.Uint64
	dropped                                         [reasons]atomic.Uint64
	failing                                         atomic.Bool // since the last attempt

	mu     sync.Mutex
	level  float64 // messages of the last minute, of which older ones count less
	at     time.Time
	last   string // the last error
	lastAt time.Time
	quiet  quiet
}

// window is the time over which rates are averaged.
const window = 10 * time.Second

func (s *stats) received() {
	s.taken.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.decay()
	s.level++
}

// decay moves the level to the present. The caller holds the lock.
func (s *stats) decay() {
	now := time.Now()
	s.level *= math.Exp(-float64(now.Sub(s.at)) / float64(window))
	s.at = now
}

func (s *stats) failed(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last, s.lastAt = shortened(err.Error()), time.Now()
}

func (s *stats) attemptFailed(err error) {
	s.retries.Add(1)
	s.failing.Store(true)
	s.failed(err)
}

func shortened(text string) string {
	const most = 300
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "") + "…"
	}
	return text
}

// quiet limits log messages to one in ten seconds.
type quiet struct {
	mu     sync.Mutex
	last   time.Time
	silent int
}

// next reports whether to log, and how many messages were not logged since.
func (q *quiet) next(now time.Time) (others int, log bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.last.IsZero() && now.Sub(q.last) < 10*time.Second {
		q.silent++
		return 0, false
	}
	others, q.silent, q.last = q.silent, 0, now
	return others, true
}

// Status describes a rule.
type Status struct {
	Name string `json:"name"`
	// From and To are the key or event, and the target.
	From string `json:"from"`
	To   string `json:"to"`
	// State is ok, failing if the last attempt to deliver has failed, or removed if only the queue
	// of a rule is left.
	State string `json:"state"`
	// Rate is the number of messages a second.
	Rate        float64           `json:"rate"`
	Received    uint64            `json:"received"`
	Matched     uint64            `json:"matched"`
	Delivered   uint64            `json:"delivered"`
	Retries     uint64            `json:"retries"`
	DeadLetters uint64            `json:"dead_letters"`
	Dropped     map[string]uint64 `json:"dropped,omitempty"` // by reason
	Queued      int64             `json:"queued"`
	QueuedBytes int64             `json:"queued_bytes"`
	LastError   string            `json:"last_error,omitempty"`
	LastErrorAt time.Time         `json:"last_error_at,omitzero"`
}

// The states of rules.
const (
	StateOK      = "ok"
	StateFailing = "failing"
	StateRemoved = "removed"
)

func (f *flow) status(queued state) Status {
	r, s := f.rule.Load(), &f.stats
	v := Status{
		Name: r.Name, From: r.From.String(), To: shown(r.To.target()), State: StateOK,
		Received: s.taken.Load(), Matched: s.matched.Load(), Delivered: s.delivered.Load(), Retries: s.retries.Load(), DeadLetters: s.deadLetters.Load(),
		Queued: queued.count, QueuedBytes: queued.bytes, Dropped: map[string]uint64{},
	}
	if s.failing.Load() {
		v.State = StateFailing
	}
	for why := range reasons {
		n := s.dropped[why].Load()
		if why == droppedLate {
			n += f.late()
		}
		if n > 0 {
			v.Dropped[why.String()] = n
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.decay()
	v.Rate = math.Round(s.level/window.Seconds()*10) / 10
	v.LastError, v.LastErrorAt = s.last, s.lastAt
	return v
}

// shown returns the address of a target for people: that of a sink is without its password.
func shown(kind, address string) string {
	if kind == toSink {
		return eventing.Redact(address)
	}
	return address
}

// String returns the key, or the event.
func (f From) String() string {
	if f.Event == nil {
		return f.Key
	}
	if of := f.Event.Type + " " + f.Event.Source; strings.TrimSpace(of) != "" {
		return "event " + strings.TrimSpace(of)
	}
	return "events"
}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("oaas_rule_"+name, help, append([]string{"rule"}, labels...), nil)
}

var (
	receivedDesc    = describe("received_total", "Messages on the key of a rule, and events that were sent to it.")
	matchedDesc     = describe("matched_total", "Messages for which the condition of the rule holds.")
	deliveredDesc   = describe("delivered_total", "Events, publications, writes and calls that were accepted.")
	retriesDesc     = describe("failed_attempts_total", "Attempts to deliver that failed.")
	deadLettersDesc = describe("dead_letters_total", "Events that were given up, and go to the dead-letter sink.")
	droppedDesc     = describe("dropped_total", "Messages that led to nothing, by reason.", "reason")
	queuedDesc      = describe("queued", "Events that wait on disk to be delivered.")
	queuedBytesDesc = describe("queued_bytes", "Their size on disk.")
	fileDesc        = prometheus.NewDesc("oaas_rules_file_valid", "0 if a file of rules has errors, so that its earlier rules run.", nil, nil)
)

// Describe implements prometheus.Collector.
func (e *Engine) Describe(descs chan<- *prometheus.Desc) { prometheus.DescribeByCollect(e, descs) }

// Collect implements prometheus.Collector.
func (e *Engine) Collect(out chan<- prometheus.Metric) {
	status := e.Status()
	valid := 1.0
	if len(status.Problems) > 0 {
		valid = 0
	}
	out <- prometheus.MustNewConstMetric(fileDesc, prometheus.GaugeValue, valid)
	for _, s := range status.Rules {
		for desc, value := range map[*prometheus.Desc]uint64{
			receivedDesc: s.Received, matchedDesc: s.Matched, deliveredDesc: s.Delivered, retriesDesc: s.Retries, deadLettersDesc: s.DeadLetters,
		} {
			out <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(value), s.Name)
		}
		for why := range reasons {
			out <- prometheus.MustNewConstMetric(droppedDesc, prometheus.CounterValue, float64(s.Dropped[why.String()]), s.Name, why.String())
		}
		out <- prometheus.MustNewConstMetric(queuedDesc, prometheus.GaugeValue, float64(s.Queued), s.Name)
		out <- prometheus.MustNewConstMetric(queuedBytesDesc, prometheus.GaugeValue, float64(s.QueuedBytes), s.Name)
	}
}
