package shard

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// deviceChanges applies the rules of classes with devices to the changes of a write: it leaves out
// wishes that are fulfilled, and values that were measured before the present ones, which it
// returns apart. The changes are sorted by key, before and after.
func (m *Machine) deviceChanges(tx engine.Tx, now int64, w *record.Write, meta *record.Meta, changes []change) (kept, late []change, err error) {
	kept = changes[:0]
	for _, c := range changes {
		if !c.has && remains(w, &c) {
			continue
		}
		if !c.has && isLateDeletion(w, &c, now) {
			m.tally.late++
			continue
		}
		if c.has {
			own, err := m.isOwn(w, &c)
			if err != nil {
				return nil, nil, err
			}
			if own {
				continue
			}
			if c.device = timedValue(c.put.GetDevice(), now); isLate(&c, now) {
				m.tally.late++
				late = append(late, c)
				continue
			}
		}
		kept = append(kept, c)
	}
	kept, err = m.fulfil(tx, w.GetObject(), meta, kept)
	return kept, late, err
}

// remains reports whether an entry is not deleted, because what the platform knows of the device is
// still so: a method that deletes everything does not know whether the device is connected, and no
// call ends when an object gets an earlier state. A write that reports the presence decides about
// the entry online by that.
func remains(w *record.Write, c *change) bool {
	is := c.old.GetDevice()
	return len(is.GetSessions()) > 0 || c.key == object.Online && (w.GetPresence() != nil || w.GetReverts() != 0) || w.GetReverts() != 0 && is.GetCall() != ""
}

// isOwn decides about a put of an entry that only the platform writes. It returns an error for one
// from outside, and true for one that is left out: a restore does not bring back what the platform
// knew at that time.
func (m *Machine) isOwn(w *record.Write, c *change) (own bool, err error) {
	call, _ := object.AnswerTo(c.key)
	why := ""
	switch {
	case c.put.GetDevice().GetCall() != "":
		return false, nil
	case c.key == object.Online:
		why = "the platform writes it when the device connects and disconnects"
	case strings.HasPrefix(c.key, object.Call):
		why = "it stands for a call of the device, which is made by calling the method"
	case call != "":
		why = "with it, the device answers a call"
	default:
		return false, nil
	}
	if w.GetRestored() || w.GetReverts() != 0 {
		return true, nil
	}
	return false, fault.New(fault.InvalidArgument, "entry %q of object %s/%d/%s cannot be set: %s", c.key, m.class, m.partition, w.GetObject(), why)
}

// timedValue returns what is stored with a value: when it was measured, or else written. A clock
// that is ahead must not keep later values out.
func timedValue(given *record.DeviceValue, now int64) *record.DeviceValue {
	if at := given.GetMeasured(); given.GetCall() == "" && at > 0 && at < now {
		return given
	}
	return &record.DeviceValue{Measured: now, Call: given.GetCall()}
}

// isLate reports whether a value was measured before the present one. It is not late if the device
// does not say when it was measured.
func isLate(c *change, now int64) bool {
	before := c.old.GetDevice().GetMeasured()
	return c.put.GetDevice().GetMeasured() > 0 && before <= now && before > c.device.GetMeasured()
}

// isLateDeletion reports whether an entry was measured after the time of its deletion. The end of a
// call is never late.
func isLateDeletion(w *record.Write, c *change, now int64) bool {
	is, at := c.old.GetDevice(), w.GetDeletedAt()
	return at > 0 && at < is.GetMeasured() && is.GetMeasured() <= now && is.GetCall() == ""
}

