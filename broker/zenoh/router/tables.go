package router

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hpcclab/oaas-go/broker/zenoh/keyexpr"
	"github.com/hpcclab/oaas-go/broker/zenoh/transport"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// kind is the type of an entity.
type kind uint8

const (
	subscribers kind = iota
	queryables
	tokens
	kinds
)

// options maps each kind to its bit in an interest.
var options = [kinds]wire.InterestOptions{wire.InterestSubscribers, wire.InterestQueryables, wire.InterestTokens}

// declares and undeclares map each kind to its declarations.
var (
	declares   = [kinds]wire.DeclareKind{wire.DeclareSubscriber, wire.DeclareQueryable, wire.DeclareToken}
	undeclares = [kinds]wire.DeclareKind{wire.UndeclareSubscriber, wire.UndeclareQueryable, wire.UndeclareToken}
)

// String returns the name of the kind in the admin space.
func (k kind) String() string { return [kinds]string{"subscriber", "queryable", "token"}[k] }

// tables holds the declarations of all faces. A single lock guards it; no goroutine sends data or
// waits while holding the lock.
type tables struct {
	mu       sync.Mutex
	closing  bool
	admitted map[wire.ZID]transport.Peer // sessions that have a place
	twins    map[wire.ZID]bool           // those of them whose client tries to have a second one
	faces    map[*face]struct{}
	walk     uint64 // number of the last search that marked faces

	declared [kinds]keyexpr.Tree[*entity]
	watched  [kinds]keyexpr.Tree[*watchers]
	watchAll [kinds]watchers // interests in all keys

	// generation changes whenever routes may change. It must be read before the tables are searched
	// for a route.
	generation atomic.Uint64
}

func (t *tables) init() {
	t.admitted = map[wire.ZID]transport.Peer{}
	t.twins = map[wire.ZID]bool{}
	t.faces = map[*face]struct{}{}
	t.generation.Store(1)
}

// entity is a key with all faces that have declared it, in the order of their declarations.
type entity struct {
	key keyexpr.KeyExpr
	by  []declarer
}

type declarer struct {
	face  *face
	infos map[uint32]wire.QueryableInfo // of queryables, by the numbers of the face
	same  map[wire.QueryableInfo]int    // number of queryables with the same information
	count int
	info  wire.QueryableInfo // combined information of all of them
}

// of returns the declarer for a face, or nil.
func (e *entity) of(f *face) *declarer {
	for i := range e.by {
		if e.by[i].face == f {
			return &e.by[i]
		}
	}
	return nil
}

// merge combines two values: the result is complete if either is, and has the smaller distance.
func merge(a, b wire.QueryableInfo) wire.QueryableInfo {
	return wire.QueryableInfo{Complete: a.Complete || b.Complete, Distance: min(a.Distance, b.Distance)}
}

// set stores the information of a queryable.
func (d *declarer) set(id uint32, info wire.QueryableInfo) {
	if d.infos == nil {
		d.infos, d.same = map[uint32]wire.QueryableInfo{}, map[wire.QueryableInfo]int{}
	}
	old, had := d.infos[id]
	if had && old == info {
		return
	}
	d.infos[id] = info
	d.same[info]++
	d.info = merge(d.info, info)
	if had {
		d.unset(old)
	}
}

// unset removes the information of a queryable.
func (d *declarer) unset(info wire.QueryableInfo) {
	if d.same[info]--; d.same[info] > 0 {
		return
	}
	delete(d.same, info)
	there := false
	for info := range d.same {
		d.info, there = join(d.info, info, there), true
	}
}

// add adds a face to the tables. It returns false if the router is closing.
func (r *Router) add(f *face) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closing {
		return false
	}
	r.faces[f] = struct{}{}
	r.generation.Add(1)
	return true
}

// workAtOnce is the maximum number of key comparisons for one session before the lock is released
// for others.
const workAtOnce = 1 << 15

// yieldLock counts work done with the lock held, and briefly releases the lock after workAtOnce
// steps.
func (r *Router) yieldLock(done *int, work int) {
	if *done += work; *done >= workAtOnce {
		*done = 0
		r.mu.Unlock()
		r.mu.Lock()
	}
}

// removeAtOnce is the maximum number of declarations of an ended face that are removed before the
// lock is released for others.
const removeAtOnce = 256

