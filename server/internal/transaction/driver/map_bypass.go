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
const maxBypassed = 64

type bypass struct {
	last    *ring.Map    // map of the last BeforeMap
	pending atomic.Int32 // calls that the driver has not run yet
}

// BeforeMap gives up the slots that m takes away or gives a new term, and rolls back their unprepared changes. Call it
// before the replication streams adopt m.
func (d *Driver) BeforeMap(m *ring.Map) {
	before := d.bypass.last
	d.bypass.last = m
	d.callOrBypass(func() { d.dropLostSlots(m) }, func() bool { return before != nil && !d.loses(before, m) })
}

// loses reports whether m ends this node's term as primary of any slot.
func (d *Driver) loses(before, m *ring.Map) bool {
	was, self := before.IndexOf(d.opt.Self), m.IndexOf(d.opt.Self)
	for slot := range before.Slots {
		e, now := &before.Slots[slot], &m.Slots[slot]
		if isPrimary(e, was) && (!isPrimary(now, self) || now.Epoch != e.Epoch) {
			return true
		}
	}
	return false
}

// AfterMap adopts m after the replication streams have. When it returns, event loops may serve the gained slots.
func (d *Driver) AfterMap(m *ring.Map) {
	var locked []uint16 // new primary slots that must stay locked until the driver has the map
	d.callOrBypass(func() {
		d.setMap(m)
		d.store.ended = append(d.store.ended, locked...)
	}, func() bool {
		if d.handsOff(m) {
			return false
		}
		for slot := range d.unready(m) {
			if !d.store.locked.Has(slot) {
				d.store.lock(slot)
				locked = append(locked, slot)
			}
		}
		return true
	})
}

// handsOff reports whether m names a successor for any slot of this node.
func (d *Driver) handsOff(m *ring.Map) bool {
	self := m.IndexOf(d.opt.Self)
	for slot := range m.Slots {
		if e := &m.Slots[slot]; self != ring.None && e.Primary == self && e.Next != ring.None {
			return true
		}
	}
	return false
}

// callOrBypass is like call, but returns early if a command blocks the driver and pass returns true. pass may use the
// driver's state.
func (d *Driver) callOrBypass(fn func(), pass func() bool) {
	done := make(chan struct{})
	d.bypass.pending.Add(1)
	d.put(func(w *round) {
		w.calls = append(w.calls, func() {
			fn()
			d.bypass.pending.Add(-1)
			close(done)
		})
	})
	ticker := time.NewTicker(d.timeout() / tickDivisor)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-d.opt.Context.Done():
			return
		case <-ticker.C:
		}
		d.long.mu.Lock()
		passes := d.long.mu.runs && d.bypass.pending.Load() <= maxBypassed && pass()
		d.long.mu.Unlock()
		if passes {
			return
		}
	}
}
