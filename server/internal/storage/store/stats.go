package store

import (
	"encoding/binary"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// bitmap has one bit per slot. Bits are written under the slot's latch and read without it.
type bitmap [Slots / 64]atomic.Uint64

func (b *bitmap) set(slot uint16)   { b[slot/64].Or(1 << (slot % 64)) }
func (b *bitmap) clear(slot uint16) { b[slot/64].And(^(uint64(1) << (slot % 64))) }

// next returns the first slot from `from` on whose bit is set, or Slots.
func (b *bitmap) next(from int) int {
	for from < Slots {
		if w := b[from/64].Load() >> (from % 64); w != 0 {
			return from + bits.TrailingZeros64(w)
		}
		from = (from/64 + 1) * 64
	}
	return Slots
}

// Stats holds counters since the keyspace was created, or since [Keyspace.ResetStats].
type Stats struct {
	Hits, Misses uint64 // reads that found, or did not find, their key
	Expired      uint64 // keys that expired
	Fields       uint64 // fields of hashes that expired
	Evicted      uint64 // keys that were evicted
	Changes      uint64 // effects of commands run on this node; never reset

	OverLimit    time.Duration // total time over the memory limit as seen by Evict, including OverLimitNow
	OverLimitNow time.Duration // length of the current period over the limit; 0 = within the limit
}

// Stats returns the current counters. The caller must hold no latch.
func (ks *Keyspace) Stats() Stats {
	var s Stats
	for i := range ks.shards {
		sh := &ks.shards[i]
		sh.mu.Lock()
		s.Hits += sh.mu.hits
		s.Misses += sh.mu.misses
		s.Expired += sh.mu.expired
		s.Changes += sh.mu.changes
		s.Fields += sh.mu.dueHashes.removed
		sh.mu.Unlock()
	}
	x := &ks.eviction
	s.Evicted = x.evicted.Load()
	if since := x.overSince.Load(); since != 0 {
		s.OverLimitNow = x.clock() - time.Duration(since)
	}
	s.OverLimit = time.Duration(x.overFor.Load()) + s.OverLimitNow
	return s
}

// ResetStats zeroes the counters of [Keyspace.Stats]. The caller must hold no latch.
func (ks *Keyspace) ResetStats() {
	for i := range ks.shards {
		sh := &ks.shards[i]
		sh.mu.Lock()
		sh.mu.hits, sh.mu.misses, sh.mu.expired, sh.mu.dueHashes.removed = 0, 0, 0, 0
		sh.mu.lazyFree.released = 0
		sh.mu.Unlock()
	}
	x := &ks.eviction
	x.evicted.Store(0)
	x.overFor.Store(0)
	x.overSince.Store(0)
}

// SlotLen counts a slot's keys in one database, including expired keys not yet removed. It needs no latch.
func (ks *Keyspace) SlotLen(slot uint16, db int) int {
	if d := ks.dbs[db].Load(); d != nil {
		return int(d.counts[slot].Load())
	}
	return 0
}

// SlotKeys counts a slot's keys in all databases. It needs no latch.
func (ks *Keyspace) SlotKeys(slot uint16) int {
	n := 0
	for db := range ks.dbs {
		n += ks.SlotLen(slot, db)
	}
	return n
}

// SlotBytes returns a slot's memory usage in all databases: see [SlotSize]. The caller must hold the latch.
func (ks *Keyspace) SlotBytes(slot uint16) (n int64) {
	for db := range ks.dbs {
		if d := ks.dbs[db].Load(); d != nil {
			n += int64(d.info[slot].bytes)
		}
	}
	return n
}

// SlotSize is the size of a slot across all databases.
type SlotSize struct {
	Keys  int64 // includes expired keys not yet removed
	Bytes int64 // entries, index and Objects; KeyBytes is the sum over all slots
	Saved int64 // bytes by which compression has shortened its strings
}

// SlotSizes returns the size of every slot, in about half a millisecond. The caller must hold no latch.
func (ks *Keyspace) SlotSizes() *[Slots]SlotSize {
	sizes := new([Slots]SlotSize)
	for i := range ks.shards {
		sh := &ks.shards[i]
		sh.mu.Lock()
		ks.readSlotSizes(i, sizes)
		sh.mu.Unlock()
	}
	return sizes
}

// UpdateSlotSizes is like SlotSizes, but never waits. It leaves the sizes of the slots whose latch is busy unchanged.
func (ks *Keyspace) UpdateSlotSizes(sizes *[Slots]SlotSize) {
	for i := range ks.shards {
		if sh := &ks.shards[i]; sh.mu.TryLock() {
			ks.readSlotSizes(i, sizes)
			sh.mu.Unlock()
		}
	}
}

// readSlotSizes sets the sizes of the slots of the shard with that index. The caller must hold its latch.
func (ks *Keyspace) readSlotSizes(index int, sizes *[Slots]SlotSize) {
	for slot := index; slot < Slots; slot += Shards {
		sizes[slot] = SlotSize{}
	}
	for db := range ks.dbs {
		d := ks.dbs[db].Load()
		if d == nil {
			continue
		}
		for slot := index; slot < Slots; slot += Shards {
			sizes[slot].Keys += int64(d.counts[slot].Load())
			sizes[slot].Bytes += int64(d.info[slot].bytes)
			sizes[slot].Saved += int64(d.info[slot].saved)
		}
	}
}

// DBLen counts the keys of one database, including replica data. It needs no latch.
func (ks *Keyspace) DBLen(db int) (n int64) {
	for i := range ks.shards {
		n += ks.shards[i].keys[db].load()
	}
	return n
}

// allSlots must not be modified.
var allSlots = func() (s slots.Set) {
	for i := range s {
		s[i] = ^uint64(0)
	}
	return s
}()

// CountIn counts the keys of one database in the given slots (nil = all). It needs no latch.
func (ks *Keyspace) CountIn(db int, in *slots.Set) (n int64) {
	if in == nil || *in == allSlots {
		return ks.DBLen(db)
	}
	ks.eachSlotLen(db, in, func(_, keys int) bool {
		n += int64(keys)
		return true
	})
	return n
}

// NthIn returns the slot of key number n (from 0) among the given slots, or Slots if there is none. The order of the
// slots is unspecified. It needs no latch.
func (ks *Keyspace) NthIn(db int, in *slots.Set, n int64) int {
	if in == nil || *in == allSlots {
		return ks.nthByShard(db, n)
	}
	at := Slots
	ks.eachSlotLen(db, in, func(slot, keys int) bool {
		if n -= int64(keys); n < 0 {
			at = slot
		}
		return n >= 0
	})
	return at
}

// nthByShard implements NthIn for all slots. It skips whole shards.
func (ks *Keyspace) nthByShard(db int, n int64) int {
	for i := range ks.shards {
		if keys := ks.shards[i].keys[db].load(); n >= keys {
			n -= keys
			continue
		}
		for slot := i; slot < Slots; slot += Shards {
			if n -= int64(ks.SlotLen(uint16(slot), db)); n < 0 {
				return slot
			}
		}
	}
	return Slots
}

// eachSlotLen calls yield with each non-empty slot of the set and its key count in db, until yield returns false.
func (ks *Keyspace) eachSlotLen(db int, in *slots.Set, yield func(slot, keys int) bool) {
	d := ks.dbs[db].Load()
	if d == nil {
		return
	}
	for i := range ks.nonEmpty {
		for word := ks.nonEmpty[i].Load() & in[i]; word != 0; word &= word - 1 {
			slot := i*64 + bits.TrailingZeros64(word)
			if !yield(slot, int(d.counts[slot].Load())) {
				return
			}
		}
	}
}

// Keys counts the keys of all databases, including replica data. It needs no latch.
func (ks *Keyspace) Keys() int64 {
	var n int64
	for db := range ks.dbs {
		n += ks.DBLen(db)
	}
	return n
}

// VolatileLen counts the keys with an expiry in one database, including replica data. It needs no latch.
func (ks *Keyspace) VolatileLen(db int) int64 {
	var n int64
	for i := range ks.shards {
		n += int64(ks.shards[i].volatile[db].Load())
	}
	return n
}

// VolatileIn counts the keys with an expiry in the given slots of one database. The caller must hold no latch.
func (ks *Keyspace) VolatileIn(db int, in *slots.Set) (n int64) {
	d := ks.dbs[db].Load()
	if d == nil {
		return 0
	}
	for i := range ks.shards {
		sh := &ks.shards[i]
		if sh.volatile[db].Load() == 0 {
			continue
		}
		sh.mu.Lock()
		for slot := i; slot < Slots; slot += Shards {
			if in.Has(uint16(slot)) {
				n += int64(d.info[slot].volatile)
			}
		}
		sh.mu.Unlock()
	}
	return n
}

// NonEmpty returns a bitmap of the slots that hold keys: slot s is bit s%8 of byte s/8. It needs no latch.
func (ks *Keyspace) NonEmpty() *[Slots / 8]byte {
	var b [Slots / 8]byte
	for i := range ks.nonEmpty {
		binary.LittleEndian.PutUint64(b[i*8:], ks.nonEmpty[i].Load())
	}
	return &b
}

// NextNonEmpty returns the first slot at or after from that holds keys in any database, or Slots. It needs no latch.
func (ks *Keyspace) NextNonEmpty(from int) int { return ks.nonEmpty.next(from) }

// Overhead returns the meter of the memory besides keys that MemoryUsed includes.
func (ks *Keyspace) Overhead() *overhead.Meter { return ks.overhead }

// MemoryUsed returns the bytes that count toward maxmemory: KeyBytes and the Overhead. It needs no latch.
func (ks *Keyspace) MemoryUsed() int64 { return ks.KeyBytes() + ks.overhead.Total() }

// ApproxKeyBytes returns KeyBytes to within 256 KB. It costs one atomic load.
func (ks *Keyspace) ApproxKeyBytes() int64 { return ks.coarseMem.Load() }

// KeyBytes returns the bytes used by entries, indexes and Objects, excluding free pool space. It needs no latch.
func (ks *Keyspace) KeyBytes() int64 {
	var n int64
	for i := range ks.shards {
		n += ks.shards[i].mem.Load()
	}
	return n
}

// OverMemory reports whether MemoryUsed exceeds limit. It is cheap, because it sums the shards only near the limit.
func (ks *Keyspace) OverMemory(limit int64) bool {
	if ks.coarseMem.Load()+Shards*memFlush+ks.overhead.Total() <= limit {
		return false
	}
	return ks.MemoryUsed() > limit
}

// Footprint returns the resident off-heap bytes, including free space in pages and blocks. It costs one atomic load.
func (ks *Keyspace) Footprint() int64 { return ks.maps.resident.Load() }

// account adds delta bytes to a shard's memory usage. The caller must hold the latch.
func (ks *Keyspace) account(sh *shard, delta int) {
	if delta == 0 {
		return
	}
	m := sh.mem.Add(int64(delta))
	if d := m - sh.mu.flushedMem; d >= memFlush || d <= -memFlush {
		ks.coarseMem.Add(d)
		sh.mu.flushedMem = m
	}
}

// addSlotBytes adds delta bytes to the memory usage of a slot and its shard. The caller must hold the latch.
func (ks *Keyspace) addSlotBytes(sh *shard, slot uint16, db int, delta int) {
	if delta != 0 {
		ks.dbs[db].Load().info[slot].bytes += delta
		ks.account(sh, delta)
	}
}

// addSlotKeys adjusts a slot's key count and its nonEmpty bit. The caller must hold the latch.
func (ks *Keyspace) addSlotKeys(slot uint16, db int, delta int32) {
	keys := &ks.shardOf(slot).keys[db]
	keys.store(keys.load() + int64(delta))
	switch n := ks.dbs[db].Load().counts[slot].Add(delta); {
	case n == delta && delta > 0:
		ks.nonEmpty.set(slot)
	case n == 0 && ks.SlotKeys(slot) == 0:
		ks.nonEmpty.clear(slot)
	}
}

// Memory holds the allocator statistics of a keyspace.
type Memory struct {
	Used     int64  // bytes of keys: KeyBytes
	Saved    int64  // bytes by which compression has shortened strings: SavedBytes
	Active   int64  // bytes of pages in use, large blocks and Objects
	Resident int64  // Active plus the free bytes not yet returned to the OS
	Pending  int    // flushed tables and large collections queued for lazy freeing
	Released uint64 // tables and collections freed lazily since the last [Keyspace.ResetStats]
	Moving   int    // shards in which compaction is under way

	Overhead overhead.Usage // on the Go heap, and so not part of the fields above
}

// Memory returns the allocator statistics. The caller must hold no latch.
func (ks *Keyspace) Memory() Memory {
	var m Memory
	live, pending := 0, 0
	for i := range ks.shards {
		sh := &ks.shards[i]
		sh.mu.Lock()
		p := &sh.mu.pool
		live += p.live
		m.Active += int64(p.nUsed) * pageSize
		m.Resident += int64(p.nUsed+p.nDirty+p.nStranded) * pageSize
		pending += sh.mu.lazyFree.bytes
		m.Released += sh.mu.lazyFree.released
		m.Pending += len(sh.mu.lazyFree.objects) + len(sh.mu.lazyFree.tables)
		if sh.mu.compaction.running {
			m.Moving++
		}
		sh.mu.Unlock()
	}
	m.Used, m.Saved, m.Overhead = ks.KeyBytes(), ks.SavedBytes(), ks.overhead.Usage()
	unpooled := max(0, m.Used+int64(pending-live))
	m.Active += unpooled
	m.Resident += unpooled + ks.large.dirty()
	return m
}
