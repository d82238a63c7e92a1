package router

import (
	"errors"
	"slices"

	"github.com/hpcclab/oaas-go/broker/zenoh/keyexpr"
	"github.com/hpcclab/oaas-go/broker/zenoh/wire"
)

// interest describes the declarations that a face wants to receive.
type interest struct {
	face     *face
	id       uint32
	kinds    [kinds]bool
	key      keyexpr.KeyExpr // the zero value means every key
	combined bool            // a single declaration with the interest's own key stands for all that intersect
}

// watchers is a set of interests with the same key.
type watchers map[*interest]struct{}

// notice is a declaration that a face has received or is assumed to know.
type notice struct {
	id     uint32
	info   wire.QueryableInfo
	silent bool // it existed before the face requested only future declarations, so it was not sent
}

// interest processes an interest of the neighbour.
func (f *face) interest(m *wire.Interest) error {
	r := f.r
	if m.Mode == wire.InterestFinal {
		r.mu.Lock()
		defer r.mu.Unlock()
		if i := f.interests[m.ID]; i != nil {
			r.unwatch(i)
		}
		return nil
	}
	i := &interest{face: f, id: m.ID}
	var err error
	if m.Restricted {
		i.key, err = f.keep(&m.Key)
	}
	current := m.Mode != wire.InterestFuture
	if errors.Is(err, ErrLimit) {
		return err
	}
	for k := range kinds {
		i.kinds[k] = err == nil && m.Options&options[k] != 0 && f.mayWatch(k, i.key, m.Mode != wire.InterestCurrent)
	}
	i.combined = m.Restricted && m.Options&wire.InterestAggregate != 0
	r.mu.Lock()
	defer r.mu.Unlock()
	if m.Mode != wire.InterestCurrent && err == nil {
		if err := r.watch(i); err != nil {
			return err
		}
	}
	r.answer(i, m.Mode)
	if current {
		f.say(&wire.Declare{Kind: wire.DeclareFinal, Answer: true, InterestID: m.ID, QoS: wire.QoSDeclare}, wire.QoSDeclare)
	}
	return f.ignoreUnless(err)
}

// ignoreUnless ignores an interest with an invalid key.
func (f *face) ignoreUnless(err error) error {
	if err == nil {
		return nil
	}
	return f.ignore(err, "interest")
}

// watch stores an interest and replaces an earlier one with the same number.
func (r *Router) watch(i *interest) error {
	f := i.face
	if old := f.interests[i.id]; old != nil {
		r.unwatch(old)
	}
	if len(f.interests) >= r.config.Limits.Interests {
		return tooMuch("%d interests", len(f.interests))
	}
	if err := f.spend(i.key.String()); err != nil {
		return err
	}
	f.interests[i.id] = i
	if !i.combined {
		f.plainly[i] = struct{}{}
	}
	for k := range kinds {
		if !i.kinds[k] {
			continue
		}
		if i.combined {
			if f.combined[k] == nil {
				f.combined[k] = map[keyexpr.KeyExpr]int{}
			}
			f.combined[k][i.key]++
		}
		r.watchersOf(k, i.key)[i] = struct{}{}
	}
	return nil
}

// watchersOf returns the set of interests with a key and creates it if necessary.
func (r *Router) watchersOf(k kind, key keyexpr.KeyExpr) watchers {
	if key.IsZero() {
		if r.watchAll[k] == nil {
			r.watchAll[k] = watchers{}
		}
		return r.watchAll[k]
	}
	w, ok := r.watched[k].Get(key)
	if !ok {
		w = &watchers{}
		r.watched[k].Set(key, w)
	}
	return *w
}

// unwatch removes an interest. Declarations that the face has received only because of this
// interest are forgotten without undeclaring them.
func (r *Router) unwatch(i *interest) {
	f := i.face
	delete(f.interests, i.id)
	delete(f.plainly, i)
	f.unspend(i.key.String())
	for k := range kinds {
		if !i.kinds[k] {
			continue
		}
		if i.combined {
			if f.combined[k][i.key]--; f.combined[k][i.key] == 0 {
				delete(f.combined[k], i.key)
			}
		}
		r.dropWatcher(k, i)
	}
	for k := range kinds {
		if i.kinds[k] {
			r.forgetTold(i, k)
		}
	}
}

