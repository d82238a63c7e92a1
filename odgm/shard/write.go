package shard

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// tombstoneTTL is how long the version of a deleted object is kept, unless the class keeps
// something else of it longer.
const tombstoneTTL = 24 * time.Hour

// maxEntries is the maximum number of entries that one command can set and delete. All other
// commands of the shard wait for it, for about a second.
var maxEntries = 100_000 // tests change it

// CheckEntries returns an error if a write of an object changes more entries than one command may.
func CheckEntries(object string, n int) error {
	if n > maxEntries {
		return fault.New(fault.TooLarge, "the write of object %s changes %d entries; allowed are %d at a time: divide it into several", object, n, maxEntries)
	}
	return nil
}

// change is one entry before and after a write.
type change struct {
	key      string
	put      *record.Put // nil if the entry is deleted
	old      *record.Entry
	had, has bool
	expires  int64 // of the entry after the write

	// In classes with devices: what is stored with the value, and what the device has answered to
	// the call for which a deleted entry stands.
	device *record.DeviceValue
	answer *record.Answer
}

func (c *change) newData() []byte {
	if c.put == nil {
		return nil
	}
	return c.put.GetData()
}

func (c *change) oldData() []byte { return c.old.GetData() }

// write applies a change of one object. It checks everything that can refuse the change before it
// writes anything.
func (m *Machine) write(tx engine.Tx, now int64, w *record.Write) (Result, error) {
	if err := CheckEntries(w.GetObject(), len(w.GetPuts())+len(w.GetDeletes())); err != nil {
		return Result{}, err
	}
	meta := &record.Meta{}
	exists, err := load(tx, metaKey(w.GetObject()), meta)
	if err != nil {
		return Result{}, err
	}
	if err := m.checkExpect(w, meta.GetVersion(), exists); err != nil {
		return Result{}, err
	}
	if w.GetExpired() {
		if w, err = m.leaveExpired(tx, now, w, meta); err != nil || w == nil {
			return Result{Existed: exists, Version: meta.GetVersion()}, err
		}
	}
	if err := m.checkInvocation(tx, w.GetCompletion()); err != nil {
		return Result{}, err
	}
	if err := checkTimers(tx, w, meta.GetHasTimers()); err != nil {
		return Result{}, err
	}
	if w.GetDeleteObject() {
		large, err := m.tooLargeToDelete(tx, w.GetObject(), meta)
		switch {
		case err != nil:
			return Result{}, err
		case large && !w.GetInParts():
			return Result{Existed: true, Version: meta.GetVersion(), More: true}, nil
		case large:
			return m.deletePart(tx, now, w)
		}
		return m.deleteObject(tx, now, w, meta, exists)
	}
	changes, err := m.readChanges(tx, w, meta.GetEntries() > 0)
	if err != nil {
		return Result{}, err
	}
	if w.GetMerge() {
		if err := checkMerge(w.GetObject(), changes); err != nil {
			return Result{}, err
		}
	}
	var late []change
	if m.config.GetDevices() != nil {
		if changes, late, err = m.deviceChanges(tx, now, w, meta, changes); err != nil {
			return Result{}, err
		}
	}
	if err := cmp.Or(m.checkTypes(w.GetObject(), changes), m.checkTypes(w.GetObject(), late)); err != nil {
		return Result{}, err
	}
	if err := m.checkConditions(w, meta.GetVersion(), changes); err != nil {
		return Result{}, err
	}
	if w.GetPresence() != nil {
		if changes, err = m.changePresence(tx, now, w, changes); err != nil {
			return Result{}, err
		}
	}
	return m.commitWrite(tx, now, w, meta, exists, changes, late)
}

