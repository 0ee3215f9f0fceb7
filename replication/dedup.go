package replication

import (
	"bytes"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// Limits of a DedupTable.
const (
	dedupShards = 16
	// maxOrigins limits the origins per shard. In total, that is twice what 1,000 nodes with 16 event loops need.
	maxOrigins = 1 << 12
	// maxRecords limits the records per origin (the event loop that issued the IDs) to about two seconds of writes.
	// They accumulate during a failover, because unanswered requests keep writeid.ID.Low from advancing.
	maxRecords = 1 << 18
	// keptRecords is the capacity up to which an empty queue keeps its memory.
	keptRecords = 1 << 12
	// maxRecordBytes limits an origin's reply bytes. Beyond it, the oldest records lose their replies.
	maxRecordBytes = 16 << 20
	// maxPinnedBytes of the very oldest replies are kept nevertheless. Records accumulate because the oldest request is
	// unanswered, so it and its neighbors are the ones that will be retried.
	maxPinnedBytes = 4 << 20
	// inlineReply is the size up to which a reply, such as +OK or an integer, is stored without an allocation.
	inlineReply = 16
	// A transaction has a record per slot. To save memory, records at most sharedWithin apart in the queue share one
	// copy of a reply of at least sharedReply bytes.
	sharedReply, sharedWithin = 1 << 10, 16
)

// DedupTable stores the replies to forwarded writes, so that a retry gets the original reply instead of running twice,
// like client sessions in Raft. It drops records below their origin's Low, and the oldest others when it is full. The
// zero value is empty. It is safe for concurrent use, and its mutexes come last in the lock order.
type DedupTable struct {
	generations [ring.Slots]atomic.Uint32 // by slot; Forget increments it, which invalidates older records
	shards      [dedupShards]dedupShard
	bytes       atomic.Int64 // sum of the origins' sizes
}

type dedupShard struct {
	mu struct {
		sync.Mutex
		origins map[uint64]*origin
		newest  *origin // the most recently used, or nil
		evicted tombstones
		clock   uint64 // logical LRU clock
	}
}

// shard returns the shard for an origin. It ignores the lowest bit, which nodes always set.
func (t *DedupTable) shard(origin uint64) *dedupShard { return &t.shards[origin>>1%dedupShards] }

// origin queues the records of one issuer of write IDs in arrival order, which is roughly the order of their numbers.
type origin struct {
	id     uint64
	index  recordIndex
	ring   []record // circular buffer; its length is a power of two
	first  int
	n      int
	bytes  int // total size of the replies that are neither inline nor pinned
	pinned int // total size of the pinned replies
	bare   int // number of leading records known to have no long reply, or a pinned one
	used   uint64
	low    uint64 // highest Low seen; the origin has the replies to all lower numbers
	lost   droppedSet
	quiet  bool // no write has arrived since the last call of EvictQuiet
}

type record struct {
	number     uint64
	generation uint32 // the slot's generation when the record was added
	slot       uint16
	size       uint8 // bytes used in inline, if long is nil
	hasReply   bool  // false if the reply was dropped
	shared     bool  // a later record points to the same reply, and counts its bytes
	pinned     bool  // see maxPinnedBytes
	inline     [inlineReply]byte
	long       []byte
}

func (r *record) reply() []byte {
	switch {
	case !r.hasReply:
		return nil
	case r.long != nil:
		return r.long
	}
	return r.inline[:r.size]
}

// release removes the long reply of a record.
func (o *origin) release(r *record) {
	if r.pinned {
		o.pinned -= len(r.long)
	} else if !r.shared {
		o.bytes -= len(r.long)
	}
	r.long, r.shared, r.pinned = nil, false, false
}

// share returns a recent record's identical reply, or nil. The caller's record then accounts for its bytes.
func (o *origin) share(number uint64, reply []byte) []byte {
	for i := o.n - 1; len(reply) >= sharedReply && i >= max(0, o.n-sharedWithin); i-- {
		r := o.at(i)
		if counted := !r.shared && !r.pinned; counted && r.number == number && bytes.Equal(r.long, reply) {
			r.shared = true
			o.bytes -= len(r.long)
			return r.long
		}
	}
	return nil
}

// Record stores the reply to a write that was applied to a slot. A reply that is empty or exceeds MaxReply only records
// that the write ran. A primary calls Record and Sender.Append under one hold of the slot's latch.
// A later record of the same write and slot replaces this one.
func (t *DedupTable) Record(id writeid.ID, slot uint16, reply []byte) {
	if t == nil || id.Origin == 0 {
		return
	}
	s := t.shard(id.Origin)
	s.mu.Lock()
	o := s.mu.newest
	if o == nil || o.id != id.Origin {
		o = t.use(s, id.Origin)
	}
	before := o.size()
	o.quiet = false
	if id.Low > o.low {
		o.low = id.Low
		o.prune(id.Low)
	}
	if id.Number >= id.Low {
		o.add(id.Number, slot, t.generations[slot].Load(), reply)
	}
	if growth := o.size() - before; growth != 0 {
		t.bytes.Add(int64(growth))
	}
	s.mu.Unlock()
}

// Bytes returns the memory of long replies and accumulated records. It takes no lock. One request that stays
// unanswered, such as a BLPOP on an idle queue, lets its origin reach its limits.
//
// Rejected: a lower limit for the whole table. It cannot tell the records of answered requests from those that a
// failover needs, so popped jobs would be lost.
func (t *DedupTable) Bytes() int64 { return t.bytes.Load() }

// EvictQuiet evicts the records of the origins that have had no write since the last call, such as those of a process
// that has ended. The calls must be so far apart that nobody retries for that long.
func (t *DedupTable) EvictQuiet() {
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		for _, o := range s.mu.origins {
			if before := o.size(); o.quiet && before > 0 {
				o.keepNewest(0)
				o.ring, o.first, o.index = nil, 0, recordIndex{}
				t.bytes.Add(int64(o.size() - before))
			}
			o.quiet = true
		}
		s.mu.Unlock()
	}
}

