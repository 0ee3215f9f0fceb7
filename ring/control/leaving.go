package control

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// How a node leaves. It says so in its reports (Report.Leaving), and ends when no data would be lost with it:
//
//   - The leader begins a handoff of each of its slots to a copy in sync at a node that stays. Where there is none, it has one made first.
//   - A copy that the node has counts as well, where it is the last one: the slot's primary may have died, or be leaving too.
//   - Only the leader's word counts, since it alone knows the newest map, and only of nodes that it has heard of a moment ago (nodeFacts.lives), and since
//     the node began to leave: one that has just died, or started anew, may still seem to have copies.
//   - Where all other nodes leave as well, or are gone, nobody can take the data. The node asks them itself, as nobody may lead then.

const (
	// goneAfter in multiples of NodeTimeout is how long nobody may listen where a node should be until it counts as gone: it may just be starting.
	goneAfter = 3
	// goneLeast and goneMost bound it. A process starts neither sooner for a short NodeTimeout nor later for a long one, and the stop has a time-out of its own.
	goneLeast = 3 * time.Second
	goneMost  = 8 * time.Second
	// maxFarewells bounds the questions to other nodes that are under way at once.
	maxFarewells = 64
)

// Departure is how far a node that leaves has come.
type Departure struct {
	Safe  bool // nothing is lost if it ends now
	Alone bool // there is no other node that could take its data
	Left  int  // slots that would be lost, or without a primary for a while; -1 = nobody knows
	Taken bool // there are other nodes that can take these slots now
}

// leavingRequest asks the leader whether a node may end.
type leavingRequest struct {
	Node ring.NodeID   `json:"node"`
	For  time.Duration `json:"for"` // how long it has been leaving
}

type leavingReply struct {
	Left   int `json:"left"`   // see Departure
	Takers int `json:"takers"` // other nodes that stay, and could take data

	Votes bool `json:"votes,omitempty"` // the node that stays has not got its vote yet
}

// farewell tells another node that this one leaves, and asks whether that one does.
type farewell struct {
	Leaving bool `json:"leaving"`
}

// farewells knows that this node leaves, and which others have said that they leave, or have ended.
type farewells struct {
	leaving atomic.Bool
	mayEnd  atomic.Bool // the leader's last word on that

	mu   sync.Mutex                    // guards what follows
	told map[ring.NodeID]time.Duration // Mono when a node last said that it leaves
	gone map[ring.NodeID]time.Duration // Mono since when nobody has listened where it should be
}

// Depart makes this node leave, and says how far that is. since is the Mono time at which it began to leave. It has to be
// called again and again.
func (n *Plane) Depart(ctx context.Context, since time.Duration) Departure {
	if !n.farewells.leaving.Swap(true) {
		signal(n.lease.kick)
		n.spawn(func(ctx context.Context) { n.alone(ctx, since) }) // others that are about to leave need not wait for this one
	}
	asking, cancel := context.WithTimeout(ctx, n.cfg.NodeTimeout)
	defer cancel()
	r, err := CallLeader[leavingReply](asking, n, "leaving", leavingRequest{Node: n.Self(), For: Mono() - since})
	n.farewells.mayEnd.Store(err == nil && r.mayEnd())
	switch {
	case errors.Is(err, rpc.ErrUnknownCall):
		// A leader of an earlier version hands over what others have, and makes no copies.
		v := n.View().Nodes[n.Self()]
		return Departure{Safe: v.Leaving && v.ToHandOver == 0, Left: v.ToHandOver, Taken: true}
	case err == nil && r.Left == 0:
		return Departure{Safe: r.mayEnd(), Taken: true}
	case err != nil:
		n.log.Debug("asking whether this node may end", "err", err)
		r.Left = -1
	}
	return Departure{Alone: r.Takers == 0 && n.alone(ctx, since), Left: r.Left, Taken: r.Takers > 0}
}

// Stay makes a node that was leaving stay after all. Other nodes keep the slots that it has handed over.
func (n *Plane) Stay() {
	n.farewells.leaving.Store(false)
	n.farewells.mayEnd.Store(false)
	signal(n.lease.kick)
}

// alone tells all other nodes that this one leaves, and reports whether none of them stays.
func (n *Plane) alone(ctx context.Context, since time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.NodeTimeout)
	defer cancel()
	m := n.Map()
	answers, room := make(chan bool, len(m.Nodes)), make(chan struct{}, maxFarewells)
	asked := 0
	for i := range m.Nodes {
		id := m.Nodes[i].ID
		if id == n.Self() {
			continue
		}
		asked++
		room <- struct{}{}
		go func() {
			reply, err := Call[farewell](ctx, n, id, "farewell", farewell{Leaving: true})
			if err == nil && reply.Leaving {
				n.farewells.hears(id, Mono(), n.cfg.NodeTimeout) // if it has ended by the next question, both stop together
			}
			<-room
			answers <- err == nil && reply.Leaving || n.farewells.isGone(id, err, Mono(), since, n.cfg.NodeTimeout)
		}()
	}
	none := true
	for range asked {
		none = <-answers && none
	}
	return none
}

