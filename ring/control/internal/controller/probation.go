package controller

import (
	"log/slog"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// If a flapping node got its slots back after each failure, their clients would wait for a failover each time. So from
// its second failure on, a node is on probation: it gets no primary slots until it has been healthy for a period that
// doubles with each failure. It remains a replica, and is promoted if no other node can be, so probation never delays a
// failover. A restart clears the count, so an operator who fixes the node need not wait.

// Durations in multiples of NodeTimeout.
const (
	FirstProbation   = 10
	longestProbation = 320
	// failureRetention is how long failures are remembered after probation ends.
	failureRetention = 60
)

// FlapTracker counts each node's recent failures on the leader.
type FlapTracker struct {
	records      map[ring.NodeID]*flapRecord
	lastUpdate   time.Duration // Mono time
	runningSince time.Duration // Mono time since which the leader has run without a stall
}

// flapRecord is the failure history of one process.
type flapRecord struct {
	incarnation uint64
	count       int
	down        bool
	recoveredAt time.Duration // Mono time
	onProbation bool
}

// probation returns how long a node must stay healthy after count failures.
func probation(count int, nodeTimeout time.Duration) time.Duration {
	if count < 2 {
		return 0
	}
	const doublings = 16 // enough to reach longestProbation
	return nodeTimeout * time.Duration(min(FirstProbation<<min(count-2, doublings), longestProbation))
}

// Inherit copies the failure counts from the previous leader's view. Probations restart, because clocks differ.
func (t *FlapTracker) Inherit(view map[ring.NodeID]NodeView, m *ring.Map, now time.Duration) {
	t.records = map[ring.NodeID]*flapRecord{}
	for i := range m.Nodes {
		n := &m.Nodes[i]
		if said := view[n.ID]; said.Failures > 0 {
			t.records[n.ID] = &flapRecord{incarnation: n.Incarnation, count: said.Failures, down: said.State == StateDown, recoveredAt: now, onProbation: said.Probation}
		}
	}
}

// probationEvent is the start of a probation, or its end if period is 0.
type probationEvent struct {
	addr     string
	failures int
	period   time.Duration
}

// LogProbations must be called without locks held, because logging may be slow.
func LogProbations(log *slog.Logger, events []probationEvent) {
	for _, n := range events {
		if n.period == 0 {
			log.Info("a flapping node has finished probation, and may get slots back", "node", n.addr)
			continue
		}
		log.Warn("a node is flapping: it gets no slots back until its probation ends", "node", n.addr, "times", n.failures, "for", n.period)
	}
}

// Update records which nodes have failed or recovered.
func (t *FlapTracker) Update(s *State) (events []probationEvent) {
	if s.Now-t.lastUpdate > s.NodeTimeout/2 {
		t.runningSince = s.Now // after a leader stall, all nodes look silent until they renew
	}
	t.lastUpdate = s.Now
	for id, r := range t.records {
		if n := s.Map.Node(s.Map.IndexOf(id)); n == nil || n.Incarnation != r.incarnation || Restarted(s, n) {
			delete(t.records, id)
		}
	}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		r := t.records[n.ID]
		switch state := s.StateOf(n); {
		case state == StateDown && s.Now-t.runningSince >= RenewInterval(s.NodeTimeout):
			t.recordFailure(n)
		case r == nil || !state.Serving() || s.Nodes[n.ID].Report == nil:
		case r.down:
			r.down, r.recoveredAt, r.onProbation = false, s.Now, r.count > 1
			if r.onProbation {
				events = append(events, probationEvent{n.Addr, r.count, probation(r.count, s.NodeTimeout)})
			}
		case r.onProbation && s.Now-r.recoveredAt >= probation(r.count, s.NodeTimeout):
			r.onProbation = false
			events = append(events, probationEvent{addr: n.Addr})
		case s.Now-r.recoveredAt >= probation(r.count, s.NodeTimeout)+failureRetention*s.NodeTimeout:
			delete(t.records, n.ID)
		}
	}
	return events
}

func (t *FlapTracker) recordFailure(n *ring.Node) {
	r := t.records[n.ID]
	if r == nil {
		if t.records == nil {
			t.records = map[ring.NodeID]*flapRecord{}
		}
		r = &flapRecord{incarnation: n.Incarnation}
		t.records[n.ID] = r
	}
	if !r.down {
		r.count++
		r.down, r.onProbation = true, r.count > 1
	}
}

// Fill copies the failure counts and probation flags into nodes.
func (t *FlapTracker) Fill(nodes map[ring.NodeID]Liveness) {
	for id, known := range nodes {
		known.Failures, known.Probation = 0, false
		nodes[id] = known
	}
	for id, r := range t.records {
		known := nodes[id]
		known.Failures, known.Probation = r.count, r.onProbation
		nodes[id] = known
	}
}
