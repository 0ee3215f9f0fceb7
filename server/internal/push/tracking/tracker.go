package tracking

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// Tracker records which nodes have read the keys of this primary. All event loops share it. It is safe for concurrent
// use, also under a shard latch.
type Tracker struct {
	self    ring.NodeID
	broker  *broker.Broker
	limit   func() int // tracking-table-max-keys
	memory  *overhead.Account
	loops   int
	flushID uint64 // random; distinguishes this node's flush events from other nodes'

	marked      atomic.Int64 // number of keys whose next change must be reported to a reader
	markedBytes atomic.Int64 // memory of the marks
	tableBytes  atomic.Int64 // memory of the key tables of all loops
	idleSince   atomic.Int64 // monotonic time since which no client in the cluster tracks, or 0
	stripes     [stripes]stripe

	clients, keys, items, prefixes atomic.Int64 // summed over all loops
}

// stripes equals the number of keyspace shards, so a caller that holds a shard latch finds its stripe uncontended.
const stripes = 64

// stripe records which nodes have read the keys of a subset of the slots.
type stripe struct {
	sync.Mutex
	marks   nameMap[[]*reader]
	readers map[string]*reader // interned by reader name
}

// reader is a node that has read a key.
type reader struct {
	node ring.NodeID
	// origin identifies the event loop of a NOLOOP client, or is 0. The key stays tracked after writes from that loop.
	origin uint64
}

// Limits on the keys that a primary tracks, and on each loop's key table.
const (
	// MaxKey is the longest tracked key, in bytes. A longer key is invalidated right after each read.
	MaxKey = 64 << 10
	// maxReaders limits the readers of one key, and those interned in one stripe.
	maxReaders = 4096
)

// Tags in the first body byte of a broker.Tracked event.
const (
	tagEnded      = 'e' // the key has changed, and the primary no longer tracks it
	tagKept       = 'k' // the key has changed, and the primary still tracks it (NOLOOP)
	tagAll        = 'a' // any key may have changed
	tagRedirected = 'r' // Name is a client ID, and the rest of the body is its invalidation
)

var endedBody, keptBody, allBody = []byte{tagEnded}, []byte{tagKept}, []byte{tagAll}

// New returns a tracker. limit returns the maximum number of tracked keys, or 0 for no limit.
func New(self ring.NodeID, b *broker.Broker, limit func() int, memory *overhead.Account) *Tracker {
	return &Tracker{self: self, broker: b, limit: limit, memory: memory, flushID: rand.Uint64() | 1}
}

// Counts holds one node's tracking statistics for INFO.
type Counts struct{ Clients, Keys, Items, Prefixes int64 }

// Counts returns the statistics of this node's clients.
func (t *Tracker) Counts() Counts {
	return Counts{t.clients.Load(), t.keys.Load(), t.items.Load(), t.prefixes.Load()}
}

// Marked returns how many keys of this primary are marked as read.
func (t *Tracker) Marked() int64 { return t.marked.Load() }

// A reader name is reader.origin, in 8 bytes, followed by the node ID.
const originBytes, maxNodeID = 8, 64

func readerName(node ring.NodeID, origin uint64) []byte {
	return append(binary.LittleEndian.AppendUint64(nil, origin), node...)
}

// Mark registers the reader named by for the next change of key. It returns false for malformed arguments. The caller
// must hold the latch of the key's shard.
func (t *Tracker) Mark(slot uint16, key, by []byte) bool {
	if len(by) <= originBytes || len(by) > originBytes+maxNodeID || len(key) > MaxKey {
		return false
	}
	s := &t.stripes[slot%stripes]
	s.Lock()
	defer s.Unlock()
	r, list := s.reader(by), s.marks.m[string(key)]
	switch {
	case slices.ContainsFunc(list, func(have *reader) bool { return *have == *r }):
		return true
	case len(list) >= maxReaders:
		t.invalidate(s, key, broker.Stamp{})
		list = nil
	}
	if list == nil {
		t.evictMarks(s, markCost(key, 1))
		t.marked.Add(1)
		t.chargeMarks(markCost(key, 0))
	}
	t.chargeMarks(readerBytes)
	s.marks.put(string(key), append(list, r))
	return true
}

func (s *stripe) reader(name []byte) *reader {
	r := s.readers[string(name)]
	if r == nil {
		if s.readers == nil || len(s.readers) >= maxReaders {
			s.readers = map[string]*reader{}
		}
		r = &reader{ring.NodeID(name[originBytes:]), binary.LittleEndian.Uint64(name)}
		s.readers[string(name)] = r
	}
	return r
}

