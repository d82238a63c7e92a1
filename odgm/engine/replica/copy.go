package replica

import (
	"bytes"
	"io/fs"
	"strings"
	"sync"
	"time"

	"github.com/hpcclab/oaas-go/odgm/engine"
)

// Copy is this member's copy of the data. It can be read whether or not the member leads, and may
// lack the newest commits.
type Copy struct{ member *Member }

// Copy returns the copy of this member.
func (m *Member) Copy() *Copy { return &Copy{m} }

// View runs fn on the state of an engine, such as shop.cart/3.
func (c *Copy) View(name string, fn func(engine.Reader) error) error {
	return c.member.machine.view(func(r engine.Reader) error { return fn(partReader{r, partPrefix(name)}) })
}

// ReadFile returns the contents of a small file. If it does not exist, the error is fs.ErrNotExist.
func (c *Copy) ReadFile(name string) ([]byte, error) { return c.member.machine.readFile(name) }

// Folders returns the names of the folders that have a file with this name, such as layout.json.
func (c *Copy) Folders(file string) (folders []string, err error) {
	err = c.member.machine.view(func(r engine.Reader) error {
		return r.Scan(filePrefix, afterPrefix(filePrefix), func(key, _ []byte) bool {
			if folder, found := strings.CutSuffix(string(key[len(filePrefix):]), "/"+file); found {
				folders = append(folders, folder)
			}
			return true
		})
	})
	return folders, err
}

// Age returns a time span within which all commits that the copy lacks were made; known is false if
// there is none.
func (c *Copy) Age() (age time.Duration, known bool) {
	at := c.member.fresh.last()
	return max(time.Since(at), 0), !at.IsZero()
}

// syncNew makes durable what was applied since the last call. The log has it, but without a leader
// nobody knows which of its entries were committed: only the copy can be read then.
func (m *machine) syncNew() {
	applied := m.applied.Load()
	if applied == m.synced {
		return
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if err := m.state.Sync(); err != nil {
		m.log.Warn("sync the copy; it is tried again", "error", err)
		return
	}
	m.synced = applied
}

func (m *machine) readFile(name string) (data []byte, err error) {
	err = m.view(func(r engine.Reader) error {
		value, found, err := r.Get(append(bytes.Clone(filePrefix), name...))
		if err == nil && !found {
			return fs.ErrNotExist
		}
		data = bytes.Clone(value)
		return err
	})
	return data, err
}

// freshness is the last time at which a copy is known to have had all commits. At the start, that
// is the time of its last entry.
type freshness struct {
	mu sync.Mutex
	at time.Time
	// The leader had the entry wanted when it was asked at pending. The time is zero if the copy
	// has it.
	pending time.Time
	wanted  uint64
}

// observe takes the answers of the members to questions that were asked at a time, and the last
// entry in this member's copy.
func (f *freshness) observe(asked time.Time, replies []reply, applied uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.reach(applied)
	if !f.pending.IsZero() {
		return // the copy has to reach that first
	}
	if leader := leaderOf(replies); leader != nil {
		f.pending, f.wanted = asked, leader.Applied
		f.reach(applied)
	}
}

// leaderOf returns the status of the latest leader that has answered, or nil.
func leaderOf(replies []reply) (leader *Status) {
	for i := range replies {
		if s := &replies[i].status; replies[i].err == nil && s.Leader == s.Name && s.Name != "" && (leader == nil || s.Term > leader.Term) {
			leader = s
		}
	}
	return leader
}

// reach records that the copy has an entry.
func (f *freshness) reach(applied uint64) {
	if !f.pending.IsZero() && applied >= f.wanted {
		f.at, f.pending = f.pending, time.Time{}
	}
}

func (f *freshness) last() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.at
}