func (r *Router) dropWatcher(k kind, i *interest) {
	w := r.watchersOf(k, i.key)
	delete(w, i)
	if len(w) == 0 && !i.key.IsZero() {
		r.watched[k].Delete(i.key)
	}
}

// forgetTold forgets the declarations that a face has received because of a removed interest and
// that match no other interest. The lock may be released in between, which is safe because the face
// receives no further messages about such keys.
func (r *Router) forgetTold(i *interest, k kind) {
	f := i.face
	forget := func(key keyexpr.KeyExpr) {
		if !f.wants(k, key) {
			delete(f.told[k], key)
		}
	}
	if i.combined {
		if forget(i.key); f.told[k][i.key] != nil {
			// another interest covers the key, but possibly no entity has exactly this key
			r.settle(f, k, i.key)
		}
		return
	}
	done := 0
	for key := range f.told[k] {
		if i.key.IsZero() || i.key.Intersects(key) {
			forget(key)
			r.yieldLock(&done, len(f.plainly))
		}
		r.yieldLock(&done, 1)
	}
}

// wants reports whether an interest of the face matches entities with the key.
func (f *face) wants(k kind, key keyexpr.KeyExpr) bool {
	if f.combined[k][key] > 0 {
		return true
	}
	for i := range f.plainly {
		if i.kinds[k] && (i.key.IsZero() || i.key.Intersects(key)) {
			return true
		}
	}
	return false
}

// forgetInterests removes all interests of a face that has ended.
func (r *Router) forgetInterests(f *face) {
	for _, i := range f.interests {
		for k := range kinds {
			if i.kinds[k] {
				r.dropWatcher(k, i)
			}
		}
	}
	f.interests, f.plainly = map[uint32]*interest{}, watchers{}
	f.told = [kinds]map[keyexpr.KeyExpr]*notice{}
}

// answer sends the current declarations that match an interest, or only records them if the
// interest is in future declarations alone.
func (r *Router) answer(i *interest, mode wire.InterestMode) {
	for k := range kinds {
		if !i.kinds[k] {
			continue
		}
		if i.combined {
			if info, there := r.found(i.face, k, i.key, true); there {
				i.face.answer(k, i.key, info, i.id, mode)
			}
			continue
		}
		r.intersecting(k, i.key, func(e *entity) {
			info, there := e.seenBy(i.face, k)
			if there && i.face.combined[k][e.key] > 0 {
				// the face also has an aggregate interest in this key, so the answer must fit both
				info, there = r.found(i.face, k, e.key, true)
			}
			if there {
				i.face.answer(k, e.key, info, i.id, mode)
			}
		})
	}
}

// intersecting calls visit for all entities that intersect a key, or for all entities if the key is
// the zero value.
func (r *Router) intersecting(k kind, key keyexpr.KeyExpr, visit func(*entity)) {
	all := r.declared[k].All()
	if !key.IsZero() {
		all = r.declared[k].Intersecting(key)
	}
	for _, e := range all {
		visit(e)
	}
}

// answer sends or records the declaration of one key, depending on the mode of the interest.
func (f *face) answer(k kind, key keyexpr.KeyExpr, info wire.QueryableInfo, interest uint32, mode wire.InterestMode) {
	if !f.mayHear(k, key) {
		return
	}
	n := f.told[k][key]
	if mode == wire.InterestFuture {
		if n == nil {
			f.note(k, key, &notice{id: f.newID(), info: info, silent: true})
		}
		return
	}
	if n == nil {
		n = &notice{id: f.newID()}
		if mode == wire.InterestCurrentFuture {
			f.note(k, key, n)
		}
	}
	if mode == wire.InterestCurrentFuture {
		n.silent, n.info = false, info
	}
	m := &wire.Declare{Kind: declares[k], Answer: true, InterestID: interest, ID: n.id, Key: fullKey(key), Queryable: info, QoS: wire.QoSDeclare}
	f.say(m, wire.QoSDeclare)
}