// evictMarks frees memory for a new mark of size bytes. It invalidates up to two keys of s, or twice that size, so the
// table shrinks to a lowered limit.
func (t *Tracker) evictMarks(s *stripe, size int) {
	limit, left := int64(t.limit()), 2
	t.evictWhile(s, func() bool { left--; return left >= 0 && limit > 0 && t.marked.Load() >= limit })
	target := max(t.halfBudget()-int64(size), t.markedBytes.Load()-2*int64(size))
	t.evictWhile(s, func() bool { return t.markedBytes.Load() > target })
}

// evictWhile invalidates random keys of s, each after a call of more that returned true.
func (t *Tracker) evictWhile(s *stripe, more func() bool) {
	if !more() {
		return
	}
	for key := range s.marks.m {
		if t.invalidate(s, []byte(key), broker.Stamp{}); !more() {
			return
		}
	}
}

// Active reports whether key changes must be passed to Changed. It costs two atomic loads. t may be nil.
func (t *Tracker) Active() bool {
	return t != nil && (t.marked.Load() > 0 || t.broker.HasSubscribers(broker.Change))
}

// Changed sends the invalidations for a key. by is the ID of a forwarded write, {0, client ID} for a local client, or
// zero if the writer is unknown. The caller must hold the latch of the key's shard.
func (t *Tracker) Changed(slot uint16, key []byte, by broker.Stamp) {
	switch {
	case !t.broker.HasSubscribers(broker.Change):
	case len(key) <= maxNamedKey:
		t.broker.Publish(&broker.Event{Kind: broker.Change, Stamp: by, Name: key})
	case t.broker.CountReceivers(broker.Change, key) > 0:
		t.Flushed()
	}
	if t.marked.Load() > 0 && len(key) <= MaxKey {
		s := &t.stripes[slot%stripes]
		s.Lock()
		t.invalidate(s, key, by)
		s.Unlock()
	}
}

// invalidate sends one event to each node that has read key, and forgets all readers except a NOLOOP writer.
func (t *Tracker) invalidate(s *stripe, key []byte, by broker.Stamp) {
	list := s.marks.m[string(key)]
	if list == nil {
		return
	}
	wrote := func(r *reader) bool {
		return r.origin != 0 && (r.origin == by.Origin || by.Origin == 0 && by.Number != 0 && r.node == t.self)
	}
	var kept []*reader
	for _, r := range list {
		if wrote(r) {
			kept = append(kept, r)
		}
	}
	for i, r := range list {
		sameNode := func(other *reader) bool { return other.node == r.node }
		switch {
		case slices.ContainsFunc(list[:i], sameNode):
		case slices.ContainsFunc(kept, sameNode):
			t.broker.Send(r.node, &broker.Event{Kind: broker.Tracked, Stamp: by, Name: key, Body: keptBody})
		default:
			t.broker.Send(r.node, &broker.Event{Kind: broker.Tracked, Name: key, Body: endedBody})
		}
	}
	if kept != nil {
		s.marks.put(string(key), kept)
		t.chargeMarks((len(kept) - len(list)) * readerBytes)
		return
	}
	s.marks.remove(string(key))
	t.marked.Add(-1)
	t.chargeMarks(-markCost(key, len(list)))
}

// Flushed invalidates the whole cache of every tracking client in the cluster.
func (t *Tracker) Flushed() {
	t.broker.Publish(&broker.Event{Kind: broker.Tracked, Stamp: broker.Stamp{Origin: t.flushID}, Body: allBody})
}

// idleRetention is how long a primary remembers tracked keys after the last client turns tracking off.
const idleRetention = 10 * time.Second

// DropIdleMarks forgets all tracked keys once no client in the cluster has used tracking for idleRetention. Otherwise
// they would use memory and slow down writes forever. now is monotonic time.
func (t *Tracker) DropIdleMarks(now time.Duration, m *ring.Map) {
	since := time.Duration(t.idleSince.Load())
	switch {
	case t.marked.Load() == 0 || t.broker.HasSubscribers(broker.Tracked):
		if since != 0 {
			t.idleSince.Store(0)
		}
	case since == 0:
		t.idleSince.Store(int64(now))
	case now-since >= idleRetention && t.idleSince.CompareAndSwap(int64(since), 0):
		t.dropMarks(m)
	}
}

// dropMarks forgets all tracked keys. A client may just have started tracking, so every node gets a full invalidation.
func (t *Tracker) dropMarks(m *ring.Map) {
	for i := range t.stripes {
		t.stripes[i].Lock()
	}
	for i := range t.stripes {
		t.stripes[i].marks, t.stripes[i].readers = nameMap[[]*reader]{}, nil
	}
	t.marked.Store(0)
	t.chargeMarks(-int(t.markedBytes.Load()))
	for i := range t.stripes {
		t.stripes[i].Unlock()
	}
	for i := range m.Nodes {
		t.broker.Send(m.Nodes[i].ID, &broker.Event{Kind: broker.Tracked, Body: allBody})
	}
}
