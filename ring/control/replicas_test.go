package control

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// syncReporter makes a test node report all its replicas as synced, and records its acknowledged reports.
type syncReporter struct {
	node    atomic.Pointer[Plane] // nil until the node has started
	mu      sync.Mutex
	reports []Report
	leaving bool
	n       uint64
}

// with installs y's callbacks on x.
func (y *syncReporter) with(x *testNode) *testNode {
	x.tune = func(cfg *Config) {
		cfg.Replicas = 1
		cfg.OnReportAcked = func(r Report) {
			y.mu.Lock()
			defer y.mu.Unlock()
			y.reports = append(y.reports, r)
		}
		cfg.Report = func() Report { return y.report(x) }
	}
	return x
}

// start starts the node, for the first time or again.
func (y *syncReporter) start(x *testNode) {
	y.node.Store(nil)
	x.mustStart()
	y.node.Store(x.node)
}

func (y *syncReporter) report(x *testNode) Report {
	r := x.report()
	y.mu.Lock()
	defer y.mu.Unlock()
	y.n++
	r.Leaving = y.leaving
	node := y.node.Load()
	if node == nil {
		return r
	}
	r.Numbers = map[ring.NodeID]uint64{node.Self(): y.n}
	r.Synced, r.Incarnations = map[ring.NodeID]SlotSet{}, map[ring.NodeID]uint64{}
	m := node.Map()
	self := m.IndexOf(node.Self())
	for i := range m.Slots {
		slot := &m.Slots[i]
		if self == ring.None || slot.Primary != self {
			continue
		}
		for _, c := range slot.Copies() {
			if !slot.IsInSync(c) {
				addTo(r.Synced, m.ID(c), uint16(i))
				r.Incarnations[m.ID(c)] = m.Nodes[c].Incarnation
			}
		}
	}
	return r
}

func addTo(sets map[ring.NodeID]SlotSet, id ring.NodeID, slot uint16) {
	set := sets[id]
	set.Add(slot)
	sets[id] = set
}

// formSyncing starts a cluster with evenly spread slots, each with one in-sync replica.
func formSyncing(t *testing.T, n int) ([]*testNode, []*syncReporter) {
	t.Helper()
	var nodes []*testNode
	var says []*syncReporter
	for len(nodes) < n {
		x := newTestNode(t)
		if len(nodes) > 0 {
			x.join = []string{nodes[0].addr()}
		}
		y := &syncReporter{}
		nodes, says = append(nodes, y.with(x)), append(says, y)
		y.start(x)
	}
	ready(t, nodes...)
	settled(t, nodes...)
	// Wait for both conditions: slots are replicated to their target long before all have moved.
	wait(t, "even shares, and an in-sync replica of every slot", func() bool { return spread(nodes) && complete(nodes[0].node.Map()) })
	return nodes, says
}

// spread reports whether each node is within 5% of its share of primary slots, according to its own map.
func spread(nodes []*testNode) bool {
	fair := ring.Slots / len(nodes)
	for _, x := range nodes {
		if n := x.slots(); n < fair*95/100 || n > fair*105/100 {
			return false
		}
	}
	return true
}

func complete(m *ring.Map) bool {
	for i := range m.Slots {
		if s := &m.Slots[i]; s.Next != ring.None || s.ReplicaCount != 1 || s.InSync != 1 {
			return false
		}
	}
	return true
}

