package driver

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// A new map normally waits for the driver, so one long command would delay another node's failover. Therefore a map
// that takes no slot from this node bypasses a blocked driver, which adopts it later. A map with a handoff from this
// node must wait, because the driver could still lock a slot that was just found free and empty.

// maxBypassed limits the pending calls of BeforeMap and AfterMap, each of which pins a map.
const maxPassed = 64

type passing struct {
	last    *ring.Map    // map of the last BeforeMap
	pending atomic.Int32 // calls that the driver has not run yet
}

// BeforeMap gives up the slots that m takes away or gives a new term, and rolls back their unprepared changes. Call it
// before the replication streams adopt m.
func (n *Driver) Leave(m *ring.Map) {
	before := n.passing.last
	n.passing.last = m
	n.callOrPass(func() { n.leave(m) }, func() bool { return before != nil && !n.loses(before, m) })
}

// loses reports whether m ends this node's term as primary of any slot.
func (n *Driver) loses(before, m *ring.Map) bool {
	was, self := before.IndexOf(n.opt.Self), m.IndexOf(n.opt.Self)
	for slot := range before.Slots {
		if e, now := &before.Slots[slot], &m.Slots[slot]; was != ring.None && e.Primary == was && (self == ring.None || now.Primary != self || now.Epoch != e.Epoch) {
			return true
		}
	}
	return false
}

// AfterMap adopts m after the replication streams have. When it returns, event loops may serve the gained slots.
func (n *Driver) Follow(m *ring.Map) {
	var taken []uint16 // must stay locked until the driver has the map
	n.callOrPass(func() {
		n.follow(m)
		n.keys.ended = append(n.keys.ended, taken...)
	}, func() bool {
		if n.handsOver(m) {
			return false
		}
		for slot := range n.unready(m) {
			if !n.keys.taken.Has(slot) {
				n.keys.keepOff(slot)
				taken = append(taken, slot)
			}
		}
		return true
	})
}

// handsOff reports whether m names a successor for any slot of this node.
func (n *Driver) handsOver(m *ring.Map) bool {
	self := m.IndexOf(n.opt.Self)
	for slot := range m.Slots {
		if e := &m.Slots[slot]; self != ring.None && e.Primary == self && e.Next != ring.None {
			return true
		}
	}
	return false
}

// callOrBypass is like call, but returns early if a command blocks the driver and pass returns true. pass may use the
// driver's state.
func (n *Driver) callOrPass(fn func(), pass func() bool) {
	done := make(chan struct{})
	n.passing.pending.Add(1)
	n.put(func(w *round) {
		w.calls = append(w.calls, func() {
			fn()
			n.passing.pending.Add(-1)
			close(done)
		})
	})
	look := time.NewTicker(n.opt.NodeTimeout / tickPart)
	defer look.Stop()
	for {
		select {
		case <-done:
			return
		case <-n.opt.Context.Done():
			return
		case <-look.C:
		}
		n.long.mu.Lock()
		passes := n.long.mu.runs && n.passing.pending.Load() <= maxPassed && pass()
		n.long.mu.Unlock()
		if passes {
			return
		}
	}
}
