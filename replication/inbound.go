package replication

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// Inbound holds the state of a node's incoming streams across connections, so that they can resume. All Receivers of a
// node share one. The zero value is ready to use. The lock order is Inbound, incoming, slot latch.
type Inbound struct {
	mu struct {
		sync.Mutex
		m    *ring.Map
		from map[ring.NodeID]*incoming
	}
	list atomic.Pointer[[]*incoming] // indexed by stream number - 1; replaced under mu
}

// incoming is the state of one sender's stream.
type incoming struct {
	peer   ring.NodeID
	number uint32 // identifies the stream in Positions; never 0

	confirmed  atomic.Int64 // local time before which everything that the primary sent has arrived
	read       atomic.Bool  // a replica read was attempted; see Receiver.RequestPings
	unfollowed unfollowedSet

	mu struct {
		sync.Mutex
		m           *ring.Map // nil before the first map
		self, at    ring.Index
		generation  uint64 // identifies the only connection that may apply; see join
		incarnation uint64 // the sender's incarnation
		conn        uint64 // the sender's connection number
		stream      uint64 // stream ID, or 0
		offset      uint64 // offset of the next byte
		slots       pages[replicaSlot]
		txn         *txn.Txn // from the last Txn frame; later Prepare frames refer to it
		wide        wideTxns
		preSent     map[uint64]*incomingValue
		open        bool          // the current connection is open
		lastContact time.Duration // when data last arrived
	}
}

// replicaSlot is the state of one slot in an incoming stream.
type replicaSlot struct {
	state followState
	term  uint64 // the sender's term for the slot
}

type followState uint8

const (
	notFollowed    followState = iota
	followLive                 // the slot matches the primary's as of the current offset
	followSync                 // full sync in progress; effects apply to the keys present
	followDiverged             // effects are dropped until a full sync begins
)

// SetMap switches all incoming streams to m, waiting for effects in progress. Afterwards, only m's primaries can apply
// effects. It must be called before any event loop uses m.
func (ib *Inbound) SetMap(m *ring.Map, self ring.NodeID) {
	ib.mu.Lock()
	defer ib.mu.Unlock()
	if ib.mu.m != nil && m.Epoch <= ib.mu.m.Epoch {
		return
	}
	ib.mu.m = m
	for _, in := range ib.mu.from {
		in.mu.Lock()
		in.adopt(m, self)
		in.mu.Unlock()
	}
}

// adopt switches the stream to m. If the sender has left the cluster, it invalidates the connection and the stream.
func (in *incoming) adopt(m *ring.Map, self ring.NodeID) {
	wasMember := in.mu.m != nil && in.mu.at != ring.None // otherwise m may just predate the sender
	in.mu.m, in.mu.self, in.mu.at = m, m.IndexOf(self), m.IndexOf(in.peer)
	if wasMember && in.mu.at == ring.None {
		in.mu.generation++
		in.forget()
	}
	in.dropOrphanedPreSent()
}

// forget makes the next connection begin a new stream.
func (in *incoming) forget() {
	in.mu.stream, in.mu.offset = 0, 0
	in.mu.slots.drop()
	in.mu.txn = nil
	for id := range in.mu.preSent {
		in.discardPreSent(id)
	}
}

// join makes a connection the only one that may apply peer's stream. conn orders the connections, whose hellos may be
// read out of order. If a mutex is busy, which may last seconds, join returns nil without an error instead of blocking.
func (ib *Inbound) join(self, peer ring.NodeID, incarnation, conn uint64) (in *incoming, generation uint64, err error) {
	if !ib.mu.TryLock() {
		return nil, 0, nil
	}
	defer ib.mu.Unlock()
	in = ib.mu.from[peer]
	if in == nil {
		if ib.mu.from == nil {
			ib.mu.from = make(map[ring.NodeID]*incoming)
		}
		var list []*incoming
		if now := ib.list.Load(); now != nil {
			list = slices.Clone(*now)
		}
		in = &incoming{peer: peer, number: uint32(len(list)) + 1}
		list = append(list, in)
		ib.list.Store(&list)
		ib.mu.from[peer] = in
	}
	if !in.mu.TryLock() {
		return nil, 0, nil
	}
	defer in.mu.Unlock()
	switch {
	case incarnation < in.mu.incarnation:
		return nil, 0, fmt.Errorf("%w: peer incarnation %d, expected %d", ErrReplaced, incarnation, in.mu.incarnation)
	case incarnation > in.mu.incarnation:
		in.forget()
		in.mu.incarnation = incarnation
	case conn <= in.mu.conn:
		return nil, 0, ErrReplaced
	}
	in.mu.conn, in.mu.open = conn, true
	in.mu.generation++
	if ib.mu.m != nil {
		in.adopt(ib.mu.m, self)
	}
	return in, in.mu.generation, nil
}

// Confirmed returns a stream's sender, and a local time such that everything sent before it has arrived, or 0. This is
// the send time of an acknowledgement that the sender has echoed, so a paused replica cannot mistake old data for
// fresh. The call counts as a replica read, which keeps the pings coming. It takes no lock.
func (ib *Inbound) Confirmed(number uint32) (sender ring.NodeID, at time.Duration) {
	list := ib.list.Load()
	if number == 0 || list == nil || int(number) > len(*list) {
		return "", 0
	}
	in := (*list)[number-1]
	if !in.read.Load() {
		in.read.Store(true)
	}
	return in.peer, time.Duration(in.confirmed.Load())
}

// InboundState is the status of one incoming stream.
type InboundState struct {
	Sender      ring.NodeID
	Open        bool          // connected
	LastContact time.Duration // when data last arrived; 0 if never
	Offset      uint64        // applied offset
	Slots       int           // attached slots
	Live        int           // slots whose data matches the primary's as of Offset
	Syncing     int           // slots in a full sync
}

// States returns the status of all incoming streams. It waits for effects that are being applied.
func (ib *Inbound) States() []InboundState {
	list := ib.list.Load()
	if list == nil {
		return nil
	}
	out := make([]InboundState, len(*list))
	for i, in := range *list {
		in.mu.Lock()
		st := InboundState{Sender: in.peer, Open: in.mu.open, LastContact: in.mu.lastContact, Offset: in.mu.offset}
		for _, f := range in.mu.slots.all() {
			switch f.state {
			case notFollowed:
				continue
			case followLive:
				st.Live++
			case followSync:
				st.Syncing++
			case followDiverged:
			}
			st.Slots++
		}
		in.mu.Unlock()
		out[i] = st
	}
	return out
}

func (in *incoming) epoch() uint64 {
	if in.mu.m == nil {
		return 0
	}
	return in.mu.m.Epoch
}

// accepts reports whether, by the local map, the sender is the slot's primary in term and this node is a replica. The
// incarnation must match too, because a restarted sender has lost its data, whatever its old map says.
func (in *incoming) accepts(slot uint16, term uint64) bool {
	if in.mu.m == nil || in.mu.at == ring.None || in.mu.self == ring.None {
		return false
	}
	s := &in.mu.m.Slots[slot]
	return in.mu.m.Nodes[in.mu.at].Incarnation == in.mu.incarnation && s.Primary == in.mu.at && s.Epoch == term && s.ReplicaAt(in.mu.self) >= 0
}