// TestFailover checks that the slots of a crashed or restarted node fail over and are replicated again.
func TestFailover(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		nodes, says := formSyncing(t, 3)
		dead := without(nodes, leading(nodes...))[0]
		rest, deads := without(nodes, dead), says[slices.Index(nodes, dead)]
		id := dead.node.Self()
		before := dead.node.Map()
		took := func(what string) {
			t.Logf("%s after %v", what, wait(t, what, func() bool {
				m := rest[0].node.Map()
				for i := range m.Slots {
					if m.ID(m.Slots[i].Primary) == id {
						return false
					}
				}
				return true
			}))
		}
		dead.kill()
		took("other primaries than a dead node")
		after := rest[0].node.Map()
		for i := range after.Slots {
			old, now := &before.Slots[i], &after.Slots[i]
			if before.ID(old.Primary) == id && after.ID(now.Primary) != before.ID(old.Replicas[0]) && now.Fresh {
				t.Fatalf("slot %d restarts empty, and %s had an in-sync replica", i, before.ID(old.Replicas[0]).Short())
			}
		}
		deads.start(dead)
		ready(t, dead)
		wait(t, "in-sync replicas", func() bool { return complete(rest[0].node.Map()) })
		if got := rest[0].node.Map(); got.Nodes[got.IndexOf(id)].Incarnation != dead.node.dir.Incarnation() {
			t.Errorf("the map has incarnation %d", got.Nodes[got.IndexOf(id)].Incarnation)
		}

		// Restart the node before its failure is detected.
		had := dead.node.Map().Epoch
		dead.kill()
		deads.start(dead)
		ready(t, dead)
		m := rest[0].node.Map()
		if m.Nodes[m.IndexOf(id)].Incarnation != dead.node.dir.Incarnation() {
			t.Errorf("the node has a lease, and the map has incarnation %d", m.Nodes[m.IndexOf(id)].Incarnation)
		}
		for i := range m.Slots {
			if s := &m.Slots[i]; m.ID(s.Primary) == id && s.Epoch <= had && !s.Fresh {
				t.Fatalf("slot %d is still served by the node, which has lost it", i)
			}
		}
		wait(t, "in-sync replicas again", func() bool { return complete(rest[0].node.Map()) })
	})
}

// TestOnReportAcked checks that reports are acknowledged in order and at most once.
func TestOnReportAcked(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		_, says := formSyncing(t, 2)
		for _, y := range says {
			wait(t, "several reports heard", func() bool {
				y.mu.Lock()
				defer y.mu.Unlock()
				return len(y.reports) > 5
			})
			y.mu.Lock()
			last := uint64(0)
			for _, r := range y.reports {
				for _, n := range r.Numbers {
					if n <= last {
						t.Errorf("report %d is heard after report %d", n, last)
					}
					last = n
				}
			}
			y.mu.Unlock()
		}
	})
}

// TestLeaving checks that Failover and Report.Leaving hand off a node's slots, and that the view shows completion.
func TestLeaving(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes, says := formSyncing(t, 3)
		for _, x := range nodes {
			x.mu.Lock()
			clear(x.keys)
			x.mu.Unlock()
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		id := nodes[1].node.Self()
		if n, err := nodes[2].node.Failover(ctx, id); err != nil || n.Slots < 5000 || n.Stuck != 0 {
			t.Errorf("a failover of %d slots, %v", n, err)
		}
		if n, err := nodes[0].node.Failover(ctx, ring.NewNodeID()); err == nil {
			t.Errorf("a failover of no node: %d slots", n)
		}
		says[1].mu.Lock()
		says[1].leaving = true
		says[1].mu.Unlock()
		nodes[1].node.Kick()
		took := wait(t, "nothing left to hand over", func() bool {
			v := nodes[1].node.View().Nodes[id]
			return v.Leaving && v.ToHandOver == 0
		})
		t.Logf("handed over after %v", took)
		wait(t, "all slots elsewhere", func() bool { return nodes[1].slots() == 0 })
	})
}

// TestDrain checks that a draining node hands off all its slots, and gets none until the mark is cleared.
func TestDrain(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		nodes, _ := formSyncing(t, 3)
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		id := nodes[1].node.Self()
		h, err := nodes[2].node.Drain(ctx, id, true)
		if err != nil || h.Slots < 5000 || h.Stuck != 0 {
			t.Fatalf("a drain of %+v, %v", h, err)
		}
		done := func() bool {
			v := nodes[0].node.View().Nodes[id]
			return v.State == StateDraining && v.ToHandOver == 0 && nodes[1].slots() == 0 && complete(nodes[0].node.Map())
		}
		wait(t, "all slots elsewhere, each with a replica", done)
		if h, err = nodes[1].node.Drain(ctx, id, true); err != nil || h != (Handover{}) {
			t.Errorf("again: %+v, %v", h, err)
		}
		if _, err := nodes[0].node.Drain(ctx, ring.NewNodeID(), true); err == nil {
			t.Error("a drain of no node")
		}
		wait(t, "it to stay so", done)
		for _, x := range nodes {
			x.mu.Lock()
			clear(x.keys)
			x.mu.Unlock()
		}
		if _, err := nodes[2].node.Drain(ctx, id, false); err != nil {
			t.Fatal(err)
		}
		wait(t, "empty slots to come back", func() bool {
			return nodes[2].node.View().Nodes[id].State == StateUp && nodes[1].slots() > 5000
		})
	})
}

