package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// replicaSet is a comparable set of node indexes, padded with ring.None.
type replicaSet [ring.MaxReplicas]ring.Index

var noReplicas = func() (c replicaSet) {
	for k := range c {
		c[k] = ring.None
	}
	return c
}()

// add inserts a node. The set has capacity for all replicas of a slot.
func (rs *replicaSet) add(i ring.Index) {
	if k := slices.Index(rs[:], ring.None); k >= 0 && !rs.has(i) {
		rs[k] = i
	}
}

func (rs *replicaSet) has(i ring.Index) bool { return slices.Contains(rs[:], i) }

func (rs *replicaSet) without(i ring.Index) replicaSet {
	rest := noReplicas
	for _, k := range rs {
		if k != ring.None && k != i {
			rest.add(k)
		}
	}
	return rest
}

func (rs *replicaSet) len() int {
	n := slices.Index(rs[:], ring.None)
	if n < 0 {
		return len(rs)
	}
	return n
}

// slotStep is the change for one slot. Slots with equal steps share one ring.SetSlots.
type slotStep struct {
	from                                 ring.Index
	term                                 uint64
	primary, next                        ring.Index
	force, clearNext                     bool
	drop, add, markOutOfSync, markInSync replicaSet
}

func newStep(s *ring.Slot) slotStep {
	return slotStep{
		from: s.Primary, term: s.Epoch, primary: ring.None, next: ring.None,
		drop: noReplicas, add: noReplicas, markOutOfSync: noReplicas, markInSync: noReplicas,
	}
}

// dropReplica drops r, even if this step was about to mark it in sync.
func (s *slotStep) dropReplica(r ring.Index) {
	s.drop.add(r)
	s.markInSync = s.markInSync.without(r)
}

// holds reports whether r has a role in the slot, or gets one in this step.
func (s *slotStep) holds(slot *ring.Slot, r ring.Index) bool {
	return r == slot.Primary || slot.ReplicaAt(r) >= 0 || s.add.has(r)
}

// nodeFacts is what a pass knows about one node.
type nodeFacts struct {
	state     NodeState
	report    *Report       // the latest report; noReport before the first
	lastSeen  time.Duration // Mono time of the last lease request, or of the term's start
	restarted bool          // runs a newer incarnation than the map has, so its memory is lost
	present   bool          // not down, and has reported in this term
	healthy   bool          // serving, with the incarnation in the map
	fresh     bool          // healthy, and has not missed a lease renewal
	leaving   bool          // shutting down
	mayExit   bool          // allowed to exit, so it may disappear at any moment
	degraded  bool          // has bad links; see degraded.go
	draining  bool          // degraded, or drained by an operator
	vacating  bool          // leaving or draining, so its slots should be handed off
	failing   bool          // restarted, or down with all leases expired, so its slots must fail over
	demoted   bool          // after Plane.Failover, only a rebalance gives it primary slots
	warming   bool          // still loading other nodes' subscriptions, so it gets no handoffs
	probation bool          // has failed repeatedly; implies demoted
	absent    bool          // silent or with a failed journal for briefSilence, so no plan counts on it
	awaited   bool          // absent, but its replicas are not rebuilt elsewhere yet; see absence.go

	restoring     bool          // restarted, and loads or offers a journal
	firstSeen     time.Duration // Liveness.FirstRequest
	offer         *offerReader  // the slots of a restoring node that has loaded them and is alive, or nil
	offerTrusted  bool          // the offer is neither damaged nor outdated
	journalFailed bool          // has its memory, but its disk is full or has failed

	silenceJudged, disposable bool // the cached result of pass.disposable

	// Report.Synced and Report.Behind by replica index, or nil. synced omits replicas with the wrong incarnation.
	synced, behind []SlotSet
}

// lostData reports whether the node has restarted without a journal.
func (f *nodeFacts) lostData() bool { return f.restarted && !f.restoring }

func slotsFor(sets []SlotSet, r ring.Index) SlotSet {
	if sets == nil {
		return nil
	}
	return sets[r]
}

// readSyncState fills f.synced and f.behind from the report.
func (f *nodeFacts) readSyncState(m *ring.Map) {
	read := func(said map[ring.NodeID]SlotSet, counts func(*ring.Node) bool) []SlotSet {
		if len(said) == 0 {
			return nil
		}
		sets := make([]SlotSet, len(m.Nodes))
		for id, set := range said {
			if at := m.IndexOf(id); at != ring.None && counts(&m.Nodes[at]) {
				sets[at] = set
			}
		}
		return sets
	}
	f.synced = read(f.report.Synced, func(n *ring.Node) bool { return f.report.Incarnations[n.ID] == n.Incarnation })
	f.behind = read(f.report.Behind, func(*ring.Node) bool { return true })
}