func (f *face) note(k kind, key keyexpr.KeyExpr, n *notice) {
	if f.told[k] == nil {
		f.told[k] = map[keyexpr.KeyExpr]*notice{}
	}
	f.told[k][key] = n
}

// notify updates every face with an interest in a key whose entities have changed.
func (r *Router) notify(k kind, key keyexpr.KeyExpr) {
	tell := func(w watchers) {
		for i := range w {
			if i.combined {
				r.settle(i.face, k, i.key)
			} else {
				r.settle(i.face, k, key)
			}
		}
	}
	tell(r.watchAll[k])
	for _, w := range r.watched[k].Intersecting(key) {
		tell(*w)
	}
}

// settle compares the declarations that an interested face has received for a key with the current
// state, and sends the difference.
func (r *Router) settle(f *face, k kind, key keyexpr.KeyExpr) {
	info, there := r.found(f, k, key, f.combined[k][key] > 0)
	there = there && f.mayHear(k, key)
	n := f.told[k][key]
	switch {
	case there && n == nil:
		n = &notice{id: f.newID(), info: info}
		f.note(k, key, n)
	case there && n.info != info && !n.silent:
		n.info = info
	case !there && n != nil:
		delete(f.told[k], key)
		f.sayUndeclare(k, key, n)
		return
	default:
		return
	}
	f.say(&wire.Declare{Kind: declares[k], ID: n.id, Key: fullKey(key), Queryable: info, QoS: wire.QoSDeclare}, wire.QoSDeclare)
}

// sayUndeclare undeclares something that a face has received. If the face has never received the
// declaration of a token, the message includes the key and is only sent to nodes that support QoS:
// zenoh-pico, which never does, would close its session.
func (f *face) sayUndeclare(k kind, key keyexpr.KeyExpr, n *notice) {
	m := &wire.Declare{Kind: undeclares[k], ID: n.id, QoS: wire.QoSDeclare}
	if n.silent {
		if k != tokens || !f.peer.QoS {
			return
		}
		m.Key = fullKey(key)
	}
	f.say(m, wire.QoSDeclare)
}

// found returns the combined information about the entities for an interest in a key: those with
// exactly that key, or, for an aggregate interest, all that intersect it. there is false if the
// face may see none.
func (r *Router) found(f *face, k kind, key keyexpr.KeyExpr, combined bool) (info wire.QueryableInfo, there bool) {
	if !combined {
		if e, ok := r.declared[k].Get(key); ok {
			return e.seenBy(f, k)
		}
		return info, false
	}
	for _, e := range r.declared[k].Intersecting(key) {
		one, seen := e.seenBy(f, k)
		if !seen {
			continue
		}
		one.Complete = one.Complete && e.key.Includes(key)
		if info, there = join(info, one, there), true; k != queryables {
			break
		}
	}
	return info, there
}

// seenBy reports whether a node that the face can reach has declared the entity, and returns the
// combined information of all such declarations.
func (e *entity) seenBy(f *face, k kind) (info wire.QueryableInfo, there bool) {
	for i := range e.by {
		d := &e.by[i]
		if !reaches(d.face, f) || f.private && d.face.limited || k == tokens && e.echoes(d.face) {
			continue
		}
		if info, there = join(info, d.info, there), true; k != queryables {
			break
		}
	}
	return info, there
}

// echoes reports whether a token declared by the face may be this router's own declaration, because
// native routers send tokens back. Such a token is ignored while it is declared here, because a
// second declaration elsewhere would be no news to any other node.
func (e *entity) echoes(f *face) bool {
	return f.kind == upstream && slices.ContainsFunc(e.by, func(d declarer) bool { return d.face.kind != upstream })
}

// join merges information with the existing information, if there is any.
func join(info, more wire.QueryableInfo, there bool) wire.QueryableInfo {
	if there {
		return merge(info, more)
	}
	return more
}
