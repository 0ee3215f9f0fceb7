package control

import (
	"log/slog"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// Nodes that fail again and again.
//
// A node that is overloaded, or whose machine stands still now and then, is down for a moment and comes back. If it got slots back each time, their clients
// would wait for a failover each time. So from its second lapse on, it becomes primary of nothing until it has been well for a while, and that time doubles with
// each further lapse. It keeps its copies, and takes over where nobody else can. No failover waits for any of this.
//
// A node that starts anew begins without lapses: whoever has mended it need not wait.

// Multiples of NodeTimeout.
const (
	// firstProbation is for how long a node must be well after its second lapse, and longestProbation after any number of them.
	firstProbation   = 10
	longestProbation = 320
	// lapsesKept is for how long lapses are remembered after the probation has ended.
	lapsesKept = 60
)

// lapses is what a leader knows of the times that nodes were down. A new leader takes their numbers from the word of the one before.
type lapses struct {
	of     map[ring.NodeID]*lapse
	looked time.Duration // Mono of the last look
	awake  time.Duration // Mono since when the looks have followed each other closely
}

// lapse is the record of one process.
type lapse struct {
	incarnation uint64
	count       int
	down        bool          // the last one goes on
	back        time.Duration // Mono when it ended
	waits       bool          // the node is on probation
}

// probation is for how long a node must be well after so many lapses.
func probation(count int, nodeTimeout time.Duration) time.Duration {
	if count < 2 {
		return 0
	}
	const doublings = 16 // more would change nothing
	return nodeTimeout * time.Duration(min(firstProbation<<min(count-2, doublings), longestProbation))
}

// inherit takes over what an earlier leader has said. Probations begin anew, because its clock was another.
func (h *lapses) inherit(v *View, m *ring.Map, now time.Duration) {
	h.of = map[ring.NodeID]*lapse{}
	for i := range m.Nodes {
		n := &m.Nodes[i]
		if said := v.Nodes[n.ID]; said.Lapses > 0 {
			h.of[n.ID] = &lapse{incarnation: n.Incarnation, count: said.Lapses, down: said.State == StateDown, back: now, waits: said.Probation}
		}
	}
}

// probationNews says that a node's probation begins, or with no time that it has ended.
type probationNews struct {
	addr   string
	lapses int
	time   time.Duration
}

// tellProbations logs such news. No lock is held, because the log may be slow.
func tellProbations(log *slog.Logger, news []probationNews) {
	for _, n := range news {
		if n.time == 0 {
			log.Info("a node that was down again and again has been well since, and may get slots back", "node", n.addr)
			continue
		}
		log.Warn("a node is down again and again: it gets no slots back until it has been well for a while", "node", n.addr, "times", n.lapses, "for", n.time)
	}
}

// look notes which nodes have gone down or come back.
func (h *lapses) look(s *State) (news []probationNews) {
	if s.Now-h.looked > s.NodeTimeout/2 {
		h.awake = s.Now // if the leader itself has stood still, all others seem silent until they have asked again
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
				news = append(news, probationNews{n.Addr, r.count, probation(r.count, s.NodeTimeout)})
			}
		case r.waits && s.Now-r.back >= probation(r.count, s.NodeTimeout):
			r.waits = false
			news = append(news, probationNews{addr: n.Addr})
		case s.Now-r.back >= probation(r.count, s.NodeTimeout)+lapsesKept*s.NodeTimeout:
			delete(h.of, n.ID)
		}
	}
	return news
}

// fell notes that a node is down.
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

// fill writes the records into what the controller knows of the nodes.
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
