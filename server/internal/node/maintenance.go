package node

import (
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Keyspace maintenance (expiry, eviction, releasing memory) runs in time slices of [maxmemory.SliceBudget], one per
// maintenanceInterval. While work remains, the next follows after slicePause, using at most a third of a core.
const (
	maintenanceInterval = stats.SampleEvery
	slicePause          = 4 * time.Millisecond
	// churnPause bounds the wait for the next slice under churn. Rounds follow Raft's heartbeats, which are rare with a
	// long --node-timeout, so the end of churn would be noticed seconds late.
	churnPause = maintenanceInterval * 3 / 2
	// emptyRounds multiplies the interval while the keyspace is empty.
	emptyRounds = 10
	// dedupRetention is the least time for which the deduplication records of a quiet event loop are kept.
	dedupRetention = time.Hour
)

// maintain runs keyspace maintenance, and samples rates and peak memory, until the server closes.
func (s *Server) maintain() {
	rounds, skipped := make(chan struct{}, 1), 0
	defer clock.Every(maintenanceInterval, func() {
		used := s.opt.Keyspace.MemoryUsed()
		s.stats.Sample(time.Now(), used)
		if skipped++; used == 0 && skipped < emptyRounds && !s.executor.Waiters.HasReady() {
			return
		}
		skipped = 0
		select {
		case rounds <- struct{}{}:
		default:
		}
	}).Stop()
	more := time.NewTimer(0)
	defer more.Stop()
	slice := func() {
		if s.maintenanceStep(time.Now().UnixMilli()) {
			more.Reset(slicePause)
		} else if s.memory.Churning() {
			more.Reset(churnPause)
		}
	}
	var forecastAt time.Time
	dedupAt := time.Now()
	container := containerWatch{memory: cgroup.Current().Memory, readAt: time.Now()}
	forecast := func() {
		forecastAt = time.Now()
		s.opt.Keyspace.UpdateForecast(forecastAt.UnixMilli(), s.settings.Load().MaxMemory, s.replicator.PrimarySlots())
	}
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.newLimit:
			slice()
			forecast()
		case <-s.memory.MemoryNeeded():
			s.memory.FreeMemory(s.ctx)
		case <-rounds:
			s.followContainer(&container)
			if time.Since(dedupAt) >= dedupRetention {
				dedupAt = time.Now()
				s.replicator.EvictQuietDedup()
			}
			s.measureHeapWaste()
			slice()
			if time.Since(forecastAt) >= store.ForecastInterval {
				forecast()
			}
		case <-more.C:
			slice()
		}
	}
}

// maintenanceStep runs one time slice of maintenance, and reports whether work remains.
func (s *Server) maintenanceStep(now int64) (more bool) {
	s.limitOverhead()
	if s.clusterView.Paused() == command.NoPause { // keys must not change during CLIENT PAUSE
		began := clock.Tick()
		more = s.memory.Slice(now)
		s.slow.RecordEvent(slowlog.EventExpireCycle, clock.Tick().Since(began))
	}
	if s.executor.Waiters.HasReady() { // a command is blocked on a key that was just removed
		s.loops[0].ev.Post(noop)
	}
	more = s.tracking.Trim() || more
	more = s.ownership.DropStale(maxmemory.SliceBudget) || more
	if s.ledger.Short() { // full syncs wait for compaction, so it must not be put off
		more = s.opt.Keyspace.MaintainSlice(maxmemory.SliceBudget) || more
	}
	return s.memory.Reclaim(s.opt.Cluster.Map().Rebalance.Running()) || more
}

// limitOverhead tells the keyspace's overhead the current limits. Without maxmemory, its shares follow the advised one.
func (s *Server) limitOverhead() {
	limit := s.settings.Load().MaxMemory
	if memory := cgroup.Current().Memory; memory > 0 && (limit <= 0 || limit > memory) {
		limit = sizing.Advised(memory)
	}
	s.opt.Keyspace.Overhead().SetLimits(limit, (*node)(s).MaxFootprint())
}

// catchUp runs maintenance on a slot between two of its transactions, and reports whether work remains.
func (s *Server) catchUp(slot uint16) (more bool) {
	return s.clusterView.Paused() != command.NoPause || s.memory.CleanUpSlot(slot)
}

// HandleRemoteEviction evicts keys at the request of a node that replicates them.
func (s *Server) HandleRemoteEviction(from ring.NodeID, req *maxmemory.RemoteEvictionRequest) (maxmemory.RemoteEvictionReply, error) {
	return s.memory.HandleRemoteEviction(from, req)
}

// Load holds the load figures that a node reports to the leader.
type Load struct {
	Keys, MemoryBytes, OpsPerSec int64
}

// Load returns the node's current load.
func (s *Server) Load() Load {
	own, keys := s.replicator.PrimarySlots(), int64(0)
	for db := range store.Databases {
		keys += s.opt.Keyspace.CountIn(db, own)
	}
	ops, _, _ := s.stats.Rates()
	return Load{Keys: keys, MemoryBytes: s.opt.Keyspace.MemoryUsed(), OpsPerSec: ops}
}

// NonEmpty returns a bitmap of the slots that hold keys here: slot s is bit s%8 of byte s/8.
func (s *Server) NonEmpty() []byte { return s.opt.Keyspace.NonEmpty()[:] }
