package control

import (
	"context"

	"github.com/ringcache/ringcache/ring"
)

type subscriber struct {
	fn    func(*ring.Map)
	epoch uint64 // epoch of the last map delivered
}

// Subscribe registers fn to receive the current map, if any, and each new one, in order and never concurrently.
// Intermediate maps are skipped if fn is slow.
func (n *Plane) Subscribe(fn func(*ring.Map)) {
	n.subs.Lock()
	n.subs.list = append(n.subs.list, &subscriber{fn: fn})
	n.subs.Unlock()
	signal(n.changed)
}

// Kick sends the next report to the leader without waiting for the renewal interval.
func (n *Plane) Kick() { signal(n.lease.kick) }

// ReplyToHandoffs reports this node's decisions on the outgoing handoffs (Slot.Next) in the map at epoch.
//
// A released slot must be empty or fully replicated to the target, and the caller must hold its requests until a map
// without that handoff arrives. A refused slot has keys and is still served; the leader cancels its handoff. A reply
// based on a map older than the slot's current handoff is ignored, and the caller must decide again.
//
// Clients are waiting for released slots, so each call sends a report immediately. Batch as many slots as possible.
func (n *Plane) ReplyToHandoffs(epoch uint64, released, refused []uint16) {
	n.pub.Lock()
	n.markLocked(epoch, released, true)
	n.markLocked(epoch, refused, false)
	n.pub.Unlock()
	signal(n.lease.handoffReplied)
}

func (n *Plane) markLocked(epoch uint64, slots []uint16, released bool) {
	for _, slot := range slots {
		if since := n.pub.since[slot]; since != 0 && epoch >= since {
			n.pub.marks[slot] = released
		}
	}
}

// publish installs m unless it is outdated, which can happen because maps come from both Raft and lease replies.
func (n *Plane) publish(m *ring.Map) {
	n.pub.Lock()
	old := n.cur.Load()
	if m.Epoch <= old.Epoch {
		n.pub.Unlock()
		return
	}
	self := m.IndexOf(n.Self())
	gap := m.Epoch != old.Epoch+1
	gained := false
	changed, _ := m.Since(old.Epoch) // includes changes made in skipped maps
	for i := range changed.All() {
		slot := &m.Slots[i]
		gained = gained || slot.Epoch > old.Epoch && slot.Primary == self
		switch {
		case slot.Next == ring.None || slot.Primary != self:
			if n.pub.since[i] != 0 {
				n.pub.since[i] = 0
				delete(n.pub.marks, i)
			}
		case gap || n.pub.since[i] == 0 || old.ID(old.Slots[i].Next) != m.ID(slot.Next):
			// In skipped maps the handoff may have been canceled and restarted.
			n.pub.since[i] = m.Epoch
			delete(n.pub.marks, i)
		}
	}
	if self == ring.None {
		n.leaseUntil.Store(0)
	}
	if n.cfg.OnFirstMap != nil && old.ClusterID == "" && m.ClusterID != "" {
		n.cfg.OnFirstMap(m)
	}
	n.cur.Store(m)
	n.pub.Unlock()
	signal(n.changed)
	signal(n.peers.stale)
	signal(n.lease.mapChanged)
	if gained {
		signal(n.lease.kick) // the leader needs to know which of the new slots are empty
	}
	if l := n.lead.Load(); l != nil {
		signal(l.events)
	}
}

// dispatch delivers maps to subscribers, and records in the data directory when the node has become a member.
func (n *Plane) dispatch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.changed:
		}
		m := n.Map() // read before fromRaft, which is reset when the node changes cluster
		if n.fromRaft.Load() && m.IndexOf(n.Self()) != ring.None {
			if err := n.dir.markMember(m.ClusterID); err != nil {
				n.log.Error("saving the membership", "err", err)
			}
		}
		n.subs.Lock()
		list := n.subs.list
		n.subs.Unlock()
		for _, s := range list {
			if m.Epoch > s.epoch {
				s.epoch = m.Epoch
				s.fn(m)
			}
		}
		n.deliveredEpoch.Store(m.Epoch)
	}
}
