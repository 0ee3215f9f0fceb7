package controller

import (
	"fmt"
	"slices"
	"time"
)

// quit schedules a leaving node's exit if the leader approves it.
func (s *sim) quit(n *simNode, after time.Duration) (left int, err error) {
	if s.leader == nil || !n.on() || n.exitAt > 0 {
		return -1, nil
	}
	if left = JudgeDeparture(&s.State, n.id, n.since).Left; left > 0 {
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
		if last, written := s.acked[slot]; written && !n.exists && n.data[slot] == last && e.IsInSync(s.Map.IndexOf(n.id)) && !s.elsewhere(n, slot, last) {
			return fmt.Errorf("%v: %s ends, and nobody else has write %d of slot %d: %s", s.Now, name(n.id), last, slot, showSlot(s.Map, int(slot)))
		}
	}
	if n.runs = false; s.unattended {
		s.logf("%s exits", name(n.id))
	}
	return nil
}

// elsewhere reports whether another node has the write, or crashed too shortly before n's approval to be noticed.
func (s *sim) elsewhere(n *simNode, slot uint16, write int) bool {
	for _, o := range s.nodes {
		if o != n && (o.runs && o.data[slot] >= write || n.approvedAt-o.crashed <= s.NodeTimeout*FreshFor/8) {
			return true
		}
	}
	return false
}

// simShutdownTimeout is --shutdown-timeout.
const simShutdownTimeout = 25 * time.Second

// depart lets a leaving node exit when Plane.Depart would.
func (s *sim) depart(n *simNode) error {
	var r LeavingReply
	if s.leader != nil && s.dials(n, s.leader) {
		if r = JudgeDeparture(&s.State, n.id, n.since); r.MayExit() {
			_, err := s.quit(n, simStep)
			return err
		}
	}
	stays := func(o *simNode) bool { return o.runs && !o.leaving }
	alone := r.Successors == 0 && !slices.ContainsFunc(s.sorted(), stays)
	noQuorum := n.exists && s.Now-max(n.lease, n.renewed) >= RestartGrace(s.NodeTimeout)
	if alone = alone || noQuorum; alone || n.offer != nil || s.Now-n.since > simShutdownTimeout {
		s.logf("%s exits without approval", name(n.id))
		n.runs, n.crashed = false, s.Now
	}
	return nil
}