// commitWrite writes the change that write has checked. Late has the values that came too late,
// which only the history keeps.
func (m *Machine) commitWrite(tx engine.Tx, now int64, w *record.Write, meta *record.Meta, exists bool, changes, late []change) (Result, error) {
	result := Result{Existed: exists}
	if err := m.endTimerCall(tx, w.GetObject(), w.GetCompletion()); err != nil {
		return Result{}, err
	}
	create := !exists && (!w.GetNoCreate() || len(w.GetPuts()) > 0 || w.GetTriggers() != nil || setsTimers(w))
	if create {
		if err := m.create(tx, now, w.GetObject(), meta); err != nil {
			return Result{}, err
		}
		result.Created = true
	}
	if !create && !exists {
		result.Version = 0
		return result, m.finishCall(tx, now, w, nil, nil, &result)
	}
	if create || len(changes)+len(late) > 0 {
		if err := m.remember(tx, now, w, meta, create, changes, late); err != nil {
			return Result{}, err
		}
	}
	if len(changes) > 0 {
		m.nextVersion(meta, changes)
	}
	if err := m.renew(tx, now, w.GetObject(), meta, create, changes); err != nil {
		return Result{}, err
	}
	for i := range changes {
		if err := m.applyChange(tx, w.GetObject(), meta, &changes[i], &result); err != nil {
			return Result{}, err
		}
	}
	if err := m.changeIndexes(tx, w.GetObject(), changes); err != nil {
		return Result{}, err
	}
	triggers, err := m.replaceTriggers(tx, w, meta)
	if err != nil {
		return Result{}, err
	}
	hadTimers := meta.GetHasTimers()
	if result.Timers, err = m.setTimers(tx, w, meta); err != nil {
		return Result{}, err
	}
	if create || len(changes)+len(late) > 0 || w.GetTriggers() != nil || meta.GetHasTimers() != hadTimers {
		if err := store(tx, metaKey(w.GetObject()), meta); err != nil {
			return Result{}, err
		}
	}
	result.Version = meta.GetVersion()
	f := m.newEventWriter(tx, now, w.GetObject(), meta.GetVersion(), w, triggers)
	for i := range changes {
		if w.GetRestored() {
			break
		}
		err := f.entryChanged(&changes[i])
		if err == nil && w.GetExpired() {
			err = f.expired(&changes[i])
		}
		if err != nil {
			return Result{}, err
		}
	}
	if err := m.finishCall(tx, now, w, f, changes, &result); err != nil {
		return Result{}, err
	}
	return result, m.endCalls(tx, now, w, result.Version, changes)
}

// finishCall stores the result of the method that made the write, if there is one, fires its events
// and logs the change.
func (m *Machine) finishCall(tx engine.Tx, now int64, w *record.Write, f *eventWriter, changes []change, result *Result) error {
	if f == nil {
		f = m.newEventWriter(tx, now, w.GetObject(), result.Version, w, nil)
	}
	if done := w.GetCompletion(); done != nil {
		if err := m.storeOutcome(tx, now, w.GetObject(), result.Version, done); err != nil {
			return err
		}
		if err := f.methodEnded(oprc.EventType_EVENT_TYPE_FUNC_COMPLETE, done.GetMethod(), done.GetPayload(), done.GetContentType()); err != nil {
			return err
		}
	}
	for _, emit := range w.GetEmits() {
		if err := f.emitted(emit); err != nil {
			return err
		}
	}
	result.Events = f.fired
	f.finish()
	c := &record.Change{Object: w.GetObject(), Version: result.Version, Method: endOf(w.GetCompletion()), Created: result.Created, Depth: f.depth + f.hops}
	return m.logChange(now, c, changes, w.GetVia())
}

func (m *Machine) checkExpect(w *record.Write, version uint64, exists bool) error {
	expect := w.GetExpect()
	if expect == nil {
		return nil
	}
	if expect.GetAbsent() && exists {
		return fault.New(fault.VersionMismatch, "object %s already exists, with version %d", w.GetObject(), version)
	}
	if expect.GetPresent() && !exists {
		return fault.New(fault.NoObject, "No object exists in %s with partition %d and string id %s", m.class, m.partition, w.GetObject())
	}
	if expect.Version != nil && expect.GetVersion() != version {
		return fault.New(fault.VersionMismatch, "Version mismatch: expected %d, got %d", expect.GetVersion(), version)
	}
	return nil
}

// checkInvocation returns an error if the asynchronous call has already finished, because a late
// answer must not change anything.
func (m *Machine) checkInvocation(tx engine.Tx, done *record.Completion) error {
	id := done.GetInvocation()
	if id == "" {
		return nil
	}
	inv := &record.Invocation{}
	found, err := load(tx, invocationKey(id), inv)
	if err != nil {
		return err
	}
	if !found || inv.GetState() != record.InvocationState_INVOCATION_STATE_PENDING {
		return fault.New(fault.Cancelled, "invocation %s has already ended (%s): the response came too late", id, StateName(inv.GetState()))
	}
	return nil
}

