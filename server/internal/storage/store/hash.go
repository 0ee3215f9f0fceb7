package store

import "math/rand/v2"

// Hash is a handle to a hash key, which need not exist yet. It is valid under the slot's latch, until the key is
// changed by other means. A small hash is a [Packed] of alternating fields and values, edited in place. A large hash,
// or one that ever had a field expiry, is a hashTable.
//
// Expired fields are invisible until they are removed (see hash_expire.go). Call ExpireFields before changing a hash.
type Hash struct {
	ks   *Keyspace
	r    Ref
	it   Item
	t    *hashTable // nil for the small form
	now  int64      // unix ms
	asOf int64      // fields that expired before this time are hidden; 0 hides none

	batch   batch // see Expect
	longest int   // bytes of the batch's longest field or value
}

// Hash returns a handle for r, whose item must be a hash or absent. With keep, no field counts as expired: a replica
// leaves that decision to its primary. The caller must hold the latch.
func (ks *Keyspace) Hash(r Ref, it Item, now int64, keep bool) Hash {
	h := Hash{ks: ks, r: r, now: now, asOf: ks.ExpiryClock(now)}
	if keep {
		h.asOf = 0
	}
	h.setItem(it)
	return h
}

// Hash returns a read-only handle for Stored, Volatile, Soonest and EachExpiry. It shows expired fields too.
func (it Item) Hash() Hash {
	h := Hash{}
	h.setItem(it)
	return h
}

// Reopen returns a read-only handle for the same hash under a later latch. It hides the same fields as h, so a read in
// steps sees one point in time.
func (h *Hash) Reopen(it Item) Hash {
	again := Hash{asOf: h.asOf}
	again.setItem(it)
	return again
}

func (h *Hash) setItem(it Item) {
	h.it, h.t = it, nil
	if it.r == 0 {
		return
	}
	switch _, enc := it.e.kind(); {
	case enc == encOversized:
		prefetchPacked(h.packed(), 2)
	case enc.isObject():
		h.t, _ = it.Object().(*hashTable)
	}
}

// Item returns the key's item, which is valid until the hash changes.
func (h *Hash) Item() Item { return h.it }

// Exists reports whether the key exists.
func (h *Hash) Exists() bool { return h.it.r != 0 }

func (h *Hash) packed() Packed { return h.it.e.stored() }

// Stored returns the number of fields, including expired ones.
func (h *Hash) Stored() int {
	switch {
	case h.it.r == 0:
		return 0
	case h.t != nil:
		return h.t.Len()
	default:
		return h.packed().Len() / 2
	}
}

// Len returns the number of unexpired fields.
func (h *Hash) Len() int {
	if h.t != nil && h.t.soonest() < h.asOf {
		return h.t.Len() - h.t.expired(h.asOf)
	}
	return h.Stored()
}

// Get returns a field's value, which aliases the hash's memory.
func (h *Hash) Get(field []byte) (val Element, ok bool) {
	switch {
	case h.it.r == 0:
		return Element{}, false
	case h.t != nil:
		it := h.t.Find(h.ks.hash(field), field)
		if it.r == 0 || h.isExpired(it) {
			return Element{}, false
		}
		return Element{Str: it.e.stored()}, true
	}
	p := h.packed()
	pos, ok := findField(p, field)
	if !ok {
		return Element{}, false
	}
	return p.At(p.After(pos)), true
}

func (h *Hash) isExpired(it Item) bool {
	at := it.e.expiry()
	return at != 0 && at < h.asOf
}

// Expiry returns a field's expiry (unix ms, 0 = never), or false if there is no such field.
func (h *Hash) Expiry(field []byte) (at int64, ok bool) {
	if h.t == nil {
		_, ok = h.Get(field)
		return 0, ok
	}
	it := h.t.Find(h.ks.hash(field), field)
	if it.r == 0 || h.isExpired(it) {
		return 0, false
	}
	return it.e.expiry(), true
}

// Each calls fn with every field and value, in order for a small hash. They alias the hash, which fn must not change.
func (h *Hash) Each(fn func(field, val Element)) {
	switch {
	case h.it.r == 0:
	case h.t != nil:
		h.t.Walk(0, h.t.Len(), h.asOf, func(it Item) { fn(fieldOf(it)) })
	default:
		p := h.packed()
		for pos := p.First(); !p.AtEnd(pos); {
			val := p.After(pos)
			fn(p.At(pos), p.At(val))
			pos = p.After(val)
		}
	}
}

func fieldOf(it Item) (field, val Element) {
	return Element{Str: it.e.key()}, Element{Str: it.e.stored()}
}