// pass is one scan of all slots by the controller.
type pass struct {
	*State
	nodes            []nodeFacts
	counts           []ring.Count // slots per node, including this pass's assignments
	placeableCount   int
	successors       []ring.Index  // next primary of each slot; nil if no node needs a successor
	allHealthy       bool          // every node is healthy, and none is leaving or draining
	fullReplicas     int           // replicas per slot when all nodes are healthy
	possibleReplicas int           // like fullReplicas, but without the nodes that an operator drains
	pinned           *ring.SlotSet // empty slots that stay to avoid fragmenting the map, or nil
	moving           rebalanceState
	blocks           blocks
	restore          restorePlan
	fenced           []ring.NodeID // see Decision.Fenced
	unsettled        bool
	underReplicated  bool
	memory           memoryBudget
	noCapacity       int
	links            linkSet       // nil until cut needs it
	failureDomains   *ring.Domains // nil until domains needs it
}

func (s *State) newPass() *pass {
	p := s.newFacts()
	p.planMoves()
	return p
}

func (p *pass) planMoves() {
	p.chooseSuccessors()
	p.readGoals()
	p.pinFragments()
}

// noReport stands for the report of a node that this leader has yet to hear from. Its epoch precedes every slot's.
var noReport = new(Report)

// newFacts returns a pass with only the per-node facts filled in.
func (s *State) newFacts() *pass {
	p := &pass{State: s, nodes: make([]nodeFacts, len(s.Map.Nodes)), counts: s.Map.Counts(), allHealthy: true}
	p.fullReplicas = min(s.Replicas, len(p.nodes)-1)
	staying := 0
	for i := range p.nodes {
		n, f := &s.Map.Nodes[i], &p.nodes[i]
		l := s.Nodes[n.ID]
		f.state, f.report = s.StateOf(n), cmp.Or(l.Report, noReport)
		f.lastSeen = max(l.LastRequest, s.LeaderSince)
		if l.Report != nil {
			f.readSyncState(s.Map)
		}
		f.restarted = Restarted(s, n)
		f.present = f.state != StateDown && l.Report != nil && l.Advertised != nil
		f.healthy = f.present && f.state.Serving() && l.Advertised.Incarnation == n.Incarnation
		f.fresh = f.healthy && s.heardRecently(&l)
		f.leaving = f.present && l.Report.Leaving
		f.warming = f.present && l.Report.Warming
		f.mayExit = f.present && l.mayExit()
		f.degraded, f.draining = l.Degraded, l.Degraded || n.Draining
		f.vacating = f.present && (l.Report.Leaving || f.draining)
		f.failing = f.restarted || f.state == StateDown && s.MayPromote(n.ID)
		f.probation = l.Probation
		f.demoted = f.probation || s.demoted(n)
		f.absent = s.Now-f.lastSeen > briefSilence*s.NodeTimeout
		f.readJournal(s, n, &l)
		if p.placeable(ring.Index(i)) {
			p.placeableCount++
		} else {
			p.allHealthy = false
		}
		if !n.Draining {
			staying++
		}
	}
	p.possibleReplicas = min(s.Replicas, max(0, staying-1))
	p.markAwaited()
	return p
}

// placeable reports whether node i may receive slots.
func (p *pass) placeable(i ring.Index) bool {
	return p.nodes[i].healthy && !p.nodes[i].vacating && !p.nodes[i].journalFailed
}

// anyNode reports whether some node matches.
func (p *pass) anyNode(matches func(ring.Index) bool) bool {
	for i := range p.nodes {
		if matches(ring.Index(i)) {
			return true
		}
	}
	return false
}

// slots returns the changes for all slots.
func (p *pass) slots() []ring.Change {
	if p.stopping() {
		return nil
	}
	var steps stepGroups
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None || p.allHealthy && p.settled(i, slot) || p.restore.slots.Has(uint16(i)) {
			continue
		}
		if step := p.step(i, slot); step != newStep(slot) {
			steps.add(step, uint16(i))
			if p.moving.goals != nil && p.moving.goals[i].reached {
				p.moving.left++ // for example, a replica fell behind; the rebalance waits for it
			}
		}
	}
	return p.setSlots(&steps)
}

