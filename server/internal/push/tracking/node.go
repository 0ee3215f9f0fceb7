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
)

// Tracker is what the loops of a node have in common. It has the marks of the keys that the node owns. Any goroutine may use it, also under the lock of a slot.
type Tracker struct {
	self  ring.NodeID
	news  *broker.Broker
	limit func() int // tracking-table-max-keys
	loops int
	sign  uint64 // tells its flushes from those of other nodes

	marked      atomic.Int64 // keys
	markedBytes atomic.Int64 // of their names
	unwanted    atomic.Int64 // since when no client of any node tracks, as a time.Duration; 0 = some do
	stripes     [stripes]stripe

	clients, keys, items, prefixes atomic.Int64 // of all loops
}

// stripes is as many as the keyspace has shards. So whoever has the lock of a slot finds that of its stripe free.
const stripes = 64

// stripe has the marks of some slots.
type stripe struct {
	sync.Mutex
	marks   map[string][]*reader
	readers map[string]*reader // by the way in which marks name them, so that keys share them
}

// reader is a node that has read a key.
type reader struct {
	node ring.NodeID
	// origin is not 0 for clients with NOLOOP. Their writes have it in their ids, and do not end the mark.
	origin uint64
}

// Bounds of a table of keys. They hold for the marks of a node, and for what each of its loops knows.
const (
	// MaxKey is the length in bytes beyond which a key is not tracked. A client is told to forget it right behind each reply.
	MaxKey = 64 << 10
	// maxNameBytes bounds the names of all keys together, unless tracking-table-max-keys is 0.
	maxNameBytes = 256 << 20
	// maxReaders bounds the readers of one key, and those that a stripe shares.
	maxReaders = 4096
)

// The first byte in the body of an item of the kind news.Tracked says what has happened.
const (
	tagEnded      = 'e' // the key has changed, and the node has no mark on it any more
	tagKept       = 'k' // the key has changed, and the mark stays
	tagAll        = 'a' // any key may have changed
	tagRedirected = 'r' // the name is the id of a client, and the rest of the body is what it is told
)

var endedBody, keptBody, allBody = []byte{tagEnded}, []byte{tagKept}, []byte{tagAll}

// New makes a node's part in tracking. limit says how many keys it may remember; 0 means any number.
func New(self ring.NodeID, n *broker.Broker, limit func() int) *Tracker {
	return &Tracker{self: self, news: n, limit: limit, sign: rand.Uint64() | 1}
}

// Counts is what INFO shows of the clients of one node.
type Counts struct{ Clients, Keys, Items, Prefixes int64 }

// Counts says how much the clients of this node track.
func (n *Tracker) Counts() Counts {
	return Counts{n.clients.Load(), n.keys.Load(), n.items.Load(), n.prefixes.Load()}
}

// Marked is how many keys of this node have a mark.
func (n *Tracker) Marked() int64 { return n.marked.Load() }

// A mark names its reader by the origin, and then the id of the node.
const originBytes, maxNodeID = 8, 64

func readerName(node ring.NodeID, origin uint64) []byte {
	return append(binary.LittleEndian.AppendUint64(nil, origin), node...)
}

