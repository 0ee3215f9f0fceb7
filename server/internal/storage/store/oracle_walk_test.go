package store

import "math/bits"

// walk is a scan in progress, during which its table changes.
type walk struct {
	begin, from uint64
	all         bool   // expired keys are seen too
	startedAt   int    // operation at which it began
	seen        []byte // bitmap by key number
}

const walksAtOnce = 4 // per table

// walkOn starts or advances a walk. It checks that no key is seen twice, and that none present throughout is missed.
func (o *oracle) walkOn(p *modelTable) {
	o.ks.LockSlot(p.slot)
	defer o.ks.UnlockSlot(p.slot)
	i := o.rnd.IntN(walksAtOnce)
	if i >= len(p.walks) {
		w := &walk{all: o.rnd.IntN(2) == 0, startedAt: o.ops, seen: make([]byte, oracleKeys/8+1)}
		if o.rnd.IntN(2) == 0 {
			w.begin = o.rnd.Uint64() >> o.rnd.IntN(64)
		}
		w.from = w.begin
		p.walks = append(p.walks, w)
		return
	}
	w := p.walks[i]
	if !o.step(p, w) {
		return
	}
	for _, id := range p.live {
		v := p.at(id)
		throughout := v.createdAt < w.startedAt && (w.all || v.at == 0 && v.expirySetAt < w.startedAt)
		if o.hash[id] >= w.begin && throughout && w.seen[id/8]>>(id%8)&1 == 0 {
			o.fail("a walk from %x missed the key %d of hash %x", w.begin, id, o.hash[id])
		}
	}
	p.walks = append(p.walks[:i], p.walks[i+1:]...)
}

// step advances a walk, and reports whether it is finished.
func (o *oracle) step(p *modelTable, w *walk) (done bool) {
	at, limit := o.now, 1<<o.rnd.IntN(11)
	if w.all {
		at = 0
	}
	var ids []int32
	from := w.from
	w.from, done = o.ks.Walk(p.slot, p.db, from, limit, at, func(it Item) { ids = append(ids, o.id(it)) })
	if !done && (w.from <= from || w.from&0xFFFF != 0) {
		o.fail("a walk from %x goes on at %x", from, w.from)
	}
	for _, id := range ids {
		if v := p.at(id); !p.has(id) || !w.all && v.at != 0 && v.at < o.now {
			o.fail("a walk sees the key %d, which is gone", id)
		}
		if h := o.hash[id]; h < from || !done && h >= w.from {
			o.fail("a walk from %x to %x sees the hash %x", from, w.from, h)
		}
		if bit := byte(1) << (id % 8); w.seen[id/8]&bit != 0 {
			o.fail("a walk sees the key %d again", id)
		} else {
			w.seen[id/8] |= bit
		}
	}
	return done
}

// walkOnce checks that one step from a random cursor sees exactly the keys in its hash range.
func (o *oracle) walkOnce(p *modelTable) {
	if len(p.live) > 3000 && o.rnd.IntN(50) != 0 {
		return
	}
	o.ks.LockSlot(p.slot)
	defer o.ks.UnlockSlot(p.slot)
	from := o.rnd.Uint64() << o.rnd.IntN(64)
	if len(p.live) > 0 && o.rnd.IntN(2) == 0 { // at a key's hash, or off by one
		from = o.hash[o.pick(p)] + uint64(o.rnd.IntN(3)) - 1
	}
	n, want, limit := 0, 0, 1<<o.rnd.IntN(bits.Len(uint(len(p.live)))+1)
	next, done := o.ks.Walk(p.slot, p.db, from, limit, 0, func(Item) { n++ })
	for _, id := range p.live {
		if h := o.hash[id]; h >= from && (done || h < next) {
			want++
		}
	}
	if n != want || !done && n < limit {
		o.fail("a walk from %x to %x, limit %d, sees %d keys of %d", from, next, limit, n, want)
	}
}
