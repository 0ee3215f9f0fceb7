package node

import (
	"cmp"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func (s *Server) newLedger() *ledger.Ledger {
	return ledger.New(ledger.Options{
		Now:    func() time.Duration { return max(1, clock.Mono()) },
		Sample: s.sampleMemory, Heap: readHeap, Wake: s.ownership.WakeAll, Collect: s.collectGarbage, Evict: s.memory.ShrinkBy,
	})
}

// sampleMemory measures the components that the event loops do not charge.
func (s *Server) sampleMemory() ledger.Sample {
	set, ks := s.settings.Load(), s.opt.Keyspace
	work, _ := s.executor.WorkBudget.Usage()
	policy, _ := ks.Eviction()
	offHeap, keyBytes := ks.Footprint(), ks.ApproxKeyBytes()
	return ledger.Sample{
		Memory: set.Memory, MaxMemory: set.MaxMemory, MaxClients: set.MaxMemoryClients, Hold: set.Hold,
		Evicts: policy != store.NoEviction && !s.memory.Exhausted(), OffHeap: offHeap, HeapWaste: s.heapWaste.Load(),
		AtRest:      policy == store.NoEviction && set.MaxMemory > 0,
		Keys:        max(offHeap, keyBytes) + ks.Overhead().Total(),
		Replication: s.replicator.BufferedBytes(), Messages: s.broker.BufferedBytes(),
		Work: work + s.executor.Scripts.RunningBytes(), Pinned: ks.OrphanedBytes(),
		Arriving: s.replicator.ArrivingBytes() + s.driver.ArrivingBytes(), Staged: ks.StagedBytes(),
		Incomplete: s.replicator.IncompleteBytes(),
	}
}

func readHeap() ledger.Heap {
	samples := [...]metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/scan/heap:bytes"},
		{Name: "/gc/cycles/total:gc-cycles"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
	}
	metrics.Read(samples[:])
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return ledger.Heap{
		Resident: value(0) - value(1), Scanned: value(2), Cycles: uint64(value(3)), Unused: value(4) + value(5) - value(6), Holes: value(7),
	}
}

// collectGarbage implements ledger.Options.Collect.
func (s *Server) collectGarbage(done func()) {
	s.wg.Go(func() {
		s.opt.Keyspace.PurgeLargeBlocks()
		runtime.GC() // it takes two collections to empty a sync.Pool
		debug.FreeOSMemory()
		done()
	})
}

// measureHeapWaste lowers the keys' limit if the container is too small for what they waste on the Go heap, or for
// the deduplication records.
func (s *Server) measureHeapWaste() {
	set, ks := s.settings.Load(), s.opt.Keyspace
	keys := sizing.Keys{Bytes: ks.ApproxKeyBytes(), OffHeap: ks.Footprint(), Objects: ks.Objects(), Evictable: ks.MostKeysAreEvictable()}
	if keys.Objects > 0 || keys.Bytes > keys.OffHeap {
		heap := readHeap()
		keys.Held, keys.Holes = heap.Resident-heap.Unused, heap.Holes
	}
	waste, records := keys.Waste(), s.replicator.DedupBytes()*5/4 // with their garbage
	s.heapWaste.Store(waste + records)
	shortfall := max(0, set.MaxMemory-(sizing.MostWithWaste(set.Memory, set.MaxMemory, keys.Evictable)-waste))
	s.shortfall.Store(shortfall + sizing.Displaced(set.Memory, set.MaxMemory, records))
}

// keyLimit returns the usage above which keys are evicted or writes refused, or 0 for none.
func (s *Server) keyLimit() int64 {
	const leastDivisor = 8
	limit := s.settings.Load().MaxMemory
	return max(limit-s.shortfall.Load(), (limit+leastDivisor-1)/leastDivisor)
}

// keyCapacity is keyLimit, or for a node without one, what is advisable in its container. 0 means unknown.
func (s *Server) keyCapacity() int64 {
	return cmp.Or(s.keyLimit(), sizing.Advised(s.settings.Load().Memory))
}

// MaxFootprint implements command.Node. It leaves the clients what the ledger has in a full cache at least.
func (n *node) MaxFootprint() int64 { return sizing.MaxFootprint(n.settings.Load().Memory) }

// ReplyMemory lets commands limit their replies to the free memory.
func (n *node) ReplyMemory() *command.ReplyMemory { return &n.replies }

// settleMemory charges what a batch has left in the loop's buffers, after its writes.
func (l *loop) settleMemory() {
	l.sessions.Settle()
	l.memory.Set(&l.forwarded, ledger.Forwarded, l.proxy.Bytes())
	l.memory.Set(&l.forwarding, ledger.Forwarding, l.router.HeldBytes()+l.executor.BarrierBytes())
	l.memory.EndBatch()
	l.proxy.ResumeLinks(false)
	l.sessions.ScheduleWakeup()
}

// bufferStats returns the state of the ledger. paced is how many clients its hard mark has stopped.
func (s *Server) bufferStats(paced int64) stats.Buffers {
	l := s.ledger.Stats()
	n := &l.Bytes
	b := stats.Buffers{
		Bytes: [...]int64{
			n[ledger.Requests], n[ledger.Replies] + n[ledger.PendingReplies], n[ledger.Forwarded] + n[ledger.Forwarding],
			n[ledger.Replication], n[ledger.Messages] + n[ledger.Shared], n[ledger.Work], n[ledger.Pinned], n[ledger.Promised] + n[ledger.Expected],
		},
		Peak: l.Peak, Waiting: l.Waiting + int(paced), Waits: uint64(l.Waits),
	}
	if s.settings.Load().Memory > 0 {
		b.Soft, b.Hard, b.Limit = l.Soft, l.Hard, l.Limit
	}
	return b
}

// containerInterval is the time between reads of the container's limit, which take a dozen files.
const containerInterval = 5 * time.Second

// containerWatch is the last reading of the container's limit.
type containerWatch struct {
	memory int64
	readAt time.Time
}

// followContainer resizes the ledger if the container has been resized.
func (s *Server) followContainer(w *containerWatch) {
	if time.Since(w.readAt) < containerInterval {
		return
	}
	was := w.memory
	if w.memory, w.readAt = cgroup.Current().Memory, time.Now(); w.memory != was {
		s.editSettings(func(set *Settings) { set.Memory = w.memory })
	}
}