// remove removes a face that has ended and undeclares everything that it has declared.
func (r *Router) remove(f *face) {
	r.mu.Lock()
	f.gone = true
	delete(r.faces, f)
	r.forgetInterests(f)
	r.generation.Add(1)
	done := 0
	for k := range kinds {
		for id, key := range f.entities[k] {
			delete(f.entities[k], id)
			r.withdraw(f, k, id, key)
			if done++; done%removeAtOnce == 0 {
				r.mu.Unlock()
				r.mu.Lock()
			}
		}
	}
	finals := r.forgetQueries(f)
	r.mu.Unlock()
	f.backlog.close()
	for _, q := range finals {
		q.finish(nil)
	}
}

// declare processes a declaration of the neighbour.
func (f *face) declare(m *wire.Declare) error {
	switch m.Kind {
	case wire.DeclareKeyExpr:
		return f.declareKey(m)
	case wire.UndeclareKeyExpr:
		f.undeclareKey(m.ID)
		return nil
	case wire.DeclareFinal:
		return nil
	}
	if i := slices.Index(declares[:], m.Kind); i >= 0 {
		return f.declareEntity(kind(i), m)
	}
	f.undeclareEntity(kind(slices.Index(undeclares[:], m.Kind)), m)
	return nil
}

func (f *face) declareEntity(k kind, m *wire.Declare) error {
	key, err := f.keep(&m.Key)
	if err != nil {
		return f.ignore(err, "declaration of a "+k.String())
	}
	if !f.mayDeclare(k, key) {
		return nil
	}
	if k == tokens && m.ID == markerID {
		f.below.Store(true)
	}
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	if k == tokens && f.r.detectLoop(f, m.ID, key) {
		return nil
	}
	old, twice := f.entities[k][m.ID]
	switch {
	case twice && old != key:
		f.log.Debug("declaration ignored", "kind", k.String(), "id", m.ID, "key", key, "error", "its number is already in use")
		return nil
	case !twice:
		if err := f.spend(key.String()); err != nil {
			return err
		}
		if f.entities[k] == nil {
			f.entities[k] = map[uint32]keyexpr.KeyExpr{}
		}
		f.entities[k][m.ID] = key
	}
	f.r.enter(f, k, m.ID, key, m.Queryable, !twice)
	return nil
}

func (f *face) undeclareEntity(k kind, m *wire.Declare) {
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	key, known := f.entities[k][m.ID]
	if !known {
		if k == tokens {
			delete(f.round, m.ID)
		}
		return // refused earlier, or a token declared before the interest
	}
	delete(f.entities[k], m.ID)
	f.unspend(key.String())
	f.r.withdraw(f, k, m.ID, key)
}

// enter adds an entity of a face to the tables, or updates it, and notifies the interested faces.
func (r *Router) enter(f *face, k kind, id uint32, key keyexpr.KeyExpr, info wire.QueryableInfo, fresh bool) {
	e, ok := r.declared[k].Get(key)
	if !ok {
		e = &entity{key: key}
		r.declared[k].Set(key, e)
	}
	d := e.of(f)
	if d == nil {
		e.by = append(e.by, declarer{face: f, info: info})
		d = &e.by[len(e.by)-1]
	}
	if fresh {
		d.count++
	}
	if k == queryables {
		d.set(id, info)
	}
	r.changed(k, key)
}

// withdraw removes an entity of a face from the tables and notifies the interested faces.
func (r *Router) withdraw(f *face, k kind, id uint32, key keyexpr.KeyExpr) {
	e, ok := r.declared[k].Get(key)
	if !ok {
		return
	}
	d := e.of(f)
	if d == nil {
		return
	}
	if d.count--; d.count > 0 {
		if info, has := d.infos[id]; has {
			delete(d.infos, id)
			d.unset(info)
		}
	} else {
		e.by = slices.DeleteFunc(e.by, func(d declarer) bool { return d.face == f })
	}
	if len(e.by) == 0 {
		r.declared[k].Delete(key)
	}
	r.changed(k, key)
}

// changed invalidates routes and notifies the interested faces after the declarers of a key have
// changed.
func (r *Router) changed(k kind, key keyexpr.KeyExpr) {
	if k == subscribers {
		r.generation.Add(1)
	}
	r.notify(k, key)
}

// reaches reports whether messages of one face may be forwarded to another, and whether the one may
// know the declarations of the other.
func reaches(from, to *face) bool {
	switch {
	case from == to, from.gone, to.gone, to.standby, from.standby:
		return false
	case from.kind == upstream && to.kind == upstream:
		// not forwarded: they reach each other without this router, or must not reach each other
		return false
	case from.peer.WhatAmI == wire.Peer && to.peer.WhatAmI == wire.Peer:
		return !linked(from, to)
	}
	return true
}