// fulfil deletes the wishes for which the write sets the desired value, and those that it makes for
// what is so already.
func (m *Machine) fulfil(tx engine.Tx, id string, meta *record.Meta, changes []change) ([]change, error) {
	if err := seekWishes(tx, id, meta); err != nil {
		return nil, err
	}
	var fulfilled []change
	kept := make([]change, 0, len(changes))
	for i := range changes {
		c := changes[i]
		wished, isWish := strings.CutPrefix(c.key, object.Desired)
		switch {
		case !c.has:
		case isWish:
			present, err := valueAfter(tx, id, wished, changes)
			if err != nil {
				return nil, err
			}
			if !same(present, c.newData()) {
				break
			}
			if !c.had {
				continue
			}
			c.has, c.put, c.device = false, nil, nil
		case !isWishless(meta) && at(changes, object.Desired+c.key) == nil:
			wish := &record.Entry{}
			had, err := load(tx, entryKey(id, object.Desired+c.key), wish)
			if err != nil {
				return nil, err
			}
			if had && same(wish.GetData(), c.newData()) {
				fulfilled = append(fulfilled, change{key: object.Desired + c.key, old: wish, had: true})
			}
		}
		kept = append(kept, c)
	}
	return insert(kept, fulfilled...), nil
}

// seekWishes finds out whether an object has wishes, if its record does not show that. Most devices
// have none, and then no reading has to look for one.
func seekWishes(tx engine.Tx, id string, meta *record.Meta) error {
	if isWishless(meta) {
		return nil
	}
	found, first := false, entryKey(id, object.Desired)
	if meta.GetEntries() > 0 {
		if err := tx.Scan(first, after(first), func(_, _ []byte) bool { found = true; return false }); err != nil {
			return err
		}
	}
	if !found {
		meta.Wishless = meta.GetVersion()
	}
	return nil
}

func isWishless(meta *record.Meta) bool { return meta.GetWishless() == meta.GetVersion() }

// nextVersion gives an object its next version for changes that are written.
func (m *Machine) nextVersion(meta *record.Meta, changes []change) {
	wishless := m.config.GetDevices() != nil && isWishless(meta)
	for i := range changes {
		wishless = wishless && !(changes[i].has && strings.HasPrefix(changes[i].key, object.Desired))
	}
	meta.Version++
	if wishless {
		meta.Wishless = meta.GetVersion()
	}
}

// valueAfter returns the value that an entry has after a write, or nil.
func valueAfter(tx engine.Tx, id, key string, changes []change) ([]byte, error) {
	if c := at(changes, key); c != nil {
		return c.newData(), nil
	}
	entry := &record.Entry{}
	_, err := load(tx, entryKey(id, key), entry)
	return entry.GetData(), err
}

// at returns the change of an entry, or nil.
func at(changes []change, key string) *change {
	i, found := slices.BinarySearchFunc(changes, key, func(c change, key string) int { return strings.Compare(c.key, key) })
	if !found {
		return nil
	}
	return &changes[i]
}

func insert(changes []change, more ...change) []change {
	if len(more) == 0 {
		return changes
	}
	changes = append(changes, more...)
	slices.SortFunc(changes, func(a, b change) int { return strings.Compare(a.key, b.key) })
	return changes
}

// same reports whether two values are equal as JSON, or else byte by byte. Nil stands for no value.
func same(a, b []byte) bool {
	if a == nil || b == nil || bytes.Equal(a, b) {
		return a != nil && b != nil
	}
	if isInteger(a) && isInteger(b) {
		return false // also if both are the same floating-point number
	}
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}

// isInteger reports whether a value is an integer in its only spelling.
func isInteger(data []byte) bool {
	digits := bytes.TrimPrefix(data, []byte("-"))
	return len(digits) > 0 && (digits[0] != '0') && !bytes.ContainsFunc(digits, func(r rune) bool { return r < '0' || r > '9' })
}

// writeWithin applies a write that another command makes. As that has written already, it cannot be
// offered again, so conditions of triggers are evaluated within the commit.
func (m *Machine) writeWithin(tx engine.Tx, now int64, w *record.Write) (Result, error) {
	defer func(last bool) { m.lastOffer = last }(m.lastOffer)
	m.lastOffer = true
	m.touched = append(m.touched, w.GetObject())
	return m.write(tx, now, w)
}
