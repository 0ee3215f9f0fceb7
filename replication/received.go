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

// Received is what a node knows about the streams that come to it: for each sender the last stream, how much of it has
// been applied, and the state of its slots. So a stream goes on where its connection broke. All Receivers of a node share
// one. The zero value is ready.
//
// Locks: that of Received, that of one incoming stream, a slot's lock, in this order.
type Received struct {
	mu struct {
		sync.Mutex
		m    *ring.Map
		from map[ring.NodeID]*incoming
	}
	list atomic.Pointer[[]*incoming] // by number, from 1 on; grows under the lock
}

// incoming is what comes from one sender, over all its connections.
type incoming struct {
	peer   ring.NodeID
	number uint32 // names it in Positions; not 0

	confirmed atomic.Int64 // see Received.Confirmed
	read      atomic.Bool  // copies have been read, or should have been: see Receiver.Asks
	left      left

	mu struct {
		sync.Mutex
		m           *ring.Map // nil until there is one
		self, at    ring.Index
		generation  uint64 // of the connection that may apply: see join
		incarnation uint64 // the sender's
		conn        uint64 // the sender counts its connections
		stream      uint64 // 0 = none
		offset      uint64 // of the next byte
		slots       pages[followed]
		txn         *txn.Txn // that the stream has named last
		wide        wideTxns
		parcels     map[uint64]*arriving
		open        bool          // the connection that may apply stands
		heard       time.Duration // when something came last
	}
}

// followed is how one slot stands in the stream.
type followed struct {
	state followState
	term  uint64 // the term in which it was attached
}

type followState uint8

const (
	notFollowed followState = iota
	followLive              // the copy equals the primary's as of this place in the stream
	followSync              // the copy is being filled; effects are applied to what there is
	followNot               // attached, and lost or never had: effects are dropped
)

// SetMap makes all incoming streams go by a map. It must be called before any loop of the node serves by that map. When it
// returns, no effect will be applied any more from nodes that are not primary by that map. It waits for effects that are
// being applied.
func (r *Received) SetMap(m *ring.Map, self ring.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.m != nil && m.Epoch <= r.mu.m.Epoch {
		return
	}
	r.mu.m = m
	for _, in := range r.mu.from {
		in.mu.Lock()
		in.adopt(m, self)
		in.mu.Unlock()
	}
}

// adopt makes the stream go by m. If the sender is not a member any more, its connection is closed and its state
// forgotten.
func (in *incoming) adopt(m *ring.Map, self ring.NodeID) {
	in.mu.m, in.mu.self, in.mu.at = m, m.IndexOf(self), m.IndexOf(in.peer)
	if in.mu.at == ring.None {
		in.mu.generation++
		in.forget()
	}
	in.leaveParcels()
}

// forget makes the next connection begin a new stream.
func (in *incoming) forget() {
	in.mu.stream, in.mu.offset = 0, 0
	in.mu.slots.drop()
	in.mu.txn = nil
	for id := range in.mu.parcels {
		in.endParcel(id)
	}
}

// join lets a connection apply what comes from peer, instead of an earlier connection. conn is the sender's count of its
// connections, because their hellos may be read in another order. If in is nil without an error, an effect is being
// applied, or a map waits for that. That may take seconds, and the caller has other connections to serve.
func (r *Received) join(self, peer ring.NodeID, incarnation, conn uint64) (in *incoming, generation uint64, err error) {
	if !r.mu.TryLock() {
		return nil, 0, nil
	}
	defer r.mu.Unlock()
	in = r.mu.from[peer]
	if in == nil {
		if r.mu.from == nil {
			r.mu.from = make(map[ring.NodeID]*incoming)
		}
		var list []*incoming
		if now := r.list.Load(); now != nil {
			list = slices.Clone(*now)
		}
		in = &incoming{peer: peer, number: uint32(len(list)) + 1}
		list = append(list, in)
		r.list.Store(&list)
		r.mu.from[peer] = in
	}
	if !in.mu.TryLock() {
		return nil, 0, nil
	}
	defer in.mu.Unlock()
	switch {
	case incarnation < in.mu.incarnation:
		return nil, 0, fmt.Errorf("%w: it is of start %d of the peer, which has started %d times", ErrReplaced, incarnation, in.mu.incarnation)
	case incarnation > in.mu.incarnation:
		in.forget()
		in.mu.incarnation = incarnation
	case conn <= in.mu.conn:
		return nil, 0, ErrReplaced
	}
	in.mu.conn, in.mu.open = conn, true
	in.mu.generation++
	if r.mu.m != nil {
		in.adopt(r.mu.m, self)
	}
	return in, in.mu.generation, nil
}

// Confirmed returns the sender of the stream with that number, and a time on this node's clock: everything that the sender
// had sent by then has arrived. The sender has proved it by naming an acknowledgement that this node sent at that time. So
// a node that was stopped, and now reads what was sent long ago, does not take it for new. 0 = never. It takes no lock. Whoever asks is about
// to read a copy, so the sender is asked to go on proving it.
func (r *Received) Confirmed(number uint32) (sender ring.NodeID, at time.Duration) {
	list := r.list.Load()
	if number == 0 || list == nil || int(number) > len(*list) {
		return "", 0
	}
	in := (*list)[number-1]
	if !in.read.Load() {
		in.read.Store(true)
	}
	return in.peer, time.Duration(in.confirmed.Load())
}

// SourceState is how the stream of one sender is doing.
type SourceState struct {
	Sender  ring.NodeID
	Open    bool          // its connection stands
	Heard   time.Duration // when something came last; 0 = never
	Offset  uint64        // up to which the stream has been applied
	Slots   int           // that are attached
	Live    int           // of them: equal to the sender's, as of Offset
	Syncing int           // of them: being filled
}

// States is for status and statistics. It waits for effects that are being applied.
func (r *Received) States() []SourceState {
	list := r.list.Load()
	if list == nil {
		return nil
	}
	out := make([]SourceState, len(*list))
	for i, in := range *list {
		in.mu.Lock()
		st := SourceState{Sender: in.peer, Open: in.mu.open, Heard: in.mu.heard, Offset: in.mu.offset}
		for _, f := range in.mu.slots.all() {
			switch f.state {
			case notFollowed:
				continue
			case followLive:
				st.Live++
			case followSync:
				st.Syncing++
			case followNot:
			}
			st.Slots++
		}
		in.mu.Unlock()
		out[i] = st
	}
	return out
}

// epoch is that of the map that the stream goes by.
func (in *incoming) epoch() uint64 {
	if in.mu.m == nil {
		return 0
	}
	return in.mu.m.Epoch
}

// leads reports whether the sender is the slot's primary in that term and this node a replica, by this node's map. A
// process of the sender that the map does not speak of has nothing of the slot, even if an old map with which it started
// says otherwise.
func (in *incoming) leads(slot uint16, term uint64) bool {
	if in.mu.m == nil || in.mu.at == ring.None || in.mu.self == ring.None {
		return false
	}
	s := &in.mu.m.Slots[slot]
	return in.mu.m.Nodes[in.mu.at].Incarnation == in.mu.incarnation && s.Primary == in.mu.at && s.Epoch == term && s.ReplicaAt(in.mu.self) >= 0
}
