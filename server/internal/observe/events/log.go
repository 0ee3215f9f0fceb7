// Package events serves the "events" view: recent node failures, failovers, drains and rebalances.
//
// Every node derives the events from the cluster maps and node states that it receives anyway. The view merges the logs
// of all nodes, so an event is kept as long as one node that saw it is running.
package events

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// maxEvents limits a node's log, and the view. The oldest events are dropped.
const maxEvents = 256

// The kinds of events.
const (
	kindDown         = "down"
	kindUp           = "up"
	kindFailover     = "failover"
	kindDrain        = "drain"
	kindRebalance    = "rebalance"
	kindRebalanceEnd = "rebalance-end"
)

// event is an entry of the view. Its JSON names are a public interface.
type event struct {
	TimeMilli int64  `json:"time_ms"`
	Kind      string `json:"kind"`
	Node      string `json:"node"` // address; empty for a rebalance
	Text      string `json:"text"`
}

// observation is one node's record of an event, which happened between AfterMilli and TimeMilli.
type observation struct {
	event
	AfterMilli int64 `json:"after_ms"`
}

// Log holds the events that this node has seen. The zero value is ready for concurrent use.
type Log struct {
	mu struct {
		sync.Mutex // leaf lock
		list       []observation
		at         int64     // Unix ms of the last update
		m          *ring.Map // as of the last update; nil before the first
		counts     []ring.Count
		down       map[ring.NodeID]bool
	}
}

// Update records what has changed since the previous call. Call it only while the node holds a lease: otherwise m and
// view may be stale.
func (l *Log) Update(now time.Time, m *ring.Map, view *control.View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.mu.m
	if m.Epoch < view.Epoch || old != nil && m.Epoch < old.Epoch {
		return
	}
	if old == nil {
		l.mu.m, l.mu.counts, l.mu.down = m, m.Counts(), map[ring.NodeID]bool{}
	}
	var changes []event
	if m != l.mu.m {
		changes = append(l.nodeChanges(m), rebalanceChanges(l.mu.m.Rebalance, m.Rebalance)...)
	}
	changes = append(l.stateChanges(m, view), changes...) // a failure precedes its failover
	if old != nil {
		for _, e := range changes {
			e.TimeMilli = now.UnixMilli()
			l.mu.list = append(l.mu.list, observation{e, l.mu.at})
		}
		l.mu.list = newest(l.mu.list)
	}
	l.mu.at, l.mu.m = now.UnixMilli(), m
}

func newest[T any](list []T) []T { return slices.Delete(list, 0, max(0, len(list)-maxEvents)) }

func nodeEvent(kind string, n *ring.Node, what string) event {
	return event{Kind: kind, Node: n.Addr, Text: n.Addr + " " + what}
}

// stateChanges returns the nodes that went down or came back, and updates l.mu.down.
func (l *Log) stateChanges(m *ring.Map, view *control.View) (changes []event) {
	for i := range m.Nodes {
		n := &m.Nodes[i]
		switch v, wasDown := view.Nodes[n.ID], l.mu.down[n.ID]; {
		case v.State == control.StateDown && !wasDown:
			l.mu.down[n.ID] = true
			changes = append(changes, nodeEvent(kindDown, n, "went down"))
		case v.State != control.StateDown && wasDown && v.PID != 0: // a new leader lists nodes before they report
			delete(l.mu.down, n.ID)
			changes = append(changes, nodeEvent(kindUp, n, "is up again"))
		}
	}
	return changes
}

// nodeChanges compares the nodes of m with those of the previous map, and updates l.mu.counts.
func (l *Log) nodeChanges(m *ring.Map) (changes []event) {
	old, oldCounts := l.mu.m, l.mu.counts
	l.mu.counts = m.Counts()
	for i := range m.Nodes {
		n := &m.Nodes[i]
		was := old.IndexOf(n.ID)
		if was == ring.None {
			changes = append(changes, nodeEvent(kindUp, n, "joined the cluster"))
			continue
		}
		before := old.Node(was)
		if before.Incarnation != 0 && n.Incarnation > before.Incarnation && !l.mu.down[n.ID] {
			changes = append(changes, nodeEvent(kindUp, n, "restarted"))
		}
		switch {
		case n.Draining && !before.Draining:
			changes = append(changes, nodeEvent(kindDrain, n, "started draining"))
		case before.Draining && !n.Draining:
			changes = append(changes, nodeEvent(kindDrain, n, "is no longer drained"))
		case !n.Draining && oldCounts[was].Primaries > 0 && l.mu.counts[i].Primaries == 0:
			changes = append(changes, nodeEvent(kindFailover, n, "failed over: its slots have new primaries"))
		}
	}
	for i := range old.Nodes {
		if n := &old.Nodes[i]; m.IndexOf(n.ID) == ring.None {
			delete(l.mu.down, n.ID)
			changes = append(changes, nodeEvent(kindDrain, n, "was removed from the cluster"))
		}
	}
	return changes
}

// rebalanceChanges compares the rebalances of two maps. Either may be nil.
func rebalanceChanges(old, r *ring.Rebalance) (changes []event) {
	if r == nil {
		return nil
	}
	isNew := old == nil || old.ID != r.ID
	if isNew {
		changes = append(changes, event{Kind: kindRebalance, Text: fmt.Sprintf("Rebalance started: %d slots to move", r.Slots)})
	}
	if !r.Running() && (isNew || old.Running()) {
		changes = append(changes, event{Kind: kindRebalanceEnd, Text: fmt.Sprintf("Rebalance %s: %d of %d slots moved", r.State, r.SlotsDone, r.Slots)})
	}
	return changes
}

func (l *Log) observations() []observation {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.mu.list)
}