// settled is the fast check that a slot needs no change. It requires p.allHealthy.
func (p *pass) settled(i int, slot *ring.Slot) bool {
	if p.goalOf(i) != nil || slot.Next != ring.None || int(slot.ReplicaCount) != p.fullReplicas || slot.InSync != 1<<p.fullReplicas-1 {
		return false
	}
	primary := p.nodes[slot.Primary].report
	if len(primary.Behind) > 0 {
		return false
	}
	if p.TargetPrimary == nil || primary.Epoch < slot.Epoch || !p.movable(i, primary) {
		return true
	}
	for _, r := range slot.Copies() {
		if !p.TargetReplicas[i].has(r) {
			return false
		}
	}
	return p.TargetPrimary[i] == slot.Primary || p.TargetPrimary[i] == ring.None
}

// movable reports whether slot i may move to its target outside a rebalance: it is empty and not pinned.
func (p *pass) movable(i int, primary *Report) bool {
	return !primary.NonEmpty.Has(uint16(i)) && (p.Movable == nil || p.Movable.Has(uint16(i))) && !p.isPinned(i)
}

// step returns the next change for a slot, or newStep(slot) if it needs none.
func (p *pass) step(i int, slot *ring.Slot) slotStep {
	step := newStep(slot)
	primary := &p.nodes[slot.Primary]
	if primary.failing || primary.journalFailed && p.fence(i, slot) {
		p.promote(i, slot, &step)
		p.shedOverflow(i, slot, &step)
		return step
	}
	p.updateInSync(i, slot, &step)
	switch {
	case slot.Next != ring.None:
		p.advanceHandoff(i, slot, &step)
	case p.beginHandoff(i, slot, &step):
	case !primary.healthy:
	case p.needsEvacuation(primary) && (p.evacuate(i, slot, &step) || p.Replicas == 0):
		// Without replicas, repair would only drop the successor.
	case p.goalOf(i) == nil || !p.advance(slot, p.goalOf(i), &step):
		p.repair(i, slot, &step)
	}
	if step.next != ring.None && p.nodes[step.next].warming {
		step.next, p.unsettled = ring.None, true
	}
	if step.next != ring.None && p.cut(slot.Primary, step.next) {
		step.next = ring.None
	}
	if step.drop != noReplicas && !p.allows(i, slot, &step) {
		step.drop, step.add = noReplicas, noReplicas // the new replicas may have needed the places of the old
	}
	p.shedOverflow(i, slot, &step)
	return step
}

// stepGroups groups slots by identical step, ordered by first slot.
type stepGroups struct {
	at    map[slotStep]int
	steps []slotStep
	slots [][]ring.SlotRange
	last  int // index of the previous slot's step, which the next slot usually shares
}

// add records a slot's step. Slots must be added in ascending order.
func (g *stepGroups) add(step slotStep, slot uint16) {
	if len(g.steps) == 0 || g.steps[g.last] != step {
		g.last = g.indexOf(step)
	}
	g.slots[g.last] = appendSlot(g.slots[g.last], slot)
}

// indexOf returns the index of a step, which it adds if it is new.
func (g *stepGroups) indexOf(step slotStep) int {
	at, known := g.at[step]
	if !known {
		if g.at == nil {
			g.at = map[slotStep]int{}
		}
		at = len(g.steps)
		g.at[step] = at
		g.steps, g.slots = append(g.steps, step), append(g.slots, nil)
	}
	return at
}

// setSlots converts the steps to map changes.
func (p *pass) setSlots(g *stepGroups) []ring.Change {
	out := make([]ring.Change, 0, len(g.steps))
	for at := range g.steps {
		k := &g.steps[at]
		out = append(out, ring.SetSlots{
			Slots: g.slots[at], From: p.Map.ID(k.from), Term: k.term, Drop: p.ids(k.drop),
			Primary: p.Map.ID(k.primary), Force: k.force, Next: p.Map.ID(k.next), ClearNext: k.clearNext,
			Add: p.ids(k.add), OutOfSync: p.ids(k.markOutOfSync), InSync: p.ids(k.markInSync),
		})
	}
	return out
}

func (p *pass) ids(c replicaSet) []ring.NodeID {
	if c.len() == 0 {
		return nil
	}
	ids := make([]ring.NodeID, c.len())
	for k := range ids {
		ids[k] = p.Map.ID(c[k])
	}
	return ids
}

// appendSlot extends the last range with slot, or starts a new range.
func appendSlot(r []ring.SlotRange, slot uint16) []ring.SlotRange {
	if len(r) > 0 && r[len(r)-1].End+1 == slot {
		r[len(r)-1].End = slot
		return r
	}
	return append(r, ring.SlotRange{Start: slot, End: slot})
}
