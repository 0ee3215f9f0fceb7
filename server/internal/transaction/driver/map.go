package driver

import (
	"iter"
	"math/rand/v2"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// begin makes the driver's state.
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

// Owner is the place in the driver's map of a slot's primary. For the works of transactions, which the driver calls.
func (n *Driver) Owner(slot uint16) int { return int(n.m.Slots[slot].Primary) }

// leave is what the driver does for [Driver.Leave].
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
			n.keys.notes.Undo(&n.keys.ctx, slot)
			n.opt.Log.Drop(slot)
		}
		n.keys.notes.Abandon(slot) // the next primary decides about a part that was saved
		n.opt.Log.Lost(slot)
	})
}

// follow is what the driver does for [Driver.Follow].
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
	for slot := range n.unready(m) { // the lease may be back before the driver knows it
		n.keys.take(slot)
	}
}

// unready are the slots that this node gains by a map, and that event loops must keep off.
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

// mayServe reports whether the node has a lease for the slots that it has by the driver's map. A lease is for the newest map, which comes here a moment later. By that one, the
// node may have been deposed while it had none. A slot that it hands over does not count, if no transaction has it: none can get it.
func (n *Driver) mayServe() bool {
	if !n.opt.Leased() {
		return false
	}
	newest := n.opt.Newest() // after the lease was looked at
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

// adopt has the protocol go by the driver's map. Nothing is asked of it while the node has no lease. So this may come between Leave and Follow of the next map. Then the slots
// that were left stay so, as do those that are released.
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

// gainComing makes this node the primary of the slots that the map gives it, as soon as their keys are complete and their copies have been compared.
func (n *Driver) gainComing() {
	n.keys.waits.Store(true) // before they are looked at: the driver hears of what replicas answer from now on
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

// Release ends this node's time as primary of slots that it hands over, which no transaction has. The caller may have decided so by an older map. If the handoff has been
// called off since, the slot stays, and a transaction may have it by now.
//
// A slot stays released by all maps in which it is still on its way to a replica in sync, because the leader may give it away at any moment. An entry that this node added
// then would not reach the next primary. Their copies would differ, and the slot would have no replica until a new copy was made.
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