// isGone notes how a node has answered, and reports whether it has ended and need not be waited for. A node that ended
// before this one began to leave, at since, may be starting again, even if it said that it leaves: scripts that restart
// one node after the other do not always wait for the first.
func (f *farewells) isGone(id ring.NodeID, answer error, now, since, nodeTimeout time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	taken := errors.Is(answer, bus.ErrNode) || errors.Is(answer, bus.ErrSelf) // its address is another's by now
	if !taken && !errors.Is(answer, syscall.ECONNREFUSED) {
		delete(f.gone, id)
		return false
	}
	if f.gone == nil {
		f.gone = map[ring.NodeID]time.Duration{}
	}
	first, known := f.gone[id]
	if !known || first < since { // or that was found in an earlier stop, which was called off
		first = now
		f.gone[id] = now
	}
	told, left := f.told[id]
	return left && told >= since || now-first >= max(goneLeast, min(goneAfter*nodeTimeout, goneMost))
}

// hears notes that a node leaves, and reports whether that is news.
func (f *farewells) hears(id ring.NodeID, now, nodeTimeout time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.told == nil {
		f.told = map[ring.NodeID]time.Duration{}
	}
	last, known := f.told[id]
	f.told[id] = now
	return !known || now-last > nodeTimeout
}

// handleFarewell hears that a node leaves, and says whether this one does.
func (n *Plane) handleFarewell(_ context.Context, from bus.Peer, req farewell) (farewell, error) {
	if id := ring.NodeID(from.NodeID); req.Leaving && n.Map().IndexOf(id) != ring.None && n.farewells.hears(id, Mono(), n.cfg.NodeTimeout) {
		signal(n.lease.kick) // the leader waits to hear of all nodes that stay
	}
	return farewell{Leaving: n.farewells.leaving.Load()}, nil
}

// handleLeaving serves Departing on the leader.
func (n *Plane) handleLeaving(ctx context.Context, from bus.Peer, req leavingRequest) (leavingReply, error) {
	l := n.lead.Load()
	if l == nil {
		return leavingReply{}, n.notLeader()
	}
	if from.NodeID != string(req.Node) {
		return leavingReply{}, errors.New("control: a node asks whether another may end")
	}
	l.proposing.Lock()
	if err := ctx.Err(); err != nil { // nobody waits for the answer any more, and the node goes by a newer one
		l.proposing.Unlock()
		return leavingReply{}, err
	}
	l.clearFloor()
	s := l.survey()
	r := s.departure(req.Node, s.Now-max(0, req.For))
	l.letGo(&req, r.mayEnd()) // before anything is given to the node
	l.proposing.Unlock()
	// Another may lead by now, with a newer map. Raft alone would not say so while its log hangs.
	if err := l.followed(ctx, Mono()); err != nil {
		return leavingReply{}, n.notLeader()
	}
	return r, nil
}

// mayEnd reports whether nothing is lost if the node ends now.
func (r *leavingReply) mayEnd() bool { return r.Left == 0 && !r.Votes }

// letGo notes whether a node is told that it may end. A request that comes late changes nothing, because the node may act
// on the answer to a newer one.
func (l *leadership) letGo(req *leavingRequest, may bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.mu.nodes[req.Node]
	switch {
	case v == nil || req.For < v.LetGo:
	case may:
		v.LetGo = max(1, req.For)
	case v.LetGo > 0:
		v.LetGo = 0
		signal(l.events) // it is there, and can be given slots that nobody else has
	}
}

// departure says what would happen to the data of a node that has been leaving since then, if it ended now.
func (s *State) departure(id ring.NodeID, since time.Duration) (r leavingReply) {
	at, p := s.Map.IndexOf(id), s.newFacts()
	stays := make([]bool, len(p.nodes))
	for i := range p.nodes {
		f := &p.nodes[i]
		if ring.Index(i) != at && f.fit && !f.leaving {
			r.Takers++
			stays[i] = f.lives && s.Nodes[s.Map.Nodes[i].ID].LastAsked >= since
		}
	}
	if at == ring.None {
		return r
	}
	r.Votes = r.Takers > 0 && s.Voters[id] && s.isMissed(id, false)
	for i := range s.Map.Slots {
		if !p.nodes[at].leaving || lastAt(&s.Map.Slots[i], at, stays) {
			r.Left++
		}
	}
	return r
}

// lastAt reports whether a slot needs a node: because it is the primary, or is about to be, or because no node that stays
// has a complete copy.
func lastAt(slot *ring.Slot, at ring.Index, stays []bool) bool {
	switch {
	case slot.Primary == ring.None:
		return false
	case slot.Primary == at || slot.Next == at:
		return true
	case !slot.IsInSync(at) || stays[slot.Primary]:
		return false
	}
	for _, r := range slot.Copies() {
		if stays[r] && slot.IsInSync(r) {
			return false
		}
	}
	return true
}

// rescue has a copy made of a slot whose primary leaves, if no node that stays has one. It reports whether there is one
// now, or will be.
func (p *pass) rescue(i int, slot *ring.Slot, step *slotStep) bool {
	stays := func(r ring.Index) bool { return p.nodes[r].fit && !p.nodes[r].leaving }
	worst := ring.None // to make room: a copy that is not in sync rather than one that is
	for _, r := range slot.Copies() {
		switch {
		case step.drop.has(r):
		case stays(r):
			return true
		case worst == ring.None || !slot.IsInSync(r):
			worst = r
		}
	}
	to := p.lightest(i, func(r ring.Index) bool { return r != slot.Primary && stays(r) })
	if to == ring.None {
		return false
	}
	if int(slot.ReplicaCount)-step.drop.len() >= ring.MaxReplicas {
		step.leave(worst)
	}
	step.add.add(to)
	p.counts[to].Primaries++ // it will be, and the next slots go by that
	return true
}