// EachExpiry is like Each, but passes expiries (unix ms, 0 = none) and includes expired fields.
func (h *Hash) EachExpiry(fn func(field, val Element, at int64)) {
	if h.t == nil {
		h.Each(func(field, val Element) { fn(field, val, 0) })
		return
	}
	h.t.Walk(0, h.t.Len(), 0, func(it Item) {
		field, val := fieldOf(it)
		fn(field, val, it.e.expiry())
	})
}

// Volatile returns the number of fields with an expiry, including expired ones.
func (h *Hash) Volatile() int {
	if h.t == nil {
		return 0
	}
	return h.t.Volatile()
}

// Soonest returns the earliest field expiry, or 0 if there is none.
func (h *Hash) Soonest() int64 {
	if h.t == nil || h.t.Volatile() == 0 {
		return 0
	}
	return h.t.soonest()
}

// Scan calls fn with about limit fields from the cursor from (initially 0), and returns the next cursor, or 0 at the
// end. It has the guarantees of [Keyspace.Walk]. A small hash is scanned in one call.
func (h *Hash) Scan(from uint64, limit int, fn func(field, val Element)) (next uint64) {
	if h.t == nil {
		h.Each(fn)
		return 0
	}
	next, done := h.t.Walk(from, limit, h.asOf, func(it Item) { fn(fieldOf(it)) })
	if done {
		return 0
	}
	return next
}

// ScanStep is Scan for a large hash. Expired fields count toward limit, which therefore bounds the work.
func (h *Hash) ScanStep(from uint64, limit int, fn func(field, val Element)) (next uint64, done bool) {
	return h.t.Walk(from, limit, 0, func(it Item) {
		if !h.isExpired(it) {
			fn(fieldOf(it))
		}
	})
}

// MostlyExpired reports whether so many fields have expired that a random draw rarely finds another.
func (h *Hash) MostlyExpired() bool { return h.Len()*sampleRatio < h.Stored() }

// Random returns a uniformly chosen field, or false if there is none.
func (h *Hash) Random() (field, val Element, ok bool) {
	if h.t == nil {
		if n := h.Stored(); n > 0 {
			p := h.packed()
			pos, _ := p.Seek(2 * rand.IntN(n))
			return p.At(pos), p.At(p.After(pos)), true
		}
		return field, val, false
	}
	it := h.t.Random(h.asOf)
	if it.r == 0 {
		return field, val, false
	}
	field, val = fieldOf(it)
	return field, val, true
}

// Draw calls fn with n random fields, with replacement, until fn returns false. The hash must not be empty.
func (h *Hash) Draw(n int, fn func(field, val Element) bool) {
	if h.t != nil && n > 1 && h.MostlyExpired() {
		h.drawUnexpired(n, fn)
		return
	}
	if h.t != nil || n == 1 {
		for range n {
			if field, val, _ := h.Random(); !fn(field, val) {
				return
			}
		}
		return
	}
	p := h.packed()
	at := make([]Pos, 0, h.Stored())
	for pos := p.First(); !p.AtEnd(pos); pos = p.After(p.After(pos)) {
		at = append(at, pos)
	}
	for range n {
		if pos := at[rand.IntN(len(at))]; !fn(p.At(pos), p.At(p.After(pos))) {
			return
		}
	}
}

// drawUnexpired implements Draw by first collecting all unexpired fields of a large hash.
func (h *Hash) drawUnexpired(n int, fn func(field, val Element) bool) {
	alive := make([]Item, 0, h.Len())
	h.t.Walk(0, h.t.Len(), h.asOf, func(it Item) { alive = append(alive, it) })
	for range n {
		if !fn(fieldOf(alive[rand.IntN(len(alive))])) {
			return
		}
	}
}

// Random draws with retries beat a full scan if fewer than 1/sampleRatio of the fields are wanted.
const sampleRatio = 3

// Sample calls fn with n distinct, uniformly chosen fields. n must be at most Len.
func (h *Hash) Sample(n int, fn func(field, val Element)) {
	left := h.Len()
	if h.t != nil && n*sampleRatio < left && left*sampleRatio >= h.Stored() {
		met := make(map[ref]struct{}, n)
		for len(met) < n {
			it := h.t.Random(h.asOf)
			if _, again := met[it.r]; !again {
				met[it.r] = struct{}{}
				fn(fieldOf(it))
			}
		}
		return
	}
	// Selection sampling: Knuth, The Art of Computer Programming, volume 2, 3.4.2, algorithm S.
	h.Each(func(field, val Element) {
		if n > 0 && rand.IntN(left) < n {
			fn(field, val)
			n--
		}
		left--
	})
}

// findField is Find for a hash field.
func findField(p Packed, name []byte) (Pos, bool) { return p.Find(p.First(), 1, name) }
