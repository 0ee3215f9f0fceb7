package control

import (
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// handoffBatchDelay is how long the leader collects handoff replies, to commit them in one batch. Primaries see a new
// map at about the same time, and each extra commit keeps the clients of unfinished handoffs waiting for milliseconds.
const handoffBatchDelay = 15 * time.Millisecond

// handoffBatchWait returns how much longer to wait for handoff replies: 0 if all have arrived or the deadline has
// passed. The caller must hold mu.
func (l *leadership) handoffBatchWait(now time.Duration) time.Duration {
	if now >= l.mu.handoffDeadline {
		return 0
	}
	m := l.mu.seen
	reports := make([]*Report, len(m.Nodes))
	for i := range m.Nodes {
		if v := l.mu.nodes[m.Nodes[i].ID]; v != nil {
			reports[i] = v.Report
		}
	}
	for slot := range l.mu.open.All() {
		r := reports[m.Slots[slot].Primary]
		if r == nil || r.Epoch < l.mu.since[slot] || !r.Released.Has(slot) && !r.Refused.Has(slot) {
			return l.mu.handoffDeadline - now
		}
	}
	return 0
}

// trackSlotChanges records the epochs at which handoffs began and replica sets changed. If maps were skipped, a change
// looks newer than it is, which only costs the primary one more report. The caller must hold mu.
func (l *leadership) trackSlotChanges(m *ring.Map) {
	old := l.mu.seen
	if old == m {
		return
	}
	changed := ring.EverySlot()
	if old != nil {
		changed, _ = m.Since(old.Epoch)
	}
	before, began := !l.mu.open.Empty(), false
	for i := range changed.All() {
		next := m.ID(m.Slots[i].Next)
		switch {
		case next == "":
			l.mu.since[i] = 0
		case old == nil || old.Epoch+1 != m.Epoch || old.ID(old.Slots[i].Next) != next || l.mu.since[i] == 0:
			l.mu.since[i] = m.Epoch
			began = true
		}
		l.mu.open.Set(i, next != "")
		if old == nil || old.Epoch+1 != m.Epoch || !controller.SameReplicas(old, m, i) {
			l.mu.replicasSince[i] = m.Epoch
		}
	}
	l.mu.seen = m
	if began && !before {
		l.mu.handoffDeadline = Mono() + handoffBatchDelay
	}
	for id := range l.mu.nodes {
		if m.IndexOf(id) == ring.None {
			delete(l.mu.nodes, id)
			delete(l.mu.requests, id)
		}
	}
}
