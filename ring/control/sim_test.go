package control

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// simStep is the simulation's time step. Nodes renew their leases every second step, at the real rate.
const simStep = 125 * time.Millisecond

// simSlots are the slots of a simulated cluster that are written to.
var simSlots = []uint16{0, 1, 2, 777, 4000, 5461, 8191, 9999, 12000, 16383}

// simNode is a process, and the machine that it runs on.
type simNode struct {
	simDisk
	id          ring.NodeID
	inc         uint64
	runs        bool // the process exists
	stopped     bool // SIGSTOP
	partitioned bool // isolated from all other nodes
	leaving     bool
	demoted     bool
	warming     bool
	since       time.Duration // when the shutdown began
	exitAt      time.Duration // scheduled exit after approval, or 0
	approvedAt  time.Duration // when the exit was approved
	crashed     time.Duration
	every       time.Duration // steps between lease requests
	addr        string        // new address, or "" for the one in the map
	replicas    *int          // the --replicas flag; nil if not reported
	seen        time.Duration // when gossip last reached the node

	m      *ring.Map     // the node's own map
	lease  time.Duration // lease expiry
	data   map[uint16]int
	heldAt map[uint16]uint64             // the last Fresh term for which each slot was cleared
	claims map[ring.NodeID]SlotSet       // replicas reported as synced, which writes also wait for
	heard  map[ring.NodeID]time.Duration // last contact with each peer
	links  map[ring.NodeID]uint64        // incarnation of each connected peer
}

func (x *simNode) on() bool { return x.runs && !x.stopped && !x.partitioned }

// sim models the nodes' contract: a primary serves only with a lease, acknowledges a write once all awaited replicas
// have it, and reports truthfully. A partition always isolates a single node.
type sim struct {
	*script
	simFlaps
	simJournals
	cost             simCost
	nodes            map[ring.NodeID]*simNode
	placement        placement
	leader           *simNode
	slow             int            // steps for which the controller is stalled
	gossip           time.Duration  // gossip's failure detection time
	syncBlockedUntil time.Duration  // no full sync of a non-empty slot completes before this
	lost             time.Duration  // when the leader was lost; negative while there is one
	slots            []uint16       // slots that clients write to
	acked            map[uint16]int // the last acknowledged write
	opsPerSec        int64          // what each node reports
	writes           int
	log              []string
}

func newSim(replicas int, specs ...string) (*sim, error) {
	s := &sim{script: newScript(), nodes: map[ring.NodeID]*simNode{}, placement: newPlacement(), slots: simSlots, acked: map[uint16]int{}}
	s.Replicas = replicas
	if err := s.newMap(specs); err != nil {
		return nil, err
	}
	for i := range s.Map.Nodes {
		n := &simNode{id: s.Map.Nodes[i].ID, every: 2}
		n.start(s.Map)
		s.nodes[n.id] = n
		s.Voters[n.id] = true
	}
	s.elect(s.nodes[s.Self])
	return s, nil
}

func (x *simNode) start(m *ring.Map) {
	x.inc++
	x.runs, x.stopped, x.leaving, x.demoted, x.exitAt, x.m, x.lease = true, false, false, false, 0, m, 0
	x.data, x.heldAt = map[uint16]int{}, map[uint16]uint64{}
	x.claims, x.heard = map[ring.NodeID]SlotSet{}, map[ring.NodeID]time.Duration{}
	x.links = map[ring.NodeID]uint64{}
}

func (s *sim) elect(n *simNode) {
	s.leader, s.Self, s.LeaderSince, s.flaps = n, n.id, s.Now, s.inherited()
	s.fenced = nil
	s.Nodes, s.placement, s.TargetPrimary, s.TargetReplicas = map[ring.NodeID]Liveness{}, newPlacement(), nil, nil
	for slot := range s.since {
		s.since[slot] = s.Map.Epoch // a new leader does not know when handoffs began
	}
}

func (s *sim) sorted() []*simNode {
	return slices.SortedFunc(maps.Values(s.nodes), func(a, b *simNode) int { return strings.Compare(string(a.id), string(b.id)) })
}

