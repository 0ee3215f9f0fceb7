package control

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
	firstProbation   = 10
	longestProbation = 320
	// failureRetention is how long failures are remembered after probation ends.
	lapsesKept = 60
)

// flapTracker counts each node's recent failures on the leader.
type lapses struct {
	of     map[ring.NodeID]*lapse
	looked time.Duration // Mono time
	awake  time.Duration // Mono time since which the leader has run without a stall
}

// flapRecord is the failure history of one process.
type lapse struct {
	incarnation uint64
	count       int
	down        bool
	back        time.Duration // Mono time
	waits       bool
}

// probation returns how long a node must stay healthy after count failures.
func probation(count int, nodeTimeout time.Duration) time.Duration {
	if count < 2 {
		return 0
	}
	const doublings = 16 // enough to reach longestProbation
	return nodeTimeout * time.Duration(min(firstProbation<<min(count-2, doublings), longestProbation))
}

// inherit copies the failure counts from the previous leader's view. Probations restart, because clocks differ.
func (h *lapses) inherit(v *View, m *ring.Map, now time.Duration) {
	h.of = map[ring.NodeID]*lapse{}
	for i := range m.Nodes {
		n := &m.Nodes[i]
		if said := v.Nodes[n.ID]; said.Lapses > 0 {
			h.of[n.ID] = &lapse{incarnation: n.Incarnation, count: said.Lapses, down: said.State == StateDown, back: now, waits: said.Probation}
		}
	}
}

// probationEvent is the start of a probation, or its end if period is 0.
type probationNews struct {
	addr   string
	lapses int
	time   time.Duration
}

// logProbations must be called without l.mu held, because logging may be slow.
func tellProbations(log *slog.Logger, events []probationNews) {
	for _, n := range events {
		if n.time == 0 {
			log.Info("a flapping node has finished probation, and may get slots back", "node", n.addr)
			continue
		}
		log.Warn("a node is flapping: it gets no slots back until its probation ends", "node", n.addr, "times", n.lapses, "for", n.time)
	}
}

// update records which nodes have failed or recovered.
func (h *lapses) look(s *State) (events []probationNews) {
	if s.Now-h.looked > s.NodeTimeout/2 {
		h.awake = s.Now // after a leader stall, all nodes look silent until they renew
	}
	h.looked = s.Now
	for id, r := range h.of {
		if n := s.Map.Node(s.Map.IndexOf(id)); n == nil || n.Incarnation != r.incarnation || s.restarted(n) {
			delete(h.of, id)
		}
	}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		r := h.of[n.ID]
		switch state := s.StateOf(n); {
		case state == StateDown && s.Now-h.awake >= leaseEvery(s.NodeTimeout):
			h.fell(n)
		case r == nil || !state.Serving() || s.Nodes[n.ID].Report == nil:
		case r.down:
			r.down, r.back, r.waits = false, s.Now, r.count > 1
			if r.waits {
				events = append(events, probationNews{n.Addr, r.count, probation(r.count, s.NodeTimeout)})
			}
		case r.waits && s.Now-r.back >= probation(r.count, s.NodeTimeout):
			r.waits = false
			events = append(events, probationNews{addr: n.Addr})
		case s.Now-r.back >= probation(r.count, s.NodeTimeout)+lapsesKept*s.NodeTimeout:
			delete(h.of, n.ID)
		}
	}
	return events
}

func (h *lapses) fell(n *ring.Node) {
	r := h.of[n.ID]
	if r == nil {
		if h.of == nil {
			h.of = map[ring.NodeID]*lapse{}
		}
		r = &lapse{incarnation: n.Incarnation}
		h.of[n.ID] = r
	}
	if !r.down {
		r.count++
		r.down, r.waits = true, r.count > 1
	}
}

// fill copies the failure counts and probation flags into nodes.
func (h *lapses) fill(nodes map[ring.NodeID]Liveness) {
	for id, known := range nodes {
		known.Lapses, known.Probation = 0, false
		nodes[id] = known
	}
	for id, r := range h.of {
		known := nodes[id]
		known.Lapses, known.Probation = r.count, r.waits
		nodes[id] = known
	}
}
