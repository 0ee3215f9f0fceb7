package driver

import (
	"cmp"
	"iter"
	"math/rand/v2"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

func (d *Driver) init() {
	d.origin, d.txnOrigin = rand.Uint64()|1, rand.Uint64()|1
	d.m = ring.NewMap()
	d.adopted, d.incoming = d.m, d.m
	d.resetTerms, d.requests, d.turns, d.peers = map[uint16]uint64{}, map[requestKey]*pendingRequest{}, map[uint16]*turn{}, map[ring.NodeID]*peer{}
	d.groups.running, d.primary = map[uint64]*groupCommit{}, d.Primary
	d.store.init(d)
	d.txn = txn.New(txn.Options{
		Self: d.opt.Self, Origin: d.txnOrigin, NodeTimeout: d.opt.NodeTimeout, Store: &d.store, Scripts: (*scriptHooks)(d),
		OneRound:     func() bool { return d.opt.Level() >= feature.OneRound },
		Clock:        wallClock{d.opt.Keyspace},
		BeforeGrant:  d.store.catchUp,
		LockChannels: d.store.lockChannels,
		Idle:         func(slot uint16) (uint64, bool) { return d.resetTerms[slot], d.own.Has(slot) },
	})
}

// Primary returns the node index of a slot's primary in the driver's map. It may be called only during a round.
func (d *Driver) Primary(slot uint16) int { return int(d.m.Slots[slot].Primary) }

// timeout returns the protocol's node timeout. All nodes use the shortest, so that keepalives suit every peer.
func (d *Driver) timeout() time.Duration {
	return cmp.Or(time.Duration(d.shortestTimeout.Load()), d.opt.NodeTimeout)
}

// dropLostSlots is the driver's side of [Driver.BeforeMap].
func (d *Driver) dropLostSlots(m *ring.Map) {
	d.incoming = m
	self := m.IndexOf(d.opt.Self)
	had := d.own
	had.AddAll(&d.promoting)
	for slot := range had.All() {
		if e := &m.Slots[slot]; self == ring.None || e.Primary != self || e.Epoch != d.m.Slots[slot].Epoch {
			d.lose(slot)
		}
	}
}

func (d *Driver) lose(slot uint16) {
	d.store.abandonStep(slot)
	d.own.Remove(slot)
	d.promoting.Remove(slot)
	delete(d.resetTerms, slot)
	d.urgentAcks.Delete(slot)
	d.lazyAcks.Delete(slot)
	delete(d.turns, slot)
	d.txn.Lose(slot)
	d.store.unlockChannels(slot)
	d.store.ended = append(d.store.ended, slot)
	d.store.eventsOf.Delete(slot)
	d.store.withLatch(slot, func() {
		if d.store.locked.Get(slot) {
			d.store.undoLog.Rollback(&d.store.ctx, slot)
			d.opt.Log.Discard(slot)
		}
		if d.store.locked.Has(slot) {
			d.opt.Keyspace.TxnLock(slot) // also against blocked commands whose turn it was
		}
		if d.opt.Log.Suspend(slot) { // the keys remain as a stale copy, which must have no undecided changes
			d.store.undoLog.RollbackKeys(&d.store.ctx, slot)
		}
		d.store.undoLog.Abandon(slot) // the next primary resolves a prepared transaction
		d.opt.Log.Demote(slot)
	})
}

// setMap is the driver's side of [Driver.AfterMap].
func (d *Driver) setMap(m *ring.Map) {
	was := d.released
	for slot := range was.All() {
		e := &m.Slots[slot]
		d.released.Set(slot, e.Epoch == d.m.Slots[slot].Epoch && e.Next != ring.None && e.IsInSync(e.Next))
	}
	d.m = m
	if d.mayServe() {
		d.adopt()
		return
	}
	for slot := range d.unready(m) { // lock them now: event loops may see the lease return before the driver
		d.store.lockUntilReady(slot)
	}
}

// unready yields the slots gained by m that event loops must not serve yet.
func (d *Driver) unready(m *ring.Map) iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		self := m.IndexOf(d.opt.Self)
		for slot := range uint16(ring.Slots) {
			gained := isPrimary(&m.Slots[slot], self) && !d.own.Has(slot)
			if gained && d.opt.Log.Unready(slot) && !yield(slot) {
				return
			}
		}
	}
}

