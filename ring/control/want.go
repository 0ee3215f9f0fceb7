package control

import (
	"log/slog"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// wanted remembers where empty slots and copies should go. To ask the ring takes 30 ms with three nodes and over half a
// second with a hundred. The controller runs often, and a failover must not wait. The answer also depends on which slots
// are empty at that moment, so asking again and again would move slots to and fro as keys come and go. So the ring is
// asked on another goroutine, and only in two cases: something about the nodes has changed, or slots lack copies and the
// last answer has no place for them. The answer holds until the next one, while slots and copies go where it says.
type wanted struct {
	nodes    []wantedNode // what the last question was about
	moves    uint64       // the last rebalance by then
	replicas int
	epoch    uint64 // of its map

	to     *ring.Map // the last answer, or nil
	after  uint64    // the last rebalance when it was asked for
	busy   bool      // a question is being answered
	again  bool      // it has to be asked although nothing about the nodes has changed
	mixed  bool      // something about the nodes has changed while the rebalance ran
	void   bool      // what it says about primaries is outdated, because they have been spread since
	newer  bool      // the question that is being answered was asked after that
	stir   bool      // nodes have come or gone since primaries were last even, or a rebalance has moved them
	starts uint64    // the incarnations of all nodes, added up
	reply  chan *ring.Map

	// The answer in terms of a map with these nodes, which change seldom.
	ids     []ring.NodeID
	primary []ring.Index
	copies  []copySet
	free    *ring.SlotSet // that it may move
	asked   *ring.SlotSet // that the next one may
}

type wantedNode struct {
	member  ring.Member
	drains  bool
	present bool // it may have slots; what it has it reports
	waits   bool // it is on probation
}

func newWanted() wanted { return wanted{reply: make(chan *ring.Map, 1)} }

// question is what the ring should be asked now.
type question struct {
	cur   *ring.Map
	goal  ring.Goal
	stays bool // the answer is known: all is where it should be
}

// ask returns the question for the ring, if it should be asked now. The caller has to answer it.
func (w *wanted) ask(s *State, d *Decision) (question, bool) {
	if d.spreads {
		w.void, w.newer, w.again = true, false, true
	}
	w.notice(s.Map, d)
	if w.busy || d.unsettled || len(d.Changes) > 0 { // it is asked later, with the map that has these changes: otherwise slots would go back to where they were
		return question{}, false
	}
	now := make([]wantedNode, len(s.Map.Nodes))
	p := s.newFacts()
	for i := range now {
		n := &s.Map.Nodes[i]
		now[i] = wantedNode{ring.Member{ID: n.ID, Weight: n.Weight, Zone: n.Zone}, n.Draining, p.nodes[i].present && !p.nodes[i].leaving, p.nodes[i].probation}
	}
	moves, running := lastMoves(s.Map), s.Map.Rebalance.Running()
	if running {
		moves = w.moves // it is asked when that has ended
	}
	same := slices.Equal(now, w.nodes) && s.Replicas == w.replicas
	news := w.again || !same || moves != w.moves || d.lacking && s.Map.Epoch != w.epoch
	if !news || !p.allReported() {
		return question{}, false
	}
	stays := !running && !w.mixed && (w.nodes == nil || same && moves != w.moves) && p.rests(now)
	w.mixed = running && (w.mixed || w.nodes != nil && !same)
	if r := s.Map.Rebalance; r != nil && moves != w.moves {
		w.stir = startedAfter(s.Map, r.Began) // what a rebalance has done stays, unless a node has started since on which it could not count
	}
	w.stir = w.stir || w.nodes != nil && !slices.Equal(now, w.nodes)
	w.nodes, w.replicas, w.moves, w.epoch, w.busy, w.newer, w.again = now, s.Replicas, moves, s.Map.Epoch, true, true, false
	w.asked = new(ring.SlotSet)
	if !running { // else primaries are on their way elsewhere: where they are now, they lack copies
		places := 0
		for i := range now {
			if now[i].present && !now[i].drains {
				places++
			}
		}
		if w.asked = p.empty(); p.awaits() {
			w.asked = ring.Movable(s.Map, w.asked, max(1, places), s.Replicas) // slots with keys stay for now, and so do those beside them
		}
	}
	goal := ring.Goal{Free: w.asked, Pinned: true, Replicas: s.Replicas}
	if slices.ContainsFunc(now, func(n wantedNode) bool { return !n.present }) {
		goal.Exclude = func(i ring.Index) bool { return !now[i].present }
	}
	return question{s.Map, goal, stays}, true
}

// awaits reports whether a node that has slots or copies is about to go, or is away and may be back soon.
func (p *pass) awaits() bool {
	for i := range p.nodes {
		if f := &p.nodes[i]; !f.absent && (!f.present || f.leaving) && p.counts[i] != (ring.Count{}) {
			return true
		}
	}
	return false
}

// rests reports whether everything is where a rebalance has left it, and nothing has happened since then. The rebalance
// has placed the empty slots as well, by what all slots carry. The ring does not know that here. It would move some empty
// slots once more, and the next rebalance would then move slots with keys to make up for it.
func (p *pass) rests(nodes []wantedNode) bool {
	r := p.Map.Rebalance
	if r == nil || r.State != ring.RebalanceDone || r.SlotsDone != r.Slots || startedAfter(p.Map, r.Began) || p.uneven() {
		return false
	}
	places, stays := 0, make([]bool, len(nodes))
	for i := range nodes {
		if stays[i] = nodes[i].present && !nodes[i].drains; stays[i] {
			places++
		}
	}
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None || !stays[slot.Primary] || slot.Next != ring.None || int(slot.ReplicaCount) != min(p.Replicas, places-1) ||
			slices.ContainsFunc(slot.Copies(), func(r ring.Index) bool { return !stays[r] }) {
			return false
		}
	}
	return true
}