// size leaves out a short queue, so that ordinary writes do not change it.
func (o *origin) size() int {
	n := o.bytes + o.pinned + 8*len(o.lost.words)
	if len(o.ring) > keptRecords {
		n += len(o.ring) * int(unsafe.Sizeof(record{}))
	}
	return n
}

// use returns an origin, which it adds if needed, and makes it the most recently used. The caller must hold the mutex.
func (t *DedupTable) use(s *dedupShard, id uint64) *origin {
	o := s.mu.origins[id]
	if o == nil {
		if s.mu.origins == nil {
			s.mu.origins = make(map[uint64]*origin)
		}
		if len(s.mu.origins) >= maxOrigins {
			t.bytes.Add(-int64(s.evictLRU().size()))
		}
		o = &origin{id: id, lost: droppedSet{below: s.mu.evicted.get(id)}}
		s.mu.origins[id] = o
	}
	s.mu.clock++
	o.used, s.mu.newest = s.mu.clock, o
	return o
}

// evictLRU replaces the least recently used origin by a tombstone, and returns it. The caller must hold the mutex.
func (s *dedupShard) evictLRU() *origin {
	oldest, least := uint64(0), ^uint64(0)
	for id, o := range s.mu.origins {
		if o.used <= least {
			oldest, least = id, o.used
		}
	}
	o := s.mu.origins[oldest]
	end := max(o.low, o.lost.end())
	for i := range o.n {
		end = max(end, o.at(i).number+1)
	}
	s.mu.evicted.put(oldest, end)
	delete(s.mu.origins, oldest)
	return o
}

// prune removes the leading records below low. Records that arrived out of order stay longer, which is harmless.
func (o *origin) prune(low uint64) {
	for o.n > 0 && o.at(0).number < low {
		o.pop()
	}
	if o.n == 0 && len(o.ring) > keptRecords {
		o.ring, o.first = nil, 0
	}
	if o.lost.words != nil {
		o.lost.prune(low)
	}
}

func (o *origin) at(i int) *record { return &o.ring[(o.first+i)&(len(o.ring)-1)] }

func (o *origin) pop() {
	r := o.at(0)
	o.index.forget(r)
	o.release(r)
	o.first = (o.first + 1) & (len(o.ring) - 1)
	o.n--
	o.bare = max(0, o.bare-1)
}

// dropOldestLongReply drops or pins the oldest long reply that is not pinned.
func (o *origin) dropOldestLongReply() {
	for ; o.bare < o.n; o.bare++ {
		if r := o.at(o.bare); r.long != nil && !r.pinned {
			long := r.long
			o.release(r)
			if r.hasReply = o.pinned+len(long) <= maxPinnedBytes; r.hasReply {
				r.long, r.pinned, o.pinned = long, true, o.pinned+len(long)
			}
			return
		}
	}
}

