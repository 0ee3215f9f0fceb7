package node

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Background work on the keyspace, expiry, eviction and giving memory back, is done in slices of [memory.SliceBudget] each. There is a round every
// roundEvery, and while there is more to do, after slicePause: a third of one core then, at most.
const (
	roundEvery = stats.SampleEvery
	slicePause = 4 * time.Millisecond
	// emptyRounds is how many times as long it is from one round to the next where there are no keys.
	emptyRounds = 10
)

// maintain runs beside the loops until the server closes: background work on the keyspace, rates, the highest memory.
func (s *Server) maintain() {
	rounds, skipped := make(chan struct{}, 1), 0
	defer clock.Regularly(roundEvery, func() {
		used := s.opt.Keyspace.MemoryUsed()
		s.usage.Sample(time.Now(), used)
		if skipped++; used == 0 && skipped < emptyRounds && !s.owner.Waiters.Marked() {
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
		if s.slice(time.Now().UnixMilli()) {
			more.Reset(slicePause)
		}
	}
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.newLimit:
			slice()
		case <-s.memory.Wanted():
			s.memory.MakeRoom(s.ctx)
		case <-rounds:
			slice()
		case <-more.C:
			slice()
		}
	}
}

// slice does a slice of background work on the keyspace, and reports whether there is more to do at once.
func (s *Server) slice(now int64) (more bool) {
	if s.overview.Paused() == command.NoPause { // else the keys are to stay as they are
		began := clock.Tick()
		more = s.memory.Slice(now)
		s.slow.Event(slowlog.EventExpireCycle, clock.Tick().Since(began))
	}
	if s.owner.Waiters.Marked() { // somebody waits for a key that has gone
		s.loops[0].ev.Post(nothing)
	}
	more = s.serving.Drop(maxmemory.SliceBudget) || more
	return s.memory.Tidy(s.opt.Cluster.Map().Rebalance.Running()) || more
}

// catchUp is the background work on a slot between two of its transactions. It reports whether there is more to do.
func (s *Server) catchUp(slot uint16) (more bool) {
	return s.overview.Paused() != command.NoPause || s.memory.CatchUp(slot)
}

// Relieve evicts keys of which another node has copies, as that node asks.
func (s *Server) Relieve(from ring.NodeID, req *maxmemory.ReliefRequest) (maxmemory.ReliefReply, error) {
	return s.memory.Relieve(from, req)
}

// Load is what a node reports of itself to the leader.
type Load struct {
	Keys, MemoryBytes, OpsPerSec int64
}

// Load answers the node's load now.
func (s *Server) Load() Load {
	own, keys := s.copies.Own(), int64(0)
	for db := range store.Databases {
		keys += s.opt.Keyspace.CountIn(db, own)
	}
	ops, _, _ := s.usage.Rates()
	return Load{Keys: keys, MemoryBytes: s.opt.Keyspace.MemoryUsed(), OpsPerSec: ops}
}

// NonEmpty answers the slots that hold keys here: slot s is bit s%8 of byte s/8.
func (s *Server) NonEmpty() []byte { return s.opt.Keyspace.NonEmpty()[:] }
