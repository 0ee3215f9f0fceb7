package store

import (
	"math/bits"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// A replica sees no reads. So a primary queues an access hint when a lookup changes a key's eviction rank enough:
//   - The lookup is the key's first in an epoch. The old access time shows that, so it takes no state per key. Each
//     key's epochs start at another time, or all hot keys would be hinted at once.
//   - The lookup raises the LFU counter, which is rare since it is logarithmic, or doubles the density count.
//
// A replica's access times are thus at most an epoch too old, and the epoch is a fraction of the idle time at which
// keys are evicted. A lost hint is made up for by the key's next one. Lookups for writes count too, because a write may
// have no effect.

const (
	// maxShardHints limits the queue of a shard. Further hints are dropped.
	maxShardHints = 512
	// An epoch lasts the highest power of two of seconds up to the victims' idle time divided by epochDivisor.
	epochDivisor = 4
	// While no key is evicted, the next victims keep ageing. That time is added, up to maxEvictionPause.
	maxEvictionPause = 256 * time.Second

	// A hint takes about the CPU time of a pipelined GET, so TakeHints rations them by the node's work. A cache that
	// evicts needs a few for each victim. Where nothing is evicted, a lost hint does little harm.
	hitsPerHint, hintsPerEviction = 64, 8
)

// AccessHint is the access metadata of one key.
type AccessHint struct {
	Hash   uint64
	Access uint32
	Slot   uint16
	DB     uint8
}

// accessHints collects the reads that replicas should learn of.
type accessHints struct {
	epoch atomic.Int64 // in seconds, a power of two; 0 = collect none
	slots bitmap       // see SetHinted

	// These belong to the caller of CollectHints and TakeHints.
	evicted uint64 // eviction.evicted at the last call
	since   int64  // when that last changed, or collection began; unix ms
	next    int    // the shard that TakeHints starts with
	credit  int    // hints that TakeHints may return

	pending atomic.Uint64 // one bit for each queue that is not empty; changed under that latch
	queues  [Shards]hintQueue
}

// hintQueue holds the hints of a shard, under its latch.
type hintQueue struct {
	hints []AccessHint
	hits  uint64     // the shard's hits that have earned credit
	mode  AccessMode // that of hints
	_     [31]byte   // to a cache line
}

// touchRead records the access of a lookup.
func (ks *Keyspace) touchRead(r Ref, it Item, now int64) {
	was := it.e.access()
	a := ks.touched(was, now)
	if a == was {
		return
	}
	it.e.setAccess(a)
	if epoch := ks.hints.epoch.Load(); epoch != 0 && ks.needsHint(r.Hash, was, a, epoch, now) {
		ks.queueHint(AccessHint{Hash: r.Hash, Access: a, Slot: r.Slot, DB: uint8(r.DB)})
	}
}

// needsHint reports whether replicas should learn that a key's metadata has changed from was to a.
func (ks *Keyspace) needsHint(hash uint64, was, a uint32, epoch, now int64) bool {
	var idle int64
	switch ks.AccessMode() {
	case AccessLFU:
		if uint8(a) > ks.decayed(was, now) {
			return true
		}
		idle = 60 * int64(lfuAge(was, now))
	case AccessDensity:
		var count int
		if idle, count = densityFields(was, now); count&(count+1) == 0 && count < maxCount || count == maxCount-1 {
			return true
		}
	default:
		idle = lruIdle(was, now)
	}
	return idle > (now/1000+int64(uint32(hash)))&(epoch-1)
}

func (ks *Keyspace) queueHint(hint AccessHint) {
	h, shard := &ks.hints, hint.Slot%Shards
	if h.slots[hint.Slot/64].Load()>>(hint.Slot%64)&1 == 0 {
		return
	}
	q := &h.queues[shard]
	if mode := ks.ExportMode(); len(q.hints) == 0 || q.mode != mode {
		q.hints, q.mode = q.hints[:0], mode
		h.pending.Or(1 << shard)
	}
	if len(q.hints) < maxShardHints {
		q.hints = append(q.hints, hint)
	}
}

// ExportMode returns the mode in which another node must read this keyspace's access metadata. It differs from
// AccessMode while keys still have counts after a switch to AccessLRU. It needs no latch.
func (ks *Keyspace) ExportMode() AccessMode {
	state := ks.accessMode.Load()
	if state&hasCounts != 0 {
		return AccessDensity
	}
	return AccessMode(state)
}

// SetHinted sets whether lookups in a slot cause hints: this node is its primary, and it has replicas. It needs no
// latch.
func (ks *Keyspace) SetHinted(slot uint16, on bool) {
	if on {
		ks.hints.slots.set(slot)
	} else {
		ks.hints.slots.clear(slot)
	}
}

// CollectHints turns the collection of hints on if they are wanted and the policy ranks keys by access, and otherwise
// off. It returns which. Call it regularly, to adapt the epoch. Only one goroutine at a time may call it or TakeHints.
func (ks *Keyspace) CollectHints(wanted bool, now int64) (on bool) {
	h, p := &ks.hints, Policy(ks.eviction.setting.Load()>>32) // an import suspends eviction only for a while
	epoch := int64(0)
	if wanted && p != NoEviction && p != VolatileTTL && !p.random() {
		if evicted := ks.eviction.evicted.Load(); evicted != h.evicted || h.epoch.Load() == 0 {
			h.credit += hintsPerEviction * max(0, int(evicted-h.evicted)) // statistics may have been reset
			h.evicted, h.since = evicted, now
		}
		idle, _ := ks.VictimIdle()
		idle += min(time.Duration(now-h.since)*time.Millisecond, maxEvictionPause)
		epoch = 1 << (bits.Len64(uint64(max(1, idle/time.Second/epochDivisor))) - 1)
	}
	if h.epoch.Load() != epoch {
		h.epoch.Store(epoch)
	}
	return epoch != 0
}

// HasHints reports whether TakeHints has work. It needs no latch.
func (ks *Keyspace) HasHints() bool { return ks.hints.pending.Load() != 0 }

// TakeHints moves the hints of one shard after the other to dst, until the credit is spent. Each call adds free to
// the credit, and caps it at limit. TakeHints drops hints of another mode, and skips shards whose latch is busy. The
// caller must hold no latch.
func (ks *Keyspace) TakeHints(dst []AccessHint, mode AccessMode, free, limit int) []AccessHint {
	h := &ks.hints
	h.credit = min(h.credit+free, limit)
	first, earned := h.next, 0
	for i := range Shards {
		shard := (first + i) % Shards
		sh, q := &ks.shards[shard], &h.queues[shard]
		if h.pending.Load()>>shard&1 == 0 || !sh.mu.TryLock() {
			continue
		}
		earned += max(0, int(sh.mu.hits/hitsPerHint-q.hits/hitsPerHint))
		if q.hits = sh.mu.hits; h.credit > 0 {
			if q.mode == mode {
				dst = append(dst, q.hints...)
				h.credit -= len(q.hints)
			}
			q.hints, h.next = q.hints[:0], shard+1
			h.pending.And(^(uint64(1) << shard))
		}
		sh.mu.Unlock()
	}
	h.credit += earned
	return dst
}

// HintOf returns the hint for an item. The caller must hold the latch.
func (ks *Keyspace) HintOf(slot uint16, db int, it Item) AccessHint {
	return AccessHint{Hash: ks.HashOf(it), Access: it.e.access(), Slot: slot, DB: uint8(db)}
}

// AccessOrigin says how to read the access metadata of another node.
type AccessOrigin struct {
	Mode      AccessMode // its ExportMode
	ClockLead int64      // ms by which the local clock is ahead of that node's
}

// shift returns what to add to the origin's metadata for the local clock. Rounding hides the network's delay.
func (o AccessOrigin) shift() uint32 {
	rounded := func(unit int64) uint32 { return uint32(o.ClockLead/unit + o.ClockLead%unit*2/unit) }
	if o.Mode == AccessLFU {
		return rounded(60_000) << 8
	}
	return rounded(1000)
}

// ApplyHints applies up to MaxPrefetch hints to those keys that exist. Unless replace is set, a key keeps a later
// access or a higher count, which it may have from writes and replica reads. The caller must hold no latch.
func (ks *Keyspace) ApplyHints(hints []AccessHint, from AccessOrigin, replace bool, now int64) {
	var ahead [MaxPrefetch]prefetchKey
	for i, h := range hints {
		if d := ks.dbs[h.DB].Load(); d != nil {
			prefetch.Line(unsafe.Pointer(&d.tables[h.Slot]))
		}
		ahead[i] = prefetchKey{h.Hash, h.Slot, h.DB}
	}
	ks.prefetch(ahead[:len(hints)])
	shift := from.shift()
	for _, h := range hints {
		ks.LockSlot(h.Slot)
		if e, ok := ks.findHinted(h); ok {
			a := ks.convertAccess((h.Access+shift)&accessMask, from.Mode, now)
			if !replace {
				a = ks.mergeAccess(e.access(), a, now)
			}
			e.setAccess(a)
		}
		ks.UnlockSlot(h.Slot)
	}
}

// findHinted returns the entry with the hint's hash. The caller must hold the latch.
func (ks *Keyspace) findHinted(h AccessHint) (e entry, ok bool) {
	d := ks.dbs[h.DB].Load()
	if d == nil {
		return e, false
	}
	p, s := &ks.shardOf(h.Slot).mu.pool, d.tables[h.Slot].segment(h.Hash)
	frag := fragment(h.Hash, s.depth)
	for i, left := homeBucket(frag, s.n), s.n; left > 0; i, left = (i+1)%s.n, left-1 {
		b := s.bucket(p, i)
		for u := b.used; u != 0; u &= u - 1 {
			if j := bits.TrailingZeros16(u); b.frag(j) == frag {
				if e = (entry{p.at(ref(b.refs[j] & refMask))}); ks.hash(e.key()) == h.Hash {
					return e, true
				}
			}
		}
		if b.overflow == 0 {
			break
		}
	}
	return e, false
}

// mergeAccess returns the later access time and the higher count of a and b.
func (ks *Keyspace) mergeAccess(a, b uint32, now int64) uint32 {
	switch ks.AccessMode() {
	case AccessLFU:
		last := now - 60_000*int64(min(lfuAge(a, now), lfuAge(b, now)))
		return lfuAccess(max(ks.decayed(a, last), ks.decayed(b, last)), last)
	case AccessDensity:
		idleA, countA := densityFields(a, now)
		idleB, countB := densityFields(b, now)
		return densityAccess(min(idleA, idleB), max(countA, countB), now)
	default:
		return lruAccess(min(ks.accessMode.idle(a, now), lruIdle(b, now)), now)
	}
}
