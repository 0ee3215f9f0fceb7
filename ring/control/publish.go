package control

import (
	"context"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

type subscriber struct {
	fn    func(*ring.Map)
	epoch uint64 // epoch of the last map delivered
}

// Subscribe registers fn to receive the current map, if any, and each new one, in order and never concurrently.
// Intermediate maps are skipped if fn is slow.
func (pl *Plane) Subscribe(fn func(*ring.Map)) {
	pl.subs.Lock()
	pl.subs.list = append(pl.subs.list, &subscriber{fn: fn})
	pl.subs.Unlock()
	signal(pl.changed)
}

// Kick sends the next report to the leader without waiting for the renewal interval.
func (pl *Plane) Kick() { signal(pl.lease.kick) }

// ReplyToHandoffs reports this node's decisions on the outgoing handoffs (Slot.Next) in the map at epoch.
//
// A released slot must be empty or fully replicated to the target, and the caller must hold its requests until a map
// without that handoff arrives. A refused slot has keys and is still served; the leader cancels its handoff. A reply
// based on a map older than the slot's current handoff is ignored, and the caller must decide again.
//
// Clients are waiting for released slots, so each call sends a report immediately. Batch as many slots as possible.
func (pl *Plane) ReplyToHandoffs(epoch uint64, released, refused []uint16) {
	pl.pub.Lock()
	pl.markLocked(epoch, released, true)
	pl.markLocked(epoch, refused, false)
	pl.pub.Unlock()
	signal(pl.lease.handoffReplied)
}

func (pl *Plane) markLocked(epoch uint64, slots []uint16, released bool) {
	for _, slot := range slots {
		if since := pl.pub.since[slot]; since != 0 && epoch >= since {
			pl.pub.marks[slot] = released
		}
	}
}

// publish installs m unless it is outdated, which can happen because maps come from both Raft and lease replies.
func (pl *Plane) publish(m *ring.Map) {
	pl.pub.Lock()
	old := pl.cur.Load()
	if m.Epoch <= old.Epoch {
		pl.pub.Unlock()
		return
	}
	self := m.IndexOf(pl.Self())
	gap := m.Epoch != old.Epoch+1
	gained := false
	changed, _ := m.Since(old.Epoch) // includes changes made in skipped maps
	for i := range changed.All() {
		slot := &m.Slots[i]
		gained = gained || slot.Epoch > old.Epoch && slot.Primary == self
		switch {
		case slot.Next == ring.None || slot.Primary != self:
			if pl.pub.since[i] != 0 {
				pl.pub.since[i] = 0
				delete(pl.pub.marks, i)
			}
		case gap || pl.pub.since[i] == 0 || old.ID(old.Slots[i].Next) != m.ID(slot.Next):
			// In skipped maps the handoff may have been canceled and restarted.
			pl.pub.since[i] = m.Epoch
			delete(pl.pub.marks, i)
		}
	}
	if self == ring.None {
		pl.leaseUntil.Store(0)
	}
	if !pl.isOnlyNode(m) {
		pl.sole.Store(false)
	}
	if pl.demoted.Load() && controller.EndsDemotion(m, pl.Self()) {
		pl.demoted.Store(false)
	}
	if pl.cfg.OnFirstMap != nil && old.ClusterID == "" && m.ClusterID != "" {
		pl.cfg.OnFirstMap(m)
	}
	pl.cur.Store(m)
	pl.catalog.observeLocked(old, m)
	pl.pub.Unlock()
	signal(pl.changed)
	signal(pl.peers.stale)
	signal(pl.lease.mapChanged)
	if gained {
		signal(pl.lease.kick) // the leader needs to know which of the new slots are empty
	} else if pl.admittedIn(m) && !pl.admittedIn(old) && pl.lease.restoring.Load() {
		signal(pl.lease.kick)
	}
	if l := pl.lead.Load(); l != nil {
		signal(l.events)
	}
}

// dispatch delivers maps to subscribers, and records in the data directory when the node has become a member.
func (pl *Plane) dispatch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-pl.changed:
		}
		m := pl.Map() // read before fromRaft, which is reset when the node changes cluster
		if pl.fromRaft.Load() && m.IndexOf(pl.Self()) != ring.None {
			if err := pl.dir.markMember(m.ClusterID); err != nil {
				pl.log.Error("could not save the cluster membership", "err", err)
			}
		}
		pl.subs.Lock()
		list := pl.subs.list
		pl.subs.Unlock()
		for _, s := range list {
			if m.Epoch > s.epoch {
				s.epoch = m.Epoch
				s.fn(m)
			}
		}
	}
}