// Mark has the next change of a key told to a node, which by names. It reports false if the mark is malformed. The caller holds the lock of the key's slot.
func (n *Tracker) Mark(slot uint16, key, by []byte) bool {
	if len(by) <= originBytes || len(by) > originBytes+maxNodeID || len(key) > MaxKey {
		return false
	}
	s := &n.stripes[slot%stripes]
	s.Lock()
	defer s.Unlock()
	r, list := s.reader(by), s.marks[string(key)]
	switch {
	case slices.ContainsFunc(list, func(have *reader) bool { return *have == *r }):
		return true
	case len(list) >= maxReaders:
		n.end(s, key, broker.Stamp{})
		list = nil
	}
	if list == nil {
		n.makeRoom(s)
		n.marked.Add(1)
		n.markedBytes.Add(int64(len(key)))
	}
	if s.marks == nil {
		s.marks = map[string][]*reader{}
	}
	s.marks[string(key)] = append(list, r)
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

// makeRoom ends marks of a stripe if the node has too many. It ends two for each new one, so the table shrinks after its limit was lowered.
func (n *Tracker) makeRoom(s *stripe) {
	limit, left := int64(n.limit()), 2
	if !n.isFull(limit) {
		return
	}
	for key := range s.marks {
		n.end(s, []byte(key), broker.Stamp{})
		if left--; left == 0 || !n.isFull(limit) {
			return
		}
	}
}

func (n *Tracker) isFull(limit int64) bool {
	return limit > 0 && (n.marked.Load() >= limit || n.markedBytes.Load() >= maxNameBytes)
}

// Listens reports whether a change of a key may be news to somebody. It costs two atomic loads. The node may be nil.
func (n *Tracker) Listens() bool {
	return n != nil && (n.marked.Load() > 0 || n.news.Wanted(broker.Change))
}

// Changed tells of a change of a key. by is the id of a write that has come from another node. For a client of this node, its origin is 0 and its number is the client's id.
// It is zero if the writer is not known. The caller holds the lock of the key's slot.
func (n *Tracker) Changed(slot uint16, key []byte, by broker.Stamp) {
	switch {
	case !n.news.Wanted(broker.Change):
	case len(key) <= maxTold:
		n.news.Publish(&broker.Item{Kind: broker.Change, Stamp: by, Name: key})
	case n.news.Audience(broker.Change, key) > 0:
		n.Flushed()
	}
	if n.marked.Load() > 0 && len(key) <= MaxKey {
		s := &n.stripes[slot%stripes]
		s.Lock()
		n.end(s, key, by)
		s.Unlock()
	}
}

// end tells each node once that has read a key. It ends all marks but those of the writer.
func (n *Tracker) end(s *stripe, key []byte, by broker.Stamp) {
	list := s.marks[string(key)]
	if list == nil {
		return
	}
	wrote := func(r *reader) bool {
		return r.origin != 0 && (r.origin == by.Origin || by.Origin == 0 && by.Number != 0 && r.node == n.self)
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
			n.news.Send(r.node, &broker.Item{Kind: broker.Tracked, Stamp: by, Name: key, Body: keptBody})
		default:
			n.news.Send(r.node, &broker.Item{Kind: broker.Tracked, Name: key, Body: endedBody})
		}
	}
	if kept != nil {
		s.marks[string(key)] = kept
		return
	}
	delete(s.marks, string(key))
	n.marked.Add(-1)
	n.markedBytes.Add(-int64(len(key)))
}

// Flushed tells all clients that any key of this node may have changed.
func (n *Tracker) Flushed() {
	n.news.Publish(&broker.Item{Kind: broker.Tracked, Stamp: broker.Stamp{Origin: n.sign}, Body: allBody})
}

// keptUnwanted is how long marks are kept when no client tracks any more.
const keptUnwanted = 10 * time.Second

// Tidy drops all marks if no client of any node has tracked for a while. Otherwise they would take memory and slow writes for good. now is monotonic.
func (n *Tracker) Tidy(now time.Duration, m *ring.Map) {
	since := time.Duration(n.unwanted.Load())
	switch {
	case n.marked.Load() == 0 || n.news.Wanted(broker.Tracked):
		if since != 0 {
			n.unwanted.Store(0)
		}
	case since == 0:
		n.unwanted.Store(int64(now))
	case now-since >= keptUnwanted && n.unwanted.CompareAndSwap(int64(since), 0):
		n.dropMarks(m)
	}
}

// dropMarks ends all marks at once. A node may have begun to track a moment ago, so all nodes of the map are told.
func (n *Tracker) dropMarks(m *ring.Map) {
	for i := range n.stripes {
		n.stripes[i].Lock()
	}
	for i := range n.stripes {
		n.stripes[i].marks, n.stripes[i].readers = nil, nil
	}
	n.marked.Store(0)
	n.markedBytes.Store(0)
	for i := range n.stripes {
		n.stripes[i].Unlock()
	}
	for i := range m.Nodes {
		n.news.Send(m.Nodes[i].ID, &broker.Item{Kind: broker.Tracked, Body: allBody})
	}
}