// lead reports whether there is a leader. With a quorum, it elects one half a NodeTimeout after the last was lost.
func (s *sim) lead() bool {
	if s.leader != nil && s.leader.on() && s.majority() {
		s.lost = -1
		return true
	}
	if s.lost < 0 {
		s.lost = s.Now
	}
	s.leader = nil
	if s.Now-s.lost < s.NodeTimeout/2 || !s.majority() {
		return false
	}
	for _, n := range s.sorted() {
		if n.on() && s.Voters[n.id] {
			s.elect(n)
			s.log = append(s.log, fmt.Sprintf("%v: %s leads", s.Now, name(n.id)))
			return true
		}
	}
	return false
}

func (s *sim) majority() bool {
	on, all := 0, 0
	for id, votes := range s.Voters {
		if !votes {
			continue
		}
		all++
		if s.nodes[id].on() {
			on++
		}
	}
	return 2*on > all
}

// step advances the simulation by simStep.
func (s *sim) step() error {
	s.Now += simStep
	led := s.lead()
	for _, n := range s.sorted() {
		if n.on() && n.exitAt > 0 && s.Now >= n.exitAt {
			if err := s.end(n); err != nil {
				return err
			}
		}
		if n.on() {
			n.seen = s.Now
			s.work(n)
			if led && s.Now/simStep%n.every == 0 {
				s.renewLease(n)
			}
		}
	}
	if s.slow--; !led || s.slow > 0 {
		return nil
	}
	for id, l := range s.Nodes {
		l.GossipDead = s.Now-s.nodes[id].seen > s.gossip
		s.Nodes[id] = l
	}
	s.updateFlaps()
	var d Decision
	s.cost.decide.measure(func() { d = Decide(s.State) })
	view := map[ring.NodeID]NodeView{}
	d.markGaining(&s.State, view)
	s.LastView = view
	s.fenced, s.NextHandoffs = d.Fenced, s.pauseAfter(d.Changes)
	for _, line := range show(Decision{Changes: d.Changes}) {
		if line != "nothing" {
			s.log = append(s.log, fmt.Sprintf("%v: %s", s.Now, line))
		}
	}
	if len(d.Changes) > 0 {
		if err := errors.Join(s.mayDiscard(d.Changes), s.check(d.Changes), s.checkEmptied(d.Changes, d.resets)); err != nil {
			return err
		}
		if err := s.commit(d.Changes...); err != nil {
			return err
		}
	}
	if q, ok := s.placement.nextQuery(&s.State, &d); ok {
		s.cost.place.measure(func() { s.placement.compute(q, discard) })
	}
	return nil
}

// work makes n execute and replicate one write on each slot that it serves.
func (s *sim) work(n *simNode) {
	self := n.m.IndexOf(n.id)
	for _, o := range s.nodes {
		if o.on() && o != n {
			n.heard[o.id], n.links[o.id] = s.Now, o.inc
		}
	}
	for _, slot := range s.slots {
		e := &n.m.Slots[slot]
		if e.Primary != self || !n.writable() {
			continue
		}
		if e.Fresh && n.heldAt[slot] != e.Epoch {
			n.heldAt[slot] = e.Epoch // a Fresh term starts empty
			delete(n.data, slot)
		}
		if n.lease <= s.Now || e.Next != ring.None {
			continue
		}
		s.writes++
		s.terms = append(s.terms, e.Epoch)
		all, copies := true, []*simNode{}
		for _, r := range e.Copies() {
			o := s.nodes[n.m.ID(r)]
			if !e.IsInSync(r) && !n.claims[o.id].Has(slot) {
				continue
			}
			if o.writable() && s.replicates(o, n, slot) {
				copies = append(copies, o)
			} else {
				all = false
			}
		}
		for _, o := range append(copies, n) {
			o.data[slot] = s.writes
		}
		if all {
			s.acked[slot] = s.writes
		}
	}
}