// readChanges returns the changes of the write to each entry, sorted by key. It omits deletes of
// entries that do not exist. If the object has no entries, it does not read the old values.
func (m *Machine) readChanges(tx engine.Tx, w *record.Write, hasEntries bool) ([]change, error) {
	changes := make([]change, 0, len(w.GetPuts())+len(w.GetDeletes()))
	for _, put := range w.GetPuts() {
		changes = append(changes, change{key: put.GetKey(), put: put, has: true})
	}
	for _, key := range w.GetDeletes() {
		changes = append(changes, change{key: key})
	}
	for _, answer := range w.GetAnswers() {
		changes = append(changes, change{key: answer.GetCall(), answer: answer})
	}
	slices.SortStableFunc(changes, func(a, b change) int { return strings.Compare(a.key, b.key) })
	kept := changes[:0]
	for i, c := range changes {
		if i+1 < len(changes) && changes[i+1].key == c.key {
			continue // the write deletes a call that it answers, which comes last
		}
		entry, had := &record.Entry{}, false
		if hasEntries {
			var err error
			if had, err = load(tx, entryKey(w.GetObject(), c.key), entry); err != nil {
				return nil, err
			}
		}
		if !had && !c.has {
			if c.answer != nil {
				m.tally.unasked++
			}
			continue
		}
		c.old, c.had = entry, had
		kept = append(kept, c)
	}
	return kept, nil
}

// checkMerge returns an error if a CRDT document would be replaced by a different one: merging them
// requires automerge, which this platform does not include.
func checkMerge(id string, changes []change) error {
	for i := range changes {
		c := &changes[i]
		crdt := c.had && c.old.GetType() == oprc.ValType_VAL_TYPE_CRDT_MAP && c.put.GetType() == oprc.ValType_VAL_TYPE_CRDT_MAP
		if crdt && !bytes.Equal(c.oldData(), c.newData()) {
			return fault.New(fault.InvalidArgument,
				"merge: entry %q of object %s is a CRDT document, which the platform cannot merge; merge it in the client and write it with the expected version", c.key, id)
		}
	}
	return nil
}

// create prepares meta for a new object. The version continues that of a deleted object with the
// same id.
func (m *Machine) create(tx engine.Tx, now int64, id string, meta *record.Meta) error {
	tombstone := &record.Tombstone{}
	found, err := load(tx, tombstoneKey(id), tombstone)
	if err != nil {
		return err
	}
	if found {
		meta.Version, meta.Changed = tombstone.GetVersion(), tombstone.GetChanged()
		meta.Former, meta.Begun = meta.GetVersion(), max(now, meta.GetChanged()+1)
		if err := removeExpiring(tx, tombstoneKey(id), tombstone.GetExpires()); err != nil {
			return err
		}
	}
	m.updateCounters(func(c *record.Counters) { c.Objects++ })
	return nil
}

func (m *Machine) applyChange(tx engine.Tx, id string, meta *record.Meta, c *change, result *Result) error {
	if !c.has {
		meta.Entries--
		result.Deleted++
		return tx.Delete(entryKey(id, c.key))
	}
	if !c.had {
		meta.Entries++
	}
	entry := &record.Entry{Data: c.put.GetData(), Type: c.put.GetType(), Version: meta.GetVersion(), Expires: c.expires, Device: c.device}
	if m.config.GetHistory() != nil {
		entry.Changed = meta.GetChanged()
	}
	return store(tx, entryKey(id, c.key), entry)
}

// replaceTriggers writes the triggers of the write, if it has any, and returns the current ones.
func (m *Machine) replaceTriggers(tx engine.Tx, w *record.Write, meta *record.Meta) (*oprc.ObjectEvent, error) {
	key := triggersKey(w.GetObject())
	if triggers := w.GetTriggers(); triggers != nil {
		meta.HasTriggers = len(triggers.GetDataTrigger())+len(triggers.GetFuncTrigger()) > 0
		if !meta.HasTriggers {
			return nil, tx.Delete(key)
		}
		return triggers, store(tx, key, triggers)
	}
	if !meta.GetHasTriggers() {
		return nil, nil
	}
	triggers := &oprc.ObjectEvent{}
	_, err := load(tx, key, triggers)
	return triggers, err
}