// isPrimary reports whether node, which may be ring.None, is the primary of a slot.
func isPrimary(slot *ring.Slot, node ring.Index) bool {
	return node != ring.None && slot.Primary == node
}

// mayServe reports whether the lease covers the driver's slots. The lease applies to the newest map, which may have
// deposed this node. A quiescent slot in a handoff is exempt, because no transaction can lock it.
func (d *Driver) mayServe() bool {
	if !d.opt.Leased() {
		return false
	}
	newest := d.opt.Newest() // must be read after the lease
	if newest == d.m || d.checked == [2]*ring.Map{d.m, newest} {
		return true
	}
	self := d.m.IndexOf(d.opt.Self)
	changed, _ := newest.Since(d.m.Epoch)
	for slot := range changed.All() {
		was := &d.m.Slots[slot]
		termEnded := isPrimary(was, self) && was.Epoch != newest.Slots[slot].Epoch
		if termEnded && (was.Next == ring.None || !d.txn.Quiescent(slot)) {
			return false
		}
	}
	d.checked = [2]*ring.Map{d.m, newest}
	return true
}

// adopt passes the driver's map to the state machine. That waits for a lease, so it may fall between BeforeMap and
// AfterMap of the next map. Slots that were dropped or released meanwhile are not gained again.
func (d *Driver) adopt() {
	m := d.m
	d.adopted = m
	d.shortestTimeout.Store(int64(nodetimeout.InCluster(m, d.opt.NodeTimeout).Shortest))
	d.txn.SetNodeTimeout(d.timeout())
	d.txn.SetMap(m)
	self := m.IndexOf(d.opt.Self)
	for slot := range uint16(ring.Slots) {
		e := &m.Slots[slot]
		staysPrimary := isPrimary(e, self) && e.Epoch == d.incoming.Slots[slot].Epoch
		if staysPrimary && !d.own.Has(slot) && !d.released.Has(slot) {
			d.promoting.Add(slot)
		}
	}
	d.finishPromotions()
}

// finishPromotions takes over the gained slots whose backlog is applied and whose replicas are attached.
func (d *Driver) finishPromotions() {
	d.store.waits.Store(true) // set first, so that no acknowledgement is missed
	d.anyPromoting = false
	behind := false
	for slot := range d.promoting.All() {
		locked := d.store.locked.Has(slot)
		if d.opt.Log.Promoting(slot) {
			if d.anyPromoting = true; !locked && d.opt.Log.Unready(slot) {
				d.store.lockUntilReady(slot)
			}
			behind = behind || d.opt.Log.HasBacklog(slot)
			continue
		}
		if d.gain(slot); locked {
			d.store.ended = append(d.store.ended, slot)
		}
		d.sendBackEarly()
	}
	if now := clock.Mono(); behind && now-d.LastActivity() >= d.timeout()/heartbeatDivisor {
		d.sendHeartbeat(now)
	}
}

func (d *Driver) gain(slot uint16) {
	d.promoting.Remove(slot)
	d.own.Add(slot)
	var c txn.SlotState
	var fresh bool
	d.store.withLatch(slot, func() { c, fresh = d.opt.Log.Promote(slot, d.m) })
	if fresh {
		d.resetTerms[slot] = d.m.Slots[slot].Epoch
	} else if c.ResetTerm != 0 {
		d.resetTerms[slot] = c.ResetTerm
	}
	if fresh || !c.Empty() {
		d.txn.Gain(slot, c, fresh)
	}
}

// Release gives up quiescent slots for a handoff. It skips those whose handoff has been cancelled meanwhile.
//
// A slot stays released as long as its successor is in sync, because the leader may complete the handoff at any time. A
// later entry would not reach the new primary, and would force a full sync.
func (d *Driver) Release(slots []uint16) {
	d.call(func() {
		for _, slot := range slots {
			if d.m.Slots[slot].Next != ring.None && d.txn.Quiescent(slot) {
				d.lose(slot)
				d.released.Add(slot)
			}
		}
	})
}
