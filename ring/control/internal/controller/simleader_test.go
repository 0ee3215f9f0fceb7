package controller

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

func (s *sim) elect(n *simNode) {
	s.leader, s.Self, s.LeaderSince, s.flaps = n, n.id, s.Now, s.inherited()
	s.fenced, s.auto, s.active, s.stuck = nil, AutoRebalancer{Mode: s.auto.Mode}, s.Now, false
	if s.unattended {
		s.view, s.LastView = n.view, n.view.Nodes
		s.linkTracker.Inherit(s.LastView, s.Map, s.Now)
		s.transferAt = 0
	}
	s.Nodes, s.placement, s.TargetPrimary, s.TargetReplicas = map[ring.NodeID]Liveness{}, NewPlacement(), nil, nil
	for slot := range s.since {
		s.since[slot] = s.Map.Epoch // a new leader does not know when handoffs began
	}
}

// lead reports whether there is a leader. With a quorum, it elects one soon after the last was lost.
func (s *sim) lead() bool {
	if s.leader != nil && s.canLead(s.leader) {
		if s.lost = -1; s.diskOf(s.leader) != "" {
			_ = slices.ContainsFunc(s.sorted(), s.transferTo) // otherwise it stays
		}
		return true
	}
	if s.lost < 0 {
		s.lost = s.Now
	}
	s.leader = nil
	if s.Now-s.lost < s.electionTime() {
		return false
	}
	return slices.ContainsFunc(s.sorted(), s.campaign)
}

// campaign makes n the leader if it can win an election.
func (s *sim) campaign(n *simNode) bool {
	votesFor := func(o *simNode) bool { return s.dials(n, o) && o.logged <= n.logged && o.writes() }
	if !s.Voters[n.id] || !n.writes() || !s.quorum(votesFor) {
		return false
	}
	s.elect(n)
	s.logf("%s leads", name(n.id))
	return true
}

func (s *sim) canLead(n *simNode) bool {
	return s.quorum(func(o *simNode) bool { return s.dials(n, o) })
}

func (s *sim) majority() bool { return s.quorum((*simNode).on) }

func (s *sim) voters() []*simNode {
	var voters []*simNode
	for id, votes := range s.Voters {
		if votes {
			voters = append(voters, s.nodes[id])
		}
	}
	return voters
}

// quorum reports whether most voters match.
func (s *sim) quorum(match func(*simNode) bool) bool {
	voters := s.voters()
	return len(voters) > 2*len(slices.DeleteFunc(voters, match))
}

// grant records n's lease request, and fills in the reply.
func (s *sim) grant(n *simNode, q *simRequest) {
	if n.timeout != s.leader.timeout && !MayMixTimeouts(s.Map, s.Level) {
		q.m, q.view = n.m, n.view // refused
		return
	}
	says := s.Map.Nodes[s.Map.IndexOf(n.id)]
	q.granted = says.Incarnation == n.inc && !slices.Contains(s.fenced, n.id) && !s.stuck
	q.granted = q.granted && CoversLease(s.Map, s.Level, s.adoptTimeouts(), s.leader.timeout, n.timeout)
	says.Incarnation, says.Addr = n.inc, cmp.Or(n.addr, says.Addr)
	l := s.Nodes[n.id]
	if l.Advertised == nil || l.Advertised.Incarnation != n.inc {
		l.FirstRequest = s.Now
	}
	if r := q.report; len(r.Synced)+len(r.Behind)+len(r.Released) > 0 {
		s.active = s.Now
	}
	l.LastRequest, l.Advertised, l.Report, l.Unreachable = s.Now, &says, q.report, false
	if l.Timeout = n.timeout; !q.report.Leaving {
		l.ExitApproved = 0
	}
	if q.granted {
		l.GrantedUntil = s.Now + s.leaseOf(n)
	}
	s.Nodes[n.id], n.renewed = l, s.Now
	q.m, q.view = s.Map, s.view
	q.view.Level = s.Level
}

// control runs the controller once, as leadership.step does.
func (s *sim) control() error {
	s.adoptTimeouts()
	for id, l := range s.Nodes {
		n := s.nodes[id]
		l.GossipDead = s.Now-n.seen > s.gossip
		l.Unreachable = s.link(s.leader, n).refuses && s.Now-l.LastRequest > s.NodeTimeout*ProbeAfter/8
		s.Nodes[id] = l
	}
	s.updateFlaps()
	s.trackReplicas()
	s.trackLinks()
	if s.stuck = s.stuck && !s.commits(); s.stuck || s.resting() {
		return nil
	}
	var d Decision
	s.cost.decide.measure(func() { d = Decide(s.State) })
	s.publish(&d)
	s.fenced, s.NextHandoffs = d.Fenced, PauseAfter(&s.State, d.Changes)
	if s.unattended && !s.commits() {
		s.stuck = len(d.Changes) > 0
		return nil
	}
	if len(d.Changes) > 0 {
		for _, line := range show(Decision{Changes: d.Changes}) {
			s.logf("%s", line)
		}
		if err := s.propose(d.Changes, d.resets); err != nil {
			return err
		}
	}
	if q, ok := s.placement.NextQuery(&s.State, &d); ok {
		s.cost.place.measure(func() { s.placement.Compute(q, discard) })
		s.active = s.Now
	}
	if !s.unattended {
		return nil
	}
	err := s.rebalanceIfDue()
	for _, n := range s.nodes {
		if s.dials(s.leader, n) && n.writes() {
			n.logged = s.Map.Epoch
		}
	}
	s.changeRaft(&d)
	return err
}

