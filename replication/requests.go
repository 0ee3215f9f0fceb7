package replication

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// Bounds of what Requests remembers.
const (
	requestShards = 16
	// maxOrigins is how many origins a shard has. All shards together have twice the origins of 1,000 nodes with 16
	// loops. Beyond that, the origin that has been quiet for longest is replaced by a tombstone.
	maxOrigins = 1 << 12
	// maxRecords is how many writes of one origin are remembered. While a node is being failed over the oldest requests to it have no
	// reply, and the later ones to others all count: it is what a loop can send in two seconds.
	maxRecords = 1 << 18
	// keptRecords is up to how many places an origin keeps that has nothing to remember.
	keptRecords = 1 << 12
	// maxRecordBytes bounds the replies of one origin, in bytes. Replies to writes are short as a rule. Beyond, of the oldest is only kept that they were given.
	maxRecordBytes = 16 << 20
	// inlineReply is the length of replies that need no memory of their own: +OK, numbers.
	inlineReply = 16
	// A transaction has a record in each of its slots. From sharedReply bytes on, these share one copy of the reply, if fewer than sharedWithin others come between.
	sharedReply, sharedWithin = 1 << 10, 16
)

// Requests remembers what was answered to writes of other nodes, so that a write that is sent again gets the old reply and
// is not done twice. It forgets the writes below their origin's Low, whose replies have arrived. Beyond the limits above
// it also forgets the oldest others. The zero value is empty. Several goroutines may use it. Its locks are taken last.
type Requests struct {
	lives  [ring.Slots]atomic.Uint32 // how often the slot's copy was given up
	shards [requestShards]requestShard
}

type requestShard struct {
	mu struct {
		sync.Mutex
		origins map[uint64]*origin
		evicted tombstones
		clock   uint64 // counts uses
	}
}

// shard ignores the lowest bit of an origin, which nodes always set.
func (q *Requests) shard(origin uint64) *requestShard { return &q.shards[origin>>1%requestShards] }

// origin is a queue of records in the order in which they came, which is roughly the order of their numbers. Every write
// of another node adds one, without an allocation if the reply is short. Repeated requests come only after a failover, but
// then by the thousand: see recall.
type origin struct {
	recall recall
	ring   []record // a power of two of places
	first  int
	n      int
	bytes  int // of replies that have memory of their own
	bare   int // so many of the first records have no such reply
	used   uint64
	low    uint64 // the highest Low seen: what is below has its reply
	lost   dropped
}

type record struct {
	number uint64
	life   uint32 // of the slot, when it was added
	slot   uint16
	size   uint8 // of inline, where long is nil
	kept   bool  // there is a reply: it was not too long
	shared bool  // a later record has the same long, and counts its bytes
	inline [inlineReply]byte
	long   []byte
}

func (r *record) reply() []byte {
	switch {
	case !r.kept:
		return nil
	case r.long != nil:
		return r.long
	}
	return r.inline[:r.size]
}

// release removes the long reply of a record.
func (o *origin) release(r *record) {
	if !r.shared {
		o.bytes -= len(r.long)
	}
	r.long, r.shared = nil, false
}

// share returns the copy that one of the last records has of the same reply, or nil. The caller's record counts its bytes from now on.
func (o *origin) share(number uint64, reply []byte) []byte {
	for i := o.n - 1; len(reply) >= sharedReply && i >= max(0, o.n-sharedWithin); i-- {
		if r := o.at(i); r.number == number && !r.shared && bytes.Equal(r.long, reply) {
			r.shared = true
			o.bytes -= len(r.long)
			return r.long
		}
	}
	return nil
}

// Done notes that a write was applied to a slot, and what was answered. An empty reply, or one longer than MaxReply, only
// says that the write was done. A primary calls it under the slot's lock, together with the Append of the write's effect.
func (q *Requests) Done(id writeid.ID, slot uint16, reply []byte) {
	if q == nil || id.Origin == 0 {
		return
	}
	s := q.shard(id.Origin)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.clock++
	o := s.mu.origins[id.Origin]
	if o == nil {
		if s.mu.origins == nil {
			s.mu.origins = make(map[uint64]*origin)
		}
		if len(s.mu.origins) >= maxOrigins {
			s.evictQuietest()
		}
		o = &origin{lost: dropped{below: s.mu.evicted.get(id.Origin)}}
		s.mu.origins[id.Origin] = o
	}
	o.used = s.mu.clock
	if id.Low > o.low {
		o.low = id.Low
		o.prune(id.Low)
	}
	if id.Number >= id.Low {
		o.add(id.Number, slot, q.lives[slot].Load(), reply)
	}
}

// evictQuietest replaces the least recently used origin by a tombstone. The caller holds the lock.
func (s *requestShard) evictQuietest() {
	quietest, least := uint64(0), ^uint64(0)
	for id, o := range s.mu.origins {
		if o.used <= least {
			quietest, least = id, o.used
		}
	}
	o := s.mu.origins[quietest]
	end := max(o.low, o.lost.end())
	for i := range o.n {
		end = max(end, o.at(i).number+1)
	}
	s.mu.evicted.put(quietest, end)
	delete(s.mu.origins, quietest)
}

