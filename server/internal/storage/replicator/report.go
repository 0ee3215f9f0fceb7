package replicator

import (
	"encoding/binary"
	"iter"

	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// each calls fn with every stream to a replica.
func (rep *Replicator) each(fn func(*outStream)) {
	if o := rep.out.Load(); o != nil {
		for _, f := range o.all {
			fn(f)
		}
	}
}

// Report adds the state of this node's replicas to a report for the leader.
func (rep *Replicator) Report(r *control.Report) {
	// Read the epoch first, so that the streams' map is at least as new. 0 would stand for the node's newest map.
	r.CopiesEpoch = max(1, rep.epoch.Load())
	r.SyncBytes = rep.SyncBytes()
	rep.each(func(f *outStream) {
		if f.sender.Suspect() {
			r.Suspects = append(r.Suspects, f.id)
		}
		synced, behind, n := f.sender.Report()
		if r.Numbers == nil {
			r.Numbers = map[ring.NodeID]uint64{}
		}
		r.Numbers[f.id] = n
		if f.sender.ReportUnconfirmed() {
			if r.Unconfirmed == nil {
				r.Unconfirmed = map[ring.NodeID]bool{}
			}
			r.Unconfirmed[f.id] = true
		}
		if f.sender.Replayable() {
			if r.Backlogs == nil {
				r.Backlogs = map[ring.NodeID]bool{}
			}
			r.Backlogs[f.id] = true
		}
		if synced != nil {
			if r.Synced == nil {
				r.Synced = map[ring.NodeID]control.SlotSet{}
			}
			if r.Incarnations == nil {
				r.Incarnations = map[ring.NodeID]uint64{}
			}
			r.Synced[f.id] = slotSet(synced)
			r.Incarnations[f.id] = f.sender.PeerIncarnation()
		}
		if behind != nil {
			if r.Behind == nil {
				r.Behind = map[ring.NodeID]control.SlotSet{}
			}
			r.Behind[f.id] = slotSet(behind)
		}
	})
}

// SyncBytes returns the sum of [replication.Sender.SyncBytes] of all streams.
func (rep *Replicator) SyncBytes() (bytes int64) {
	rep.each(func(f *outStream) { bytes += f.sender.SyncBytes() })
	return bytes
}

// Live reports whether the stream to a replica has a slot, so that it needs no full sync. It takes no lock.
func (rep *Replicator) Live(replica ring.NodeID, slot uint16) (live bool) {
	rep.each(func(f *outStream) { live = live || f.id == replica && f.sender.Live(slot) })
	return live
}

// ReportAcked records that the leader has processed a report.
func (rep *Replicator) ReportAcked(r control.Report) {
	m := rep.host.Cluster.Map()
	if rep.epoch.Load() < m.Epoch {
		return // the streams have not adopted the newest map yet, so wait for the next report
	}
	rep.each(func(f *outStream) {
		if n := r.Numbers[f.id]; n > 0 {
			f.sender.ReportAcked(n)
		}
	})
}

// slotSet encodes a set for a report.
func slotSet(set *ring.SlotSet) control.SlotSet {
	out := make(control.SlotSet, 0, ring.Slots/8)
	for _, word := range set {
		out = binary.LittleEndian.AppendUint64(out, word)
	}
	return out
}

// OutStreams yields the status of each stream to a replica.
func (rep *Replicator) OutStreams() iter.Seq2[ring.NodeID, replication.SenderState] {
	return func(yield func(ring.NodeID, replication.SenderState) bool) {
		o := rep.out.Load()
		if o == nil {
			return
		}
		for _, f := range o.all {
			if !yield(f.id, f.sender.State()) {
				return
			}
		}
	}
}

// InStreams returns the status of each stream from a primary.
func (rep *Replicator) InStreams() []replication.InboundState { return rep.inbound.States() }

// Offset returns the sum of the end offsets of all past and present outgoing streams. It never decreases.
func (rep *Replicator) Offset() uint64 {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	sum := rep.mu.ended
	for _, f := range rep.mu.streams {
		sum += f.sender.End()
	}
	return sum
}

// HasOrphanedReplica reports whether this node is an in-sync replica, with data, of a disconnected primary. That
// primary may have died unnoticed, so this may be the last replica.
func (rep *Replicator) HasOrphanedReplica(m *ring.Map) bool {
	self, open := m.IndexOf(rep.opt.Self), map[ring.NodeID]bool{}
	for _, in := range rep.inbound.States() {
		open[in.Sender] = in.Open
	}
	for slot := range m.Slots {
		e := &m.Slots[slot]
		if self != ring.None && e.Primary != ring.None && e.IsInSync(self) && !open[m.ID(e.Primary)] && rep.hasKeys(uint16(slot)) {
			return true
		}
	}
	return false
}

// hasKeys reports whether a slot has keys here, or a backlog that may make some.
func (rep *Replicator) hasKeys(slot uint16) bool {
	ks := rep.host.Keyspace
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	return ks.SlotKeys(slot) > 0 || rep.backlogs.at(slot) != nil
}

// IsEmpty reports whether the node has no keys, as primary or replica, and no backlog.
func (rep *Replicator) IsEmpty() bool {
	// Check the backlogs first, because an effect counts there until its key exists.
	return rep.backlogs.bytes.Load() == 0 && rep.host.Keyspace.NextNonEmpty(0) == ring.Slots
}