// resting reports whether the controller skips this step. The longer nothing has happened, the less often it runs,
// which makes long waits cheap.
func (s *sim) resting() bool {
	switch quiet := s.Now - s.active; {
	case !s.unattended || quiet <= simStep:
		return false
	case quiet <= s.NodeTimeout*5/4:
		return s.Now%RenewInterval(s.NodeTimeout) != 0
	case quiet <= 5*s.NodeTimeout:
		return s.Now%s.NodeTimeout != 0
	}
	return s.Now%(3*s.NodeTimeout) != 0
}

// propose checks and commits a batch.
func (s *sim) propose(changes []ring.Change, resets int) error {
	if err := MayDiscard(&s.State, changes); err != nil {
		return fmt.Errorf("%v: the leader refuses its own decision: %w", s.Now, err)
	}
	s.violated(invWrites, s.check(changes))
	s.violated(invLastCopy, s.checkEmptied(changes, resets))
	before := s.Map
	if err := s.commit(changes...); err != nil {
		return err
	}
	s.active = s.Now
	s.awaitCommit()
	s.checkDiscards(before)
	s.violated(invMemory, s.checkMemory(before))
	return nil
}

// publish builds the view that lease replies carry.
func (s *sim) publish(d *Decision) {
	s.view = View{Nodes: map[ring.NodeID]NodeView{}}
	if s.unattended {
		s.view.Nodes, s.view.Waiting = DescribeNodes(&s.State, s.LastView, s.viewTerm == s.LeaderSince, false)
		s.viewTerm = s.LeaderSince
		s.view.BadLinks, _ = DescribeLinks(&s.State, s.view.Nodes)
	}
	d.markGaining(&s.State, s.view.Nodes)
	s.LastView = s.view.Nodes
}

// trackReplicas records the epoch at which each slot's replicas last changed, for State.ReplicasSince.
func (s *sim) trackReplicas() {
	if s.tracked == s.Map {
		return
	}
	changed := ring.EverySlot()
	if s.tracked != nil {
		changed, _ = s.Map.Since(s.tracked.Epoch)
	}
	for slot := range changed.All() {
		if s.tracked == nil || !SameReplicas(s.tracked, s.Map, slot) {
			s.replicasSince[slot] = s.Map.Epoch
		}
	}
	s.tracked = s.Map
}

// trackLinks degrades and releases nodes.
func (s *sim) trackLinks() {
	if !s.unattended {
		return
	}
	for _, e := range s.linkTracker.Update(&s.State) {
		if s.active = s.Now; e.Recovery == 0 {
			s.logf("%s is back in service", e.Addr)
			continue
		}
		s.logf("%s is degraded", e.Addr)
		s.degradations++
	}
	s.linkTracker.Fill(s.Nodes)
}

// changeRaft carries out a change of the voters, or a leadership transfer.
func (s *sim) changeRaft(d *Decision) {
	if d.TransferTo == "" && !s.Nodes[s.Self].Degraded {
		s.transferAt = 0
	} else if s.transferAt == 0 {
		s.transferAt, s.active = s.Now+2*RenewInterval(s.NodeTimeout), s.Now
	}
	switch v := d.Voter; {
	case d.TransferTo != "" && s.Now >= max(s.transferAt, s.leader.nextTransfer):
		s.leader.nextTransfer = s.Now + TransferEvery*s.NodeTimeout
		s.transferTo(s.nodes[d.TransferTo])
	case v != nil && (v.Op != AddVoter || s.dials(s.leader, s.nodes[v.Node])):
		s.logf("%s %s", v.Op, name(v.Node))
		s.vote(v)
		s.active = s.Now
	case v == nil && d.StepDown:
		for _, n := range s.sorted() {
			if !n.leaving && s.transferTo(n) {
				return
			}
		}
	}
}

func (s *sim) transferTo(n *simNode) bool {
	return n != s.leader && s.dials(s.leader, n) && s.campaign(n)
}

// rebalanceIfDue evens out the nodes.
func (s *sim) rebalanceIfDue() error {
	if !s.auto.Due(&s.State, false) {
		return nil
	}
	costs, all := s.costs()
	plan, err := PlanAuto(&s.State, s.auto.Mode, costs, all)
	if err != nil {
		s.logf("no rebalance: %v", err)
		return nil
	}
	if s.auto.Record(plan); plan.Want == nil {
		s.logf("a rebalance would gain nothing")
		return nil
	}
	return s.propose(s.startPlan(plan.Want, plan.Moves, costs), 0)
}
