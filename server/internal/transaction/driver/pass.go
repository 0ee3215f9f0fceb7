package driver

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// Maps that pass the driver.
//
// The node follows a new map only when the driver has. But one command on a very large collection keeps the driver for many seconds. If another node died meanwhile, this one would
// not take over its slots, and would go on waiting for it as a replica. So a map that takes no slot from this node does not wait for such a command. The driver follows it afterwards,
// as it does when the node has had no lease.
//
// A map with a handoff of this node does wait. The driver ends its round by the old map, and could give a transaction the slot that has just been found free and empty.

// maxPassed is how many calls of Leave and Follow may have passed the driver. Each keeps a map alive.
const maxPassed = 64

// passing is what Leave and Follow know of the maps that they have been given.
type passing struct {
	last    *ring.Map    // of Leave
	pending atomic.Int32 // calls that the driver has not done yet
}

// Leave has this node cease to be primary of slots that it is not by a map, or in another term. What transactions have changed there, and have not saved, is undone. It
// comes before the streams follow that map, and returns when that is done.
func (n *Driver) Leave(m *ring.Map) {
	before := n.passing.last
	n.passing.last = m
	n.callOrPass(func() { n.leave(m) }, func() bool { return before != nil && !n.loses(before, m) })
}

// loses reports whether this node is primary of a slot by one map, and not in the same term by a later one.
func (n *Driver) loses(before, m *ring.Map) bool {
	was, self := before.IndexOf(n.opt.Self), m.IndexOf(n.opt.Self)
	for slot := range before.Slots {
		if e, now := &before.Slots[slot], &m.Slots[slot]; was != ring.None && e.Primary == was && (self == ring.None || now.Primary != self || now.Epoch != e.Epoch) {
			return true
		}
	}
	return false
}

// Follow has transactions go by a map, which the streams to replicas follow already. When it returns, event loops may serve the slots that this node has gained by it.
func (n *Driver) Follow(m *ring.Map) {
	var taken []uint16 // they must not be given back before the driver knows the map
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

// handsOver reports whether a slot of this node has a next primary by a map.
func (n *Driver) handsOver(m *ring.Map) bool {
	self := m.IndexOf(n.opt.Self)
	for slot := range m.Slots {
		if e := &m.Slots[slot]; self != ring.None && e.Primary == self && e.Next != ring.None {
			return true
		}
	}
	return false
}

// callOrPass is call, but it also returns if the driver is kept by a command, and pass then returns true. pass may use the driver's state.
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