// deletePart deletes the first entries of an object that has too many for one command: up to
// maxEntries or 4 MiB of data, because their old values are read. The caller repeats the command.
func (m *Machine) deletePart(tx engine.Tx, now int64, w *record.Write) (Result, error) {
	part := &record.Write{Object: w.GetObject(), NoCreate: true, Depth: w.GetDepth(), Hops: w.GetHops(), Traceparent: w.GetTraceparent(), Caller: w.GetCaller(), Client: w.GetClient()}
	prefix := entryPrefix(w.GetObject())
	size := 0
	err := tx.Scan(prefix, after(prefix), func(key, value []byte) bool {
		part.Deletes = append(part.Deletes, string(key[len(prefix):]))
		size += len(value)
		return len(part.Deletes) < maxEntries && size < ReadData
	})
	if err != nil {
		return Result{}, err
	}
	result, err := m.write(tx, now, part)
	result.More = true
	return result, err
}

// deleteObject deletes an object, fires the events for the deletion of its entries, and writes a
// tombstone with its version. If the object does not exist, it does nothing.
func (m *Machine) deleteObject(tx engine.Tx, now int64, w *record.Write, meta *record.Meta, exists bool) (Result, error) {
	if !exists {
		return Result{}, nil
	}
	id := w.GetObject()
	if err := m.checkDeletion(tx, w, meta); err != nil {
		return Result{}, err
	}
	if m.config.GetDevices() != nil {
		if err := m.cancelCalls(tx, now, id); err != nil {
			return Result{}, err
		}
	}
	version := meta.GetVersion() + 1
	result := Result{Existed: true, Version: version, Deleted: int(meta.GetEntries())}
	m.updateCounters(func(c *record.Counters) { c.Objects-- })
	triggers, err := m.replaceTriggers(tx, &record.Write{Object: id}, meta)
	if err != nil {
		return Result{}, err
	}
	f := m.newEventWriter(tx, now, id, version, w, triggers)
	gone, err := m.fireDeletions(tx, id, f)
	if err == nil && w.GetExpired() {
		err = f.expired(nil)
	}
	if err == nil {
		err = m.moveMark(tx, tagMeta, id, "", meta.GetExpires(), 0)
	}
	if err != nil {
		return Result{}, err
	}
	if err := m.leaveIndexes(tx, id); err != nil {
		return Result{}, err
	}
	if err := m.rememberDeletion(tx, now, w, meta); err != nil {
		return Result{}, err
	}
	prefix := entryPrefix(id)
	if err := tx.DeleteRange(prefix, after(prefix)); err != nil {
		return Result{}, err
	}
	if meta.GetHasTimers() {
		if err := deleteTimers(tx, id); err != nil {
			return Result{}, err
		}
	}
	for _, key := range [][]byte{metaKey(id), triggersKey(id)} {
		if err := tx.Delete(key); err != nil {
			return Result{}, err
		}
	}
	expires := now + m.tombstoneTTL()
	if err := store(tx, tombstoneKey(id), &record.Tombstone{Version: version, Expires: expires, Changed: meta.GetChanged()}); err != nil {
		return Result{}, err
	}
	if err := tx.Put(expiryKey(expires, tombstoneKey(id)), nil); err != nil {
		return Result{}, err
	}
	result.Events = f.fired
	f.finish()
	return result, m.logChange(now, &record.Change{Object: id, Version: version, Deleted: true, Depth: f.depth + f.hops}, gone, "")
}

// fireDeletions fires the events for the deletion of each entry of an object and returns the
// changes for the change log, without their values. It also removes their marks. It reads the
// entries in batches and writes the events after each batch.
func (m *Machine) fireDeletions(tx engine.Tx, id string, f *eventWriter) (all []change, err error) {
	logged := m.config.GetChanges() != nil
	if !f.watchesEntries() && !logged && len(m.config.GetEntryTtls()) == 0 {
		return nil, nil
	}
	prefix := entryPrefix(id)
	from := prefix
	const batch = 256
	for more := true; more; {
		var gone []change
		var last []byte
		size := 0
		more = false
		err := scanRecords(tx, from, after(prefix), func(key []byte, entry *record.Entry) bool {
			gone = append(gone, change{key: string(key[len(prefix):]), old: entry, had: true})
			last = bytes.Clone(key)
			size += len(entry.GetData())
			more = len(gone) == batch || size >= ReadData
			return !more
		})
		if err != nil {
			return nil, err
		}
		for i := range gone {
			err := f.entryChanged(&gone[i])
			if err == nil {
				err = m.moveMark(tx, tagEntry, id, gone[i].key, gone[i].old.GetExpires(), 0)
			}
			if err != nil {
				return nil, err
			}
			if logged {
				all = append(all, change{key: gone[i].key, had: true})
			}
		}
		from = append(last, 0)
	}
	return all, nil
}