// notice notes whether nodes have started since primaries were last spread evenly. A new leader goes by the times at which
// they started.
func (w *wanted) notice(m *ring.Map, d *Decision) {
	starts := uint64(0)
	for i := range m.Nodes {
		starts += m.Nodes[i].Incarnation
	}
	w.stir = w.stir && !d.spread || starts != w.starts && (w.starts != 0 || m.Rebalance == nil || startedAfter(m, m.Rebalance.Ended))
	w.starts = starts
}

// startedAfter reports whether a node has started after that time, in unix ms. Incarnations begin with the time of the
// start.
func startedAfter(m *ring.Map, ms int64) bool {
	return slices.ContainsFunc(m.Nodes, func(n ring.Node) bool { return int64(n.Incarnation>>randomBits) > ms })
}

// answer asks the ring, unless all stays.
func (w *wanted) answer(q question, log *slog.Logger) {
	if q.stays {
		w.reply <- q.cur
		return
	}
	to, err := ring.Target(q.cur, q.goal)
	if err != nil {
		log.Warn("no place for the slots", "err", err)
	}
	w.reply <- to
}

// fill writes into s what the ring wants, as places in its map.
func (w *wanted) fill(s *State) {
	select {
	case w.to = <-w.reply:
		w.busy, w.ids, w.after, w.free = false, nil, w.moves, w.asked
		w.void = w.void && !w.newer
	default:
	}
	s.Spread = w.stir && !w.busy && !w.void && lastMoves(s.Map) == w.moves
	s.Want, s.WantCopies, s.Free, s.WantIsNew = nil, nil, w.free, !w.busy && w.epoch == s.Map.Epoch
	if w.to == nil {
		return
	}
	if !slices.EqualFunc(w.ids, s.Map.Nodes, func(id ring.NodeID, n ring.Node) bool { return id == n.ID }) {
		w.translate(s.Map)
	}
	s.Want, s.WantCopies = w.primary, w.copies
	if lastMoves(s.Map) != w.after || w.void {
		s.Want = nil // what a rebalance has moved stays there, even while it is empty; missing copies are made all the same
	}
}

// lastMoves is the id of the last rebalance, or 0.
func lastMoves(m *ring.Map) uint64 {
	if m.Rebalance == nil {
		return 0
	}
	return m.Rebalance.ID
}

// translate writes the answer with the places of m. Nodes that are not in m any more have no place.
func (w *wanted) translate(m *ring.Map) {
	w.ids = make([]ring.NodeID, len(m.Nodes))
	for i := range m.Nodes {
		w.ids[i] = m.Nodes[i].ID
	}
	place := make([]ring.Index, len(w.to.Nodes))
	for i := range w.to.Nodes {
		place[i] = m.IndexOf(w.to.Nodes[i].ID)
	}
	// New ones: states that were made with the old ones may still be looked at.
	w.primary, w.copies = make([]ring.Index, ring.Slots), make([]copySet, ring.Slots)
	for i := range w.to.Slots {
		slot := &w.to.Slots[i]
		w.primary[i], w.copies[i] = ring.None, noCopies
		if slot.Primary != ring.None {
			w.primary[i] = place[slot.Primary]
		}
		for _, r := range slot.Copies() {
			w.copies[i].add(place[r])
		}
	}
}

// allReported reports whether every node that is up has sent a report since it got its last slots, and no node is in
// between: suspect, or started again and not yet in the map as such. Otherwise some empty slots would be taken for full,
// and would stay where they are until something else changes.
func (p *pass) allReported() bool {
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None {
			continue
		}
		owner := &p.nodes[slot.Primary]
		if owner.present && !owner.fit || owner.state.Serving() && (owner.report == nil || owner.report.Epoch < slot.Epoch) {
			return false
		}
	}
	return true
}

// empty is the slots that their primaries report empty.
func (p *pass) empty() *ring.SlotSet {
	var free ring.SlotSet
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None {
			continue
		}
		owner := &p.nodes[slot.Primary]
		if owner.fit && owner.report.Epoch >= slot.Epoch && !owner.report.NonEmpty.Has(uint16(i)) {
			free.Add(uint16(i))
		}
	}
	return &free
}