// replicates reports whether o is an up-to-date replica of n's slot.
func (s *sim) replicates(o, n *simNode, slot uint16) bool {
	at := o.m.IndexOf(o.id)
	e := &o.m.Slots[slot]
	return o.m.ID(e.Primary) == n.id && e.Epoch == n.m.Slots[slot].Epoch && at != ring.None && e.ReplicaAt(at) >= 0 && o.data[slot] == n.data[slot]
}

func (s *sim) renewLease(n *simNode) {
	at := s.Map.IndexOf(n.id)
	if at == ring.None {
		return
	}
	s.cost.renewals++
	r := s.reportOf(n)
	says := s.Map.Nodes[at]
	granted := says.Incarnation == n.inc && !slices.Contains(s.fenced, n.id)
	says.Incarnation, says.Addr = n.inc, cmp.Or(n.addr, says.Addr)
	l := s.Nodes[n.id]
	if l.Advertised == nil || l.Advertised.Incarnation != n.inc {
		l.FirstRequest = s.Now
	}
	l.LastRequest, l.Advertised, l.Report = s.Now, &says, r
	if !r.Leaving {
		l.ExitApproved = 0
	}
	if granted {
		l.GrantedUntil = s.Now + leaseDuration(s.NodeTimeout)
		n.lease = l.GrantedUntil
		n.claims = r.Synced // the report is acknowledged, so earlier ones no longer apply
	}
	s.Nodes[n.id] = l
	n.m = s.Map
	s.admit(n)
}

// reportOf builds n's report, and completes the full syncs that are possible now.
func (s *sim) reportOf(n *simNode) *Report {
	r := &Report{
		Epoch: n.m.Epoch, CopiesEpoch: n.m.Epoch, Leaving: n.leaving, Demoted: n.demoted, Warming: n.warming, MayExit: n.exitAt > 0,
		Synced: map[ring.NodeID]SlotSet{}, Behind: map[ring.NodeID]SlotSet{}, Incarnations: maps.Clone(n.links), Replicas: n.replicas,
		Journal: s.journalOf(n), OpsPerSec: s.opsPerSec,
	}
	for slot := range n.data {
		r.NonEmpty.Add(slot)
	}
	self := n.m.IndexOf(n.id)
	if self == ring.None || n.m.Nodes[self].Incarnation != n.inc {
		return r // no replication until the map has this incarnation, or it would wipe good replicas
	}
	peers := make([]*simNode, len(n.m.Nodes))
	synced, behind := make([]SlotSet, len(peers)), make([]SlotSet, len(peers))
	for i := range peers {
		peers[i] = s.nodes[n.m.Nodes[i].ID]
	}
	for i := range n.m.Slots {
		slot, e := uint16(i), &n.m.Slots[i]
		if e.Primary != self {
			continue
		}
		written := r.NonEmpty.Has(slot)
		if e.Next != ring.None {
			if !written || e.IsInSync(e.Next) && s.replicates(peers[e.Next], n, slot) {
				r.Released.Add(slot)
			} else {
				r.Refused.Add(slot)
			}
		}
		for _, c := range e.Copies() {
			o := peers[c]
			switch {
			case e.IsInSync(c):
				if live := o.writable() && (!written || s.replicates(o, n, slot)); !live && (s.Now-n.heard[o.id] > s.NodeTimeout || o.on()) {
					behind[c].Add(slot)
				}
			case o.writable() && o.m.Slots[slot].Epoch == e.Epoch && o.m.ID(o.m.Slots[slot].Primary) == n.id && (!written || s.Now >= s.syncBlockedUntil):
				delete(o.data, slot)
				if written {
					o.data[slot] = n.data[slot]
				}
				synced[c].Add(slot)
			}
		}
	}
	for i, o := range peers {
		if len(synced[i]) > 0 {
			r.Synced[o.id] = synced[i]
		}
		if len(behind[i]) > 0 {
			r.Behind[o.id] = behind[i]
		}
	}
	n.claims = maps.Clone(n.claims)
	for id, set := range r.Synced {
		n.claims[id] = union(n.claims[id], set)
	}
	return r
}