// keepNewest evicts all records but the newest n.
func (o *origin) keepNewest(n int) {
	for o.n > n {
		o.lost.add(o.at(0).number, o.low)
		o.pop()
	}
}

func (o *origin) add(number uint64, slot uint16, generation uint32, reply []byte) {
	if len(reply) > MaxReply {
		reply = nil
	}
	o.keepNewest(maxRecords - 1)
	long := o.share(number, reply)
	for o.bytes > 0 && o.bytes+len(reply) > maxRecordBytes {
		o.dropOldestLongReply()
	}
	if o.n == len(o.ring) {
		grown := make([]record, max(16, 2*o.n))
		for i := range o.n {
			grown[i] = *o.at(i)
		}
		o.ring, o.first = grown, 0
	}
	o.n++
	r := o.at(o.n - 1)
	r.number, r.slot, r.generation, r.hasReply, r.long = number, slot, generation, len(reply) > 0, nil
	if len(reply) <= inlineReply {
		r.size = uint8(copy(r.inline[:], reply))
	} else {
		if r.long = long; long == nil {
			r.long = append([]byte(nil), reply...)
		}
		o.bytes += len(reply)
	}
	o.index.add(r, o.n)
}

// Forget invalidates a slot's records. Call it, under the slot's latch, whenever the slot's data is discarded.
func (t *DedupTable) Forget(slot uint16) {
	if t != nil {
		t.generations[slot].Add(1)
	}
}

// WriteStatus is the result of [DedupTable.Lookup].
type WriteStatus uint8

// The statuses of a write.
const (
	Unknown   WriteStatus = iota // not applied to the slot
	Applied                      // applied; the reply is empty if it was not kept
	Stale                        // a late duplicate: the sender already has the reply, or has given up
	Forgotten                    // possibly applied, but the record was evicted
)

// Lookup returns the status of a write in a slot, and its reply. The caller must hold the slot's latch.
func (t *DedupTable) Lookup(id writeid.ID, slot uint16) (reply []byte, a WriteStatus) {
	if t == nil || id.Origin == 0 {
		return nil, Unknown
	}
	s := t.shard(id.Origin)
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.mu.origins[id.Origin]
	if o == nil {
		if id.Number < s.mu.evicted.get(id.Origin) {
			return nil, Forgotten
		}
		return nil, Unknown
	}
	if r := o.find(id.Number, slot); r != nil && r.generation == t.generations[slot].Load() {
		return append([]byte(nil), r.reply()...), Applied
	}
	switch {
	case id.Number < o.low:
		return nil, Stale
	case o.lost.has(id.Number):
		return nil, Forgotten
	}
	return nil, Unknown
}

// Slots returns the read-only set of slots to which a write was applied: nil for none, and all for a stale duplicate.
// forgotten means that records were evicted, so there may be more. The caller must hold the relevant latches.
func (t *DedupTable) Slots(id writeid.ID) (slots *ring.SlotSet, forgotten bool) {
	if t == nil || id.Origin == 0 {
		return nil, false
	}
	s := t.shard(id.Origin)
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.mu.origins[id.Origin]
	if o == nil {
		return nil, id.Number < s.mu.evicted.get(id.Origin)
	}
	if id.Number < o.low {
		return ring.EverySlot(), false
	}
	for i := range o.n {
		if r := o.at(i); r.number == id.Number && r.generation == t.generations[r.slot].Load() {
			if slots == nil {
				slots = new(ring.SlotSet)
			}
			slots.Add(r.slot)
		}
	}
	return slots, o.lost.has(id.Number)
}

// appendRecords encodes a slot's records. Their Low is 0, so the replica prunes them at the origin's next write.
func (t *DedupTable) appendRecords(dst []byte, slot uint16) []byte {
	if t == nil {
		return dst
	}
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		for id, o := range s.mu.origins {
			o.inSlot(slot, func(r *record) {
				if r.generation == t.generations[slot].Load() {
					dst = AppendRecord(dst, slot, writeid.ID{Origin: id, Number: r.number}, r.reply())
				}
			})
		}
		s.mu.Unlock()
	}
	return dst
}

// AppendRecord encodes, for [Sender.Append], the dedup record of a write that has no effect to carry it.
func AppendRecord(dst []byte, slot uint16, id writeid.ID, reply []byte) []byte {
	if len(reply) > MaxReply {
		reply = nil
	}
	dst = appendHeader(dst, uint32(writeid.Size+len(reply)), frameRecord, 0, slot)
	return append(id.Append(dst), reply...)
}
