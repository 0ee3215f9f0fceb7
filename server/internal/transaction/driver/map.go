package driver

import (
	"iter"
	"math/rand/v2"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

func (n *Driver) begin() {
	n.origin = rand.Uint64() | 1
	n.m = ring.NewMap()
	n.adopted, n.left = n.m, n.m
	n.born, n.begun, n.opening, n.peers = map[uint16]uint64{}, map[uint64][]*begun{}, map[uint16]*opening{}, map[ring.NodeID]*peer{}
	n.lanes.running = map[uint64]*batch{}
	n.keys.init(n)
	n.txn = txn.NewNode(txn.Options{
		Self: n.opt.Self, Origin: rand.Uint64() | 1, NodeTimeout: n.opt.NodeTimeout, Store: &n.keys, Scripts: (*holders)(n),
		HoldsList:   func() bool { return n.opt.Level() >= feature.HoldLists },
		BeforeGrant: n.keys.catchUp,
		Idle:        func(slot uint16) (uint64, bool) { return n.born[slot], n.own.Has(slot) },
	})
}

// Primary returns the node index of a slot's primary in the driver's map. Only the driver's goroutine may call it.
func (n *Driver) Owner(slot uint16) int { return int(n.m.Slots[slot].Primary) }

// dropLostSlots is the driver's side of [Driver.BeforeMap].
func (n *Driver) leave(m *ring.Map) {
	n.left = m
	self := m.IndexOf(n.opt.Self)
	had := n.own
	had.AddAll(&n.coming)
	for slot := range had.All() {
		if e := &m.Slots[slot]; self == ring.None || e.Primary != self || e.Epoch != n.m.Slots[slot].Epoch {
			n.lose(slot)
		}
	}
}

func (n *Driver) lose(slot uint16) {
	n.own.Remove(slot)
	n.coming.Remove(slot)
	delete(n.born, slot)
	n.unsafe.Delete(slot)
	n.calm.Delete(slot)
	delete(n.opening, slot)
	n.txn.Lose(slot)
	n.keys.ended = append(n.keys.ended, slot)
	n.keys.newsOf.Delete(slot)
	n.keys.under(slot, func() {
		if n.keys.taken.Get(slot) {
			n.keys.notes.Rollback(&n.keys.ctx, slot)
			n.opt.Log.Drop(slot)
		}
		n.keys.notes.Abandon(slot) // the next primary resolves a prepared transaction
		n.opt.Log.Lost(slot)
	})
}

// setMap is the driver's side of [Driver.AfterMap].
func (n *Driver) follow(m *ring.Map) {
	was := n.released
	for slot := range was.All() {
		e := &m.Slots[slot]
		n.released.Set(slot, e.Epoch == n.m.Slots[slot].Epoch && e.Next != ring.None && e.IsInSync(e.Next))
	}
	n.m = m
	if n.mayServe() {
		n.adopt()
		return
	}
	for slot := range n.unready(m) { // the lease may return before the driver notices
		n.keys.take(slot)
	}
}

// unready yields the slots gained by m that event loops must not serve yet.
func (n *Driver) unready(m *ring.Map) iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		self := m.IndexOf(n.opt.Self)
		for slot := range uint16(ring.Slots) {
			if self != ring.None && m.Slots[slot].Primary == self && !n.own.Has(slot) && n.opt.Log.Unready(slot) && !yield(slot) {
				return
			}
		}
	}
}

// mayServe reports whether the lease covers the driver's slots. The lease applies to the newest map, which may have
// deposed this node. A quiescent slot in a handoff is exempt, because no transaction can lock it.
func (n *Driver) mayServe() bool {
	if !n.opt.Leased() {
		return false
	}
	newest := n.opt.Newest() // must be read after the lease
	if newest == n.m || n.checked == [2]*ring.Map{n.m, newest} {
		return true
	}
	self := n.m.IndexOf(n.opt.Self)
	changed, _ := newest.Since(n.m.Epoch)
	for slot := range changed.All() {
		was := &n.m.Slots[slot]
		if self != ring.None && was.Primary == self && was.Epoch != newest.Slots[slot].Epoch && (was.Next == ring.None || !n.txn.Quiet(slot)) {
			return false
		}
	}
	n.checked = [2]*ring.Map{n.m, newest}
	return true
}

// adopt passes the driver's map to the state machine. That waits for a lease, so it may fall between BeforeMap and
// AfterMap of the next map. Slots that were dropped or released meanwhile are not gained again.
func (n *Driver) adopt() {
	m := n.m
	n.adopted = m
	n.txn.Follow(m)
	self := m.IndexOf(n.opt.Self)
	for slot := range uint16(ring.Slots) {
		if e := &m.Slots[slot]; self != ring.None && e.Primary == self && e.Epoch == n.left.Slots[slot].Epoch && !n.own.Has(slot) && !n.released.Has(slot) {
			n.coming.Add(slot)
		}
	}
	n.gainComing()
}

// finishPromotions takes over the gained slots whose backlog is applied and whose replicas are attached.
func (n *Driver) gainComing() {
	n.keys.waits.Store(true) // set first, so that no acknowledgement is missed
	n.anyComing = false
	behind := false
	for slot := range n.coming.All() {
		taken := n.keys.taken.Has(slot)
		if n.opt.Log.Coming(slot) {
			if n.anyComing = true; !taken && n.opt.Log.Unready(slot) {
				n.keys.take(slot)
			}
			behind = behind || n.opt.Log.Behind(slot)
			continue
		}
		if n.gain(slot); taken {
			n.keys.ended = append(n.keys.ended, slot)
		}
		n.sendBackEarly()
	}
	if now := clock.Mono(); behind && now-n.AtWork() >= n.opt.NodeTimeout/atWorkPart {
		n.tellAtWork(now)
	}
}

func (n *Driver) gain(slot uint16) {
	n.coming.Remove(slot)
	n.own.Add(slot)
	var c txn.Copy
	var fresh bool
	n.keys.under(slot, func() { c, fresh = n.opt.Log.Gained(slot, n.m) })
	if fresh {
		n.born[slot] = n.m.Slots[slot].Epoch
	} else if c.Born != 0 {
		n.born[slot] = c.Born
	}
	if fresh || !c.Plain() {
		n.txn.Gain(slot, c, fresh)
	}
}

// Release gives up quiescent slots for a handoff. It skips those whose handoff has been cancelled meanwhile.
//
// A slot stays released as long as its successor is in sync, because the leader may complete the handoff at any time. A
// later entry would not reach the new primary, and would force a full sync.
func (n *Driver) Release(slots []uint16) {
	n.call(func() {
		for _, slot := range slots {
			if n.m.Slots[slot].Next != ring.None && n.txn.Quiet(slot) {
				n.lose(slot)
				n.released.Add(slot)
			}
		}
	})
}