// check verifies the safety of proposed changes.
func (s *sim) check(changes []ring.Change) error {
	for _, c := range changes {
		set, ok := c.(ring.SetSlots)
		if !ok {
			continue
		}
		if err := s.checkReplicas(&set); err != nil {
			return err
		}
		if set.Primary == "" {
			continue
		}
		from, to := s.nodes[set.From], s.nodes[set.Primary]
		if from != to && from.runs && from.lease > s.Now && !s.released(from, &set) {
			return fmt.Errorf("%v: %s is given to %s while a lease of the first runs until %v", s.Now, showRanges(set.Slots), name(to.id), from.lease)
		}
		if s.journals {
			continue // checkEmptied and checkServed apply instead
		}
		for _, r := range set.Slots {
			for i := int(r.Start); i <= int(r.End); i++ {
				if err := s.checkPrimary(uint16(i), &set); err != nil {
					return fmt.Errorf("%v: slot %d: %w", s.Now, i, err)
				}
			}
		}
	}
	return nil
}

// released reports whether from has seen the handoff of all slots in set.
func (s *sim) released(from *simNode, set *ring.SetSlots) bool {
	for _, r := range set.Slots {
		for i := int(r.Start); i <= int(r.End); i++ {
			if e := &from.m.Slots[i]; e.Next == ring.None || from.m.ID(e.Next) != set.Primary {
				return false
			}
		}
	}
	return true
}

// processOf reports whether n is running the incarnation in the map, and so has its data.
func (s *sim) processOf(n *simNode) bool {
	return n.runs && n.inc == s.Map.Node(s.Map.IndexOf(n.id)).Incarnation
}

func (s *sim) checkPrimary(slot uint16, set *ring.SetSlots) error {
	e := &s.Map.Slots[slot]
	if !set.Force {
		to := s.nodes[set.Primary]
		empty := s.Map.ID(e.Next) == set.Primary && s.nodes[set.From].data[slot] == 0
		from := s.nodes[set.From]
		if to.exitAt > 0 && s.processOf(from) {
			return fmt.Errorf("%s has been told that it may end, and becomes primary; what %s has is lost then", name(to.id), name(from.id))
		}
		if ended := s.Now - to.crashed; !empty && s.processOf(from) && !s.processOf(to) && !slices.Contains(set.InSync, from.id) && ended > s.NodeTimeout*3/8 {
			return fmt.Errorf("%s becomes primary and ended %v ago; what %s has is given up", name(to.id), ended, name(from.id))
		}
		if !e.IsInSync(s.Map.IndexOf(set.Primary)) && !empty {
			return fmt.Errorf("%s becomes primary and is not in sync", name(to.id))
		}
		if to.inc == s.Map.Node(s.Map.IndexOf(to.id)).Incarnation && to.data[slot] < s.acked[slot] && !empty {
			return fmt.Errorf("%s becomes primary with write %d, and %d is acknowledged", name(to.id), to.data[slot], s.acked[slot])
		}
		return nil
	}
	for _, i := range append(slices.Clone(e.Copies()), e.Primary) {
		if i != e.Primary && !e.IsInSync(i) {
			continue
		}
		n := s.nodes[s.Map.ID(i)]
		said := s.Nodes[n.id].Advertised
		if said != nil && said.Incarnation > s.Map.Nodes[i].Incarnation {
			continue // restarted, so its data is lost
		}
		if last := max(s.Nodes[n.id].LastRequest, s.LeaderSince); s.LostSlotsAfter < 0 || s.Now-last <= s.LostSlotsAfter {
			return fmt.Errorf("given up, and %s may come back: it was heard %v ago", name(n.id), s.Now-last)
		}
	}
	delete(s.acked, slot)
	return nil
}

// checkLeases checks that at most one node may serve each slot.
func (s *sim) checkLeases() error {
	nodes := s.sorted()
	for _, slot := range s.slots {
		var who []string
		for _, n := range nodes {
			e := &n.m.Slots[slot]
			if n.runs && n.lease > s.Now && n.m.ID(e.Primary) == n.id && e.Next == ring.None {
				who = append(who, name(n.id))
			}
		}
		if len(who) > 1 {
			return fmt.Errorf("%v: slot %d is served by %s", s.Now, slot, strings.Join(who, " and "))
		}
	}
	return nil
}