// TestOldCopyOfADirectory checks that a node with an outdated incarnation gets an error instead of a lease.
func TestOldCopyOfADirectory(t *testing.T) {
	l := &leadership{plane: &Plane{}}
	m, err := ring.NewMap().Apply(ring.AddNode{Node: ring.Node{ID: id("a"), Addr: "h:7000", Bus: "h:17000", Weight: 1, Incarnation: 7}})
	if err != nil {
		t.Fatal(err)
	}
	l.plane.cur.Store(m)
	node := m.Nodes[0]
	node.Incarnation = 6
	_, err = l.lease(context.Background(), leaseRequest{Node: node})
	if err == nil || errors.Is(err, controller.ErrNotMember) {
		t.Errorf("it got %v", err)
	}
}

// TestStaleReports checks that the leader ignores reordered requests, and Report.Synced addressed to another term.
func TestStaleReports(t *testing.T) {
	l := &leadership{plane: &Plane{}, term: 4, events: make(chan struct{}, 1)}
	l.plane.cfg.NodeTimeout = time.Second
	l.mu.nodes, l.mu.requests = map[ring.NodeID]*Liveness{}, map[ring.NodeID]uint64{}
	claim := func(inc, number, term uint64) bool {
		return l.recordRequest(0, leaseRequest{
			Node: ring.Node{ID: id("a"), Incarnation: inc}, Number: number, Term: term,
			Report: Report{PID: int(number), Synced: map[ring.NodeID]SlotSet{id("b"): {1}}},
		})
	}
	for _, step := range []struct {
		inc, number, term uint64
		noted, counts     bool
	}{
		{1, 1, 0, true, false},
		{1, 2, 4, true, true},
		{1, 2, 4, true, true}, // a duplicate over another connection
		{1, 1, 4, false, true},
		{1, 4, 3, true, false},
		{1, 3, 4, false, false},
		{2, 1, 4, true, true},
		{1, 9, 4, false, true},
	} {
		before := l.mu.nodes[id("a")]
		var was *Report
		if before != nil {
			was = before.Report
		}
		noted := claim(step.inc, step.number, step.term)
		now := l.mu.nodes[id("a")].Report
		if noted != step.noted || (len(now.Synced) > 0) != step.counts || !noted && now != was {
			t.Errorf("request %d of process %d in term %d: noted %v, claims %v", step.number, step.inc, step.term, noted, now.Synced)
		}
	}
}

// TestOneWayPartition checks that a node's requests count only while it receives the replies.
func TestOneWayPartition(t *testing.T) {
	l := &leadership{plane: &Plane{}, term: 4, events: make(chan struct{}, 1)}
	l.plane.cfg.NodeTimeout = time.Second
	l.mu.nodes, l.mu.requests = map[ring.NodeID]*Liveness{}, map[ring.NodeID]uint64{}
	for _, step := range []struct {
		inc, number, answered, by uint64
		counts                    bool
	}{
		{1, 7, 6, 3, false}, // the last reply came from the previous leader
		{1, 8, 7, 4, true},
		{1, 9, 8, 4, true},
		{1, 10, 8, 4, false}, // the reply to 9 was lost
		{1, 9, 8, 4, true},   // a duplicate of 9
		{1, 11, 8, 4, false},
		{1, 12, 11, 4, true}, // the reply to 11 arrived
		{1, 13, 12, 5, false},
		{2, 1, 0, 0, false}, // a new incarnation
		{2, 2, 1, 4, true},
		{2, 3, 1, 4, false},
	} {
		req := leaseRequest{
			Node: ring.Node{ID: id("a"), Incarnation: step.inc}, Number: step.number, Answered: step.answered, AnsweredBy: step.by,
		}
		if l.receivesReplies(req) != step.counts {
			t.Errorf("request %d of process %d, which has an answer to %d: counts %v", step.number, step.inc, step.answered, !step.counts)
		}
		if step.counts {
			l.recordRequest(0, req)
		}
	}
}
