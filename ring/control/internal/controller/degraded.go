package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// The cluster works around a bad link by draining one of its ends, which is then degraded. The leader repeatedly picks
// the node with the most bad links until no link is left: a greedy vertex cover. It does so on every run, because the
// first link that is reported does not show which end is at fault. Ties keep the earlier choice.
//
// A node that is not picked any more stays degraded for a period that doubles each time, so that a flapping link does
// not move slots back and forth.

// staleLinksFor is for how many link timeouts after a node's return the reports may still describe its absence.
const staleLinksFor = 3

// LinkTracker decides on the leader which nodes are degraded. The zero value is ready for use.
type LinkTracker struct {
	records    map[ring.NodeID]*linkRecord
	lastUpdate time.Duration // Mono time
	// PickedSince is the Mono time since which a node has been picked without being degraded, or 0.
	PickedSince time.Duration
}

// linkRecord is the history of one member. Times are Mono times.
type linkRecord struct {
	incarnation uint64
	absentAt    time.Duration // when the node was last not known to be alive
	stale       bool          // Liveness.linksStale
	degraded    bool
	degradedAt  time.Duration // Liveness.DegradedSince
	picked      bool          // a bad link needs the node to be degraded
	count       int           // how often the node has been degraded recently
	badAt       time.Duration // when the recovery period last restarted
}

// DegradedEvent says that a node has become degraded, or has ceased to be if recovery is 0.
type DegradedEvent struct {
	Addr     string
	Recovery time.Duration
}

// recovery returns how long the node's links must be good.
func (r *linkRecord) recovery(nodeTimeout time.Duration) time.Duration {
	return probation(max(r.count, 1)+1, LinkTimeout(nodeTimeout))
}

// Inherit copies the degraded nodes from the previous leader's view. Recovery periods restart, because clocks differ.
func (t *LinkTracker) Inherit(view map[ring.NodeID]NodeView, m *ring.Map, now time.Duration) {
	*t = LinkTracker{records: map[ring.NodeID]*linkRecord{}, lastUpdate: now}
	for i := range m.Nodes {
		n := &m.Nodes[i]
		said := view[n.ID]
		t.records[n.ID] = &linkRecord{
			incarnation: n.Incarnation, absentAt: now, stale: true,
			degraded: said.Degraded, degradedAt: now, count: said.Degradations, badAt: now,
		}
	}
}

// Fill copies the tracker's verdicts into nodes.
func (t *LinkTracker) Fill(nodes map[ring.NodeID]Liveness) {
	for id, r := range t.records {
		known := nodes[id]
		changed := known.Degraded != r.degraded || known.Degradations != r.count || known.linksStale != r.stale
		if changed || r.degraded {
			known.Degraded, known.Degradations, known.linksStale = r.degraded, r.count, r.stale
			known.DegradedSince = r.degradedAt
			nodes[id] = known
		}
	}
}

// Update degrades and releases nodes, according to the reports in s. The caller must then fill s.Nodes.
func (t *LinkTracker) Update(s *State) []DegradedEvent {
	c := degradedChoice{State: s, alive: s.aliveByTestimony()}
	c.records = t.trackPresence(s, c.alive)
	t.Fill(s.Nodes)
	if s.Level < feature.PartialFailures {
		t.PickedSince = 0
		for i := range c.records {
			c.release(i)
		}
		return c.events
	}
	cover := c.pick(s.badLinks())
	switch {
	case !slices.ContainsFunc(cover.nodes, func(i ring.Index) bool { return !c.records[i].degraded }):
		t.PickedSince = 0
	case t.PickedSince == 0:
		t.PickedSince = s.Now
	case s.Now-t.PickedSince >= cover.delay(s.NodeTimeout):
		t.PickedSince = 0
		c.degrade(cover.nodes)
	}
	c.releaseRecovered(cover.nodes)
	return c.events
}

// trackPresence notes which nodes have just returned, and returns the records by node index.
func (t *LinkTracker) trackPresence(s *State, alive []bool) []*linkRecord {
	if t.records == nil {
		t.Inherit(nil, s.Map, s.Now)
	}
	unit := LinkTimeout(s.NodeTimeout)
	stalled := s.Now-t.lastUpdate > 2*unit // an idle controller runs about once per NodeTimeout
	t.lastUpdate = s.Now
	records := make([]*linkRecord, len(s.Map.Nodes))
	for i := range records {
		n := &s.Map.Nodes[i]
		r := t.records[n.ID]
		if r == nil {
			r = &linkRecord{absentAt: s.Now}
			t.records[n.ID] = r
		}
		if r.incarnation != n.Incarnation {
			// A restart rarely repairs a link, so the node stays degraded, but only for the shortest period.
			r.incarnation, r.absentAt, r.count = n.Incarnation, s.Now, 0
		}
		if stalled || !alive[i] {
			r.absentAt = s.Now
		}
		r.stale, records[i] = s.Now-r.absentAt < staleLinksFor*unit, r
	}
	if len(t.records) > len(records) {
		maps.DeleteFunc(t.records, func(id ring.NodeID, _ *linkRecord) bool { return s.Map.IndexOf(id) == ring.None })
	}
	return records
}

// degradedChoice is one update of a LinkTracker. Its slices are by node index.
type degradedChoice struct {
	*State
	alive   []bool
	records []*linkRecord
	events  []DegradedEvent
}

// linkCover is a set of nodes that has an end of every bad link.
type linkCover struct {
	nodes []ring.Index
	slow  int // how many of them cover only slow links
}

