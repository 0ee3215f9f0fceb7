package control

import (
	"context"

	"github.com/ringcache/ringcache/ring"
)

type subscriber struct {
	fn    func(*ring.Map)
	epoch uint64 // of the last map it was told
}

// Subscribe has fn called with every new map, in order and never concurrently; first with the present one if there is one.
// Maps that follow each other faster than fn takes them are skipped but for the last.
func (n *Plane) Subscribe(fn func(*ring.Map)) {
	n.subs.Lock()
	n.subs.list = append(n.subs.list, &subscriber{fn: fn})
	n.subs.Unlock()
	signal(n.changed)
}

// Kick makes the next report go to the leader now, because there is something new to say.
func (n *Plane) Kick() { signal(n.lease.kick) }

// Answer tells the leader what this node has done about handoffs of its slots (Slot.Next) that it has seen in the map of
// that epoch.
//
// The released slots are not served here any more. Each of them is empty, or the other node is in sync and has all of it.
// The slot stays held until a map without that handoff comes, however long that takes. The refused slots hold keys, and
// this node goes on serving them. The leader will call these handoffs off. An answer that is based on a map older than the
// present handoff of a slot is ignored: decide again by the newer map.
//
// Clients wait for the released slots, so the leader hears of them at once. Put as many slots into one answer as possible.
func (n *Plane) Answer(epoch uint64, released, refused []uint16) {
	n.pub.Lock()
	n.markLocked(epoch, released, true)
	n.markLocked(epoch, refused, false)
	n.pub.Unlock()
	signal(n.lease.answered)
}

func (n *Plane) markLocked(epoch uint64, slots []uint16, released bool) {
	for _, slot := range slots {
		if since := n.pub.since[slot]; since != 0 && epoch >= since {
			n.pub.marks[slot] = released
		}
	}
}

// publish makes m the map, unless a newer one is it already: maps come from Raft and with lease replies.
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
	changed, _ := m.Since(old.Epoch) // others are as they were, in all maps between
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
			// Over a gap the handoff may have been called off and begun anew, unseen.
			n.pub.since[i] = m.Epoch
			delete(n.pub.marks, i)
		}
	}
	if self == ring.None {
		n.leaseUntil.Store(0)
	}
	if n.cfg.Formed != nil && old.ClusterID == "" && m.ClusterID != "" {
		n.cfg.Formed(m)
	}
	n.cur.Store(m)
	n.pub.Unlock()
	signal(n.changed)
	signal(n.peers.stale)
	signal(n.lease.fresh)
	if gained {
		signal(n.lease.kick) // the leader waits to hear that the new slots are empty
	}
	if l := n.lead.Load(); l != nil {
		signal(l.events)
	}
}

// dispatch tells the subscribers, and notes in the data directory when the node has become a member.
func (n *Plane) dispatch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.changed:
		}
		m := n.Map() // read before fromRaft, which is of the cluster that the node is of now
		if n.fromRaft.Load() && m.IndexOf(n.Self()) != ring.None {
			if err := n.dir.joined(m.ClusterID); err != nil {
				n.log.Error("noting the membership", "err", err)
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
		n.followed.Store(m.Epoch)
	}
}
