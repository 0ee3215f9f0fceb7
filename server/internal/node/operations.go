package node

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/operations"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// operationsInterval is the least time between two samples. One takes up to a millisecond, and a node reports hundreds
// of times a second during a rebalance.
const operationsInterval = 200 * time.Millisecond

// ownOperations tracks this node's long operations.
type ownOperations struct {
	latest atomic.Pointer[control.Operations]

	sampling  atomic.Bool // whoever sets it owns the fields below
	sampledAt time.Time
	tracker   operations.Tracker
	sizes     *[store.Slots]store.SlotSize // nil unless the last sample had slots to copy
}

func (o *ownOperations) load() control.Operations {
	if latest := o.latest.Load(); latest != nil {
		return *latest
	}
	return control.Operations{}
}

// sampleOperations updates s.operations, unless that is recent. It waits for no latch, because the renewal of the lease
// waits for it.
func (s *Server) sampleOperations(syncBytes int64) {
	o := &s.operations
	if !o.sampling.CompareAndSwap(false, true) {
		return
	}
	defer o.sampling.Store(false)
	now := time.Now()
	if now.Sub(o.sampledAt) < operationsInterval {
		return
	}
	m, view := s.opt.Cluster.Map(), s.opt.Cluster.View()
	sample := operations.Sample{SyncSent: syncBytes, Backlogs: map[ring.NodeID]int64{}}
	s.sampleReplication(&sample, m, view)
	s.samplePersistence(&sample)
	o.sampledAt = now
	o.latest.Store(new(o.tracker.Observe(now, sample, m, view)))
}

func (s *Server) sampleReplication(sample *operations.Sample, m *ring.Map, view *control.View) {
	if s.opt.Keyspace.NextNonEmpty(0) == ring.Slots {
		return
	}
	p := operations.Primary{
		Self: s.opt.Self.ID, Map: m, View: view, Replicas: s.opt.Cluster.Replicas(), Syncing: map[ring.NodeID]bool{}, Live: s.replicator.Live,
	}
	for id, stream := range s.replicator.OutStreams() {
		if stream.Connected {
			p.Syncing[id], sample.Backlogs[id] = stream.Waiting+stream.Syncing > 0, int64(stream.CatchUpBytes)
		}
	}
	var sizes *[store.Slots]store.SlotSize
	operations.MissingCopies(&p, func(slot uint16, copies int) {
		if sizes == nil {
			if sizes = s.operations.sizes; sizes == nil {
				sizes = new([store.Slots]store.SlotSize)
			}
			s.opt.Keyspace.UpdateSlotSizes(sizes)
		}
		sample.SyncLeft += int64(copies) * (sizes[slot].Bytes + sizes[slot].Saved)
	})
	s.operations.sizes = sizes
}

func (s *Server) samplePersistence(sample *operations.Sample) {
	save := s.saver.Progress()
	sample.Save, sample.SaveStep = operations.Count{Done: save.Done, Total: save.Total}, int(save.Step)
	m := s.opt.Persistence
	if m == nil {
		return
	}
	if l := m.Loaded(); m.Restoring() && !l.Done {
		sample.Load = operations.Count{Done: l.Read, Total: l.Bytes}
	}
	// Automatic compactions are left out: nobody waits for them, and in a large cluster one is nearly always running.
	snap := m.Snapshots()
	if snap.Begun != snap.Ended && (s.snapshots.awaits(snap.Begun) || s.ownJournal().State == control.JournalStarting) {
		sample.Snapshot = operations.Count{Done: snap.Copied, Total: s.opt.Keyspace.PlainKeyBytes()}
	}
}

// clusterOperations returns what this node knows about the operations of all nodes. It does not block.
func (s *Server) clusterOperations(m *ring.Map, view *control.View) *operations.Cluster {
	return &operations.Cluster{Self: s.opt.Self.ID, Own: s.operations.load(), Map: m, View: view, Now: time.Now()}
}