// prune removes the records whose replies have arrived. A record behind one that is still wanted stays until that one
// goes, which does no harm.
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
	o.recall.forget(r)
	o.release(r)
	o.first = (o.first + 1) & (len(o.ring) - 1)
	o.n--
	o.bare = max(0, o.bare-1)
}

// strip removes the oldest reply that has memory of its own.
func (o *origin) strip() {
	for ; o.bare < o.n; o.bare++ {
		if r := o.at(o.bare); r.long != nil {
			o.release(r)
			r.kept = false
			return
		}
	}
}

func (o *origin) add(number uint64, slot uint16, life uint32, reply []byte) {
	if len(reply) > MaxReply {
		reply = nil
	}
	for o.n >= maxRecords {
		o.lost.add(o.at(0).number, o.low)
		o.pop()
	}
	long := o.share(number, reply)
	for o.bytes > 0 && o.bytes+len(reply) > maxRecordBytes {
		o.strip()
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
	r.number, r.slot, r.life, r.kept, r.long = number, slot, life, len(reply) > 0, nil
	if len(reply) <= inlineReply {
		r.size = uint8(copy(r.inline[:], reply))
	} else {
		if r.long = long; long == nil {
			r.long = append([]byte(nil), reply...)
		}
		o.bytes += len(reply)
	}
	o.recall.add(r, o.n)
}

// Forget removes what is known about writes to a slot, because its copy is given up. Receivers call it when a copy is
// emptied for a sync. A node that empties a copy itself calls it together with Positions.Clear. The caller holds the
// slot's lock.
func (q *Requests) Forget(slot uint16) {
	if q != nil {
		q.lives[slot].Add(1)
	}
}

// Answered is what [Requests.Reply] knows of a request.
type Answered uint8

// What is known of a request.
const (
	Unknown   Answered = iota // it has not been applied to the slot
	Applied                   // it has, and this is the reply; empty: that has not been kept
	Settled                   // its sender has had the reply already, or has given up: this is an old copy of it
	Forgotten                 // it may have been applied: there was no room to remember all
)

// Reply returns what is known of a write in a slot. The caller holds the slot's lock.
func (q *Requests) Reply(id writeid.ID, slot uint16) (reply []byte, a Answered) {
	if q == nil || id.Origin == 0 {
		return nil, Unknown
	}
	s := q.shard(id.Origin)
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.mu.origins[id.Origin]
	if o == nil {
		if id.Number < s.mu.evicted.get(id.Origin) {
			return nil, Forgotten
		}
		return nil, Unknown
	}
	if r := o.find(id.Number, slot); r != nil && r.life == q.lives[slot].Load() {
		return append([]byte(nil), r.reply()...), Applied
	}
	switch {
	case id.Number < o.low:
		return nil, Settled
	case o.lost.has(id.Number):
		return nil, Forgotten
	}
	return nil, Unknown
}

// Slots returns the slots to which a write has been applied; nil = none. If its sender has had the reply already, the
// request is an old copy, and the result is all slots. The set must not be changed. forgotten: there was no room to
// remember all, so the write may have been applied to other slots too. The caller holds the locks of all slots that
// matter.
func (q *Requests) Slots(id writeid.ID) (slots *ring.SlotSet, forgotten bool) {
	if q == nil || id.Origin == 0 {
		return nil, false
	}
	s := q.shard(id.Origin)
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
		if r := o.at(i); r.number == id.Number && r.life == q.lives[r.slot].Load() {
			if slots == nil {
				slots = new(ring.SlotSet)
			}
			slots.Add(r.slot)
		}
	}
	return slots, o.lost.has(id.Number)
}

// appendRecords appends the records of a slot as frames. Their Low is 0: what is too much is forgotten with the next effect.
func (q *Requests) appendRecords(dst []byte, slot uint16) []byte {
	if q == nil {
		return dst
	}
	for i := range q.shards {
		s := &q.shards[i]
		s.mu.Lock()
		for id, o := range s.mu.origins {
			o.inSlot(slot, func(r *record) {
				if r.life == q.lives[slot].Load() {
					dst = AppendRecord(dst, slot, writeid.ID{Origin: id, Number: r.number}, r.reply())
				}
			})
		}
		s.mu.Unlock()
	}
	return dst
}

// AppendRecord appends what [Requests.Done] was told about a write that has had no effect on a slot, for [Sender.Append],
// because the replicas must know it too. If there is an effect, the record goes with it (AppendEffect).
func AppendRecord(dst []byte, slot uint16, id writeid.ID, reply []byte) []byte {
	if len(reply) > MaxReply {
		reply = nil
	}
	dst = appendHeader(dst, uint32(writeid.Size+len(reply)), frameRecord, 0, slot)
	return append(id.Append(dst), reply...)
}