// checkSettled checks that all slots are served and fully replicated, and that the map is not fragmented.
func (s *sim) checkSettled() error {
	if s.placing() {
		return fmt.Errorf("%v: empty slots are still being placed, so cachectl wait would not return", s.Now)
	}
	if n := ranges(s.Map); n > 100*len(s.Map.Nodes) {
		return fmt.Errorf("%v: the slots of %d nodes are in %d ranges", s.Now, len(s.Map.Nodes), n)
	}
	if s.Map.Rebalance.Running() {
		return fmt.Errorf("%v: the rebalance goes on: %+v", s.Now, s.Map.Progress())
	}
	for i := range s.Map.Slots {
		e := &s.Map.Slots[i]
		if n := s.nodes[s.Map.ID(e.Primary)]; !n.on() || n.lease <= s.Now || n.m != s.Map || e.Next != ring.None {
			return fmt.Errorf("%v: slot %d is not served: %s", s.Now, i, showSlot(s.Map, i))
		}
		if want := min(s.Replicas, len(s.nodes)-1); int(e.ReplicaCount) != want || e.InSync != 1<<want-1 {
			return fmt.Errorf("%v: slot %d has not %d in-sync replicas: %s", s.Now, i, want, showSlot(s.Map, i))
		}
	}
	return nil
}

// quit schedules a leaving node's exit if the leader approves it.
func (s *sim) quit(n *simNode, after time.Duration) (left int, err error) {
	if s.leader == nil || !n.on() || n.exitAt > 0 {
		return -1, nil
	}
	if left = s.departure(n.id, n.since).Left; left > 0 {
		return left, nil
	}
	l := s.Nodes[n.id]
	l.ExitApproved = 1
	s.Nodes[n.id] = l
	if n.approvedAt, n.exitAt = s.Now, s.Now+after; after == 0 {
		err = s.end(n)
	}
	return 0, err
}

// end exits an approved node, and checks that no acknowledged write is lost with it.
func (s *sim) end(n *simNode) error {
	for _, slot := range s.slots {
		e := &s.Map.Slots[slot]
		if last, written := s.acked[slot]; written && n.data[slot] == last && e.IsInSync(s.Map.IndexOf(n.id)) && !s.elsewhere(n, slot, last) {
			return fmt.Errorf("%v: %s ends, and nobody else has write %d of slot %d: %s", s.Now, name(n.id), last, slot, showSlot(s.Map, int(slot)))
		}
	}
	n.runs = false
	return nil
}

// elsewhere reports whether another node has the write, or crashed too shortly before n's approval to be noticed.
func (s *sim) elsewhere(n *simNode, slot uint16, write int) bool {
	for _, o := range s.nodes {
		if o != n && (o.runs && o.data[slot] >= write || n.approvedAt-o.crashed <= s.NodeTimeout*freshFor/8) {
			return true
		}
	}
	return false
}

func (s *sim) event(what string, n *simNode) error {
	switch what {
	case "crash":
		n.runs, n.crashed = false, s.Now
	case "start", "restart":
		if n.runs {
			n.crashed = s.Now
		}
		n.start(s.Map)
	case "stop":
		n.stopped = true
	case "cont":
		n.stopped = false
	case "cut":
		n.partitioned = true
	case "heal":
		n.partitioned = false
	case "leave":
		n.leaving, n.since = true, s.Now
	case "quit":
		_, err := s.quit(n, s.NodeTimeout/2)
		return err
	case "rebalance":
		return s.shuffle()
	case "cancel":
		return s.cancel()
	case "drain":
		if changes, _, err := s.drain(n.id, !s.Map.Node(s.Map.IndexOf(n.id)).Draining); err == nil && len(changes) > 0 {
			return s.apply(changes...)
		}
	default:
		return fmt.Errorf("unknown command %q", what)
	}
	return nil
}