// delay returns how long to wait for reports on other links, which may put the blame on the other end. A slow link
// fails no request, so it can wait longer.
func (c linkCover) delay(nodeTimeout time.Duration) time.Duration {
	if c.slow == len(c.nodes) {
		return 2 * LinkTimeout(nodeTimeout)
	}
	return LinkTimeout(nodeTimeout) / 2
}

// pick returns the nodes to drain, if that is within the limits. Several slow nodes indicate a slow network, which
// draining would only load further. It may modify links.
func (c *degradedChoice) pick(links linkSet) linkCover {
	if len(links) == 0 {
		return linkCover{}
	}
	blame := c.blame()
	if cover := c.cover(links, blame); cover.slow <= 1 && c.spare(cover.nodes) >= 0 {
		return cover
	}
	maps.DeleteFunc(links, func(_ nodePair, state LinkState) bool { return !state.broken() })
	if cover := c.cover(links, blame); c.spare(cover.nodes) >= 0 {
		return cover
	}
	return linkCover{}
}

// blame ranks the nodes for ties. The highest is picked first.
func (c *degradedChoice) blame() []int {
	awaited, ranks := c.awaitedNodes(), make([]int, len(c.records))
	for i, r := range c.records {
		n := &c.Map.Nodes[i]
		// The weightiest reason comes first.
		for _, reason := range []bool{r.picked, r.degraded, !awaited[i], n.ID != c.Self, !c.StateOf(n).Serving(), n.Draining || n.Weight == 0} {
			if ranks[i] *= 2; reason {
				ranks[i]++
			}
		}
	}
	return ranks
}

func (c *degradedChoice) cover(links linkSet, blame []int) (cover linkCover) {
	peers, uncovered := make([][]ring.Index, len(c.records)), make([]int, len(c.records))
	exempt := make([]bool, len(c.records))  // stale reports degrade no further node
	accused := make([]bool, len(c.records)) // by a current report
	for pair, state := range links {
		for k, end := range pair {
			accused[end] = accused[end] || !c.mayBeStale(pair, state)
			if r := c.records[end]; state.broken() && r.stale && !r.degraded {
				exempt[end] = true
			}
			peers[end] = append(peers[end], pair[1-k])
			uncovered[end]++
		}
	}
	for i, r := range c.records {
		exempt[i] = exempt[i] || !accused[i] && !r.degraded
	}
	for worst := worstNode(uncovered, blame, exempt); worst != ring.None; worst = worstNode(uncovered, blame, exempt) {
		broken := false
		for _, peer := range peers[worst] {
			if uncovered[peer] > 0 {
				uncovered[peer]--
				broken = broken || links[pairOf(worst, peer)].broken()
			}
		}
		uncovered[worst], cover.nodes = 0, append(cover.nodes, worst)
		if !broken {
			cover.slow++
		}
	}
	return cover
}

// worstNode returns the node with the most uncovered links, or ring.None.
func worstNode(uncovered, blame []int, exempt []bool) ring.Index {
	worst, most := ring.None, 0
	for i, n := range uncovered {
		if n == 0 || exempt[i] {
			continue
		}
		if n > most || n == most && blame[i] > blame[worst] {
			worst, most = ring.Index(i), n
		}
	}
	return worst
}

// spare returns how many more live nodes than picked may be degraded, so that a majority is neither that nor dead. A
// node that is down only because it cannot reach this leader is not dead.
func (c *degradedChoice) spare(picked []ring.Index) int {
	members, dead := 0, 0
	for i := range c.Map.Nodes {
		switch n := &c.Map.Nodes[i]; {
		case c.alive[i] || c.StateOf(n) != StateDown:
			members++
		case c.LastView[n.ID].ReplacedBy == "":
			members, dead = members+1, dead+1
		}
	}
	return (members-1)/2 - dead - len(picked)
}

// degrade marks the picked nodes. If that exceeds the limit, it releases nodes that are only waiting to recover.
func (c *degradedChoice) degrade(picked []ring.Index) {
	spare := c.spare(picked)
	for i, r := range c.records {
		switch needed := slices.Contains(picked, ring.Index(i)); {
		case needed && !r.degraded:
			r.degraded, r.degradedAt, r.count = true, c.Now, r.count+1
			c.events = append(c.events, DegradedEvent{c.Map.Nodes[i].Addr, r.recovery(c.NodeTimeout)})
		case !needed && r.degraded && c.alive[i]:
			if spare--; spare < 0 {
				c.release(i)
			}
		}
	}
}

// releaseRecovered releases the nodes that have been alive, not picked, and without a failed probe for long enough.
func (c *degradedChoice) releaseRecovered(picked []ring.Index) {
	for i, r := range c.records {
		r.picked = r.degraded && slices.Contains(picked, ring.Index(i))
	}
	doubted := make([]bool, len(c.records))
	c.eachLink(func(from, to ring.Index, state LinkState) {
		explained := !c.alive[to] || c.records[from].picked || c.records[to].picked
		if state == LinkDoubtful && !explained {
			doubted[from], doubted[to] = true, true
		}
	})
	for i, r := range c.records {
		unwell := r.picked || doubted[i] || !c.alive[i]
		switch overdue := c.Now - r.badAt - r.recovery(c.NodeTimeout); {
		case r.degraded && unwell:
			r.badAt = c.Now
		case r.degraded && overdue >= 0:
			c.release(i)
		case overdue >= failureRetention*LinkTimeout(c.NodeTimeout):
			r.count = 0
		}
	}
}

func (c *degradedChoice) release(i int) {
	if r := c.records[i]; r.degraded {
		r.degraded, r.picked = false, false
		c.events = append(c.events, DegradedEvent{Addr: c.Map.Nodes[i].Addr})
	}
}
