package persistence

import (
	"cmp"
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// loading is the work of reading the journal of an earlier process.
type loading struct {
	stored *journal.Stored
	cancel context.CancelFunc // nil until it has started; only Admit uses it
	read   atomic.Int64       // bytes

	done    chan struct{} // closed once the fields below are final
	offer   *control.Offer
	problem error
	torn    int64 // bytes
}

func (l *loading) percent() int { return int(min(100*l.read.Load()/max(1, l.stored.Bytes), 100)) }

func (l *loading) report() (r control.JournalReport) {
	r.State, r.Percent = control.JournalLoading, l.percent()
	select {
	case <-l.done:
		if l.offer != nil {
			r.State, r.Percent, r.Offer = control.JournalLoaded, 100, l.offer
		}
		if l.problem != nil {
			r.Problem = l.problem.Error()
		}
	default:
	}
	return r
}

// Admit must get the cluster maps in order, before the rest of the node, which may use m only if Admit returns true.
//
// A node that loads a journal uses no map until one has its incarnation. An earlier map would make it delete slots, or
// accept writes to slots that it has offered. The leader commits that map once it has decided on all of them.
func (m *Manager) Admit(cluster *ring.Map) bool {
	if m.admitted.Load() {
		m.preserveIfBypassed(cluster)
		return m.hasServed()
	}
	self := cluster.IndexOf(m.opt.Self)
	if self == ring.None || cluster.Nodes[self].Incarnation != m.opt.Incarnation {
		if l := m.loading; l != nil && l.cancel == nil && cluster.Epoch > 0 { // the map has the keys' hash function
			h := m.host.Load()
			var ctx context.Context
			ctx, l.cancel = context.WithCancel(h.Context)
			h.Go(func() { m.load(ctx) })
		}
		return m.loading == nil
	}
	s := &supervisor{Manager: m, Host: m.host.Load()}
	s.space.budget.timeout = m.opt.NodeTimeout
	s.resumes = m.loading != nil && m.endLoading(cluster, self)
	s.space.budget.covered = s.Keyspace.PlainKeyBytes()
	m.preserveUnlessSuperseded(cluster)
	m.admitted.Store(true)
	if s.start(); s.Context.Err() == nil { // otherwise the node has closed before the journal was ready
		m.supervisor.Store(s)
	}
	return m.hasServed()
}

// hasServed reports whether Admit has let the node use a map that has this process. Until then it accepts no write.
func (m *Manager) hasServed() bool { return m.supervisor.Load() != nil }

// endLoading discards what the node must not keep of its journal, and reports whether that can be continued.
func (m *Manager) endLoading(cluster *ring.Map, self ring.Index) bool {
	l := m.loading
	if l.cancel != nil {
		l.cancel()
		<-l.done
	}
	if l.offer != nil && !l.offer.Damaged {
		return true
	}
	if l.offer == nil {
		m.opt.Logger.Info("other nodes have this node's slots, so it starts a new journal")
	}
	for slot := range uint16(ring.Slots) {
		if s := &cluster.Slots[slot]; l.offer == nil || s.Primary != self && s.ReplicaAt(self) < 0 {
			m.host.Load().Replicator.Unload(slot)
		}
	}
	return false
}

// preserveUnlessSuperseded has the stored journal set aside if it may have writes that the cluster goes on without.
func (m *Manager) preserveUnlessSuperseded(cluster *ring.Map) {
	switch l := m.loading; {
	case l == nil:
		m.journal.DiscardFormer(func(incarnations []uint64) bool {
			return cluster.ClusterID == m.opt.Cluster && control.JournalSuperseded(cluster, incarnations)
		})
	case l.problem != nil:
		m.journal.Preserve(journal.Damaged)
	case !control.JournalSuperseded(cluster, l.stored.Incarnations):
		m.journal.Preserve(journal.Bypassed)
	}
}

// preserveIfBypassed has the journal set aside if the cluster has gone on without it while this process was
// unreachable. That must precede the deletions and full syncs that the map causes.
func (m *Manager) preserveIfBypassed(cluster *ring.Map) {
	bypassed := control.JournalBypassed(cluster, m.opt.Incarnation)
	if bypassed && !m.bypassed.Load() && m.wasOn.Load() {
		m.journal.PreserveRunning()
	}
	m.bypassed.Store(bypassed)
}

// Positions implements control.Config.Positions.
func (m *Manager) Positions() (slots []byte) {
	h := m.host.Load()
	if h == nil || m.Restoring() && m.loading.report().Offer == nil {
		return nil
	}
	for slot := range uint16(ring.Slots) {
		slots = control.AppendSlotOffer(slots, h.Replicator.StaleOffer(slot))
	}
	return slots
}

// progressInterval is how often loading logs its progress.
const progressInterval = 2 * time.Second

// loadWorkers leaves one of Go's processors to Raft and gossip.
func loadWorkers() int { return max(1, min(runtime.NumCPU(), runtime.GOMAXPROCS(0)-1, store.Shards)) }

func (m *Manager) load(ctx context.Context) {
	l, h, log := m.loading, m.host.Load(), m.opt.Logger
	defer h.Kick()
	defer close(l.done)
	h.Keyspace.BeginCopy()
	defer h.Keyspace.EndCopy()
	log.Info("loading the journal", "bytes", l.stored.Bytes)
	began := time.Now()
	logged := began
	loader := h.Replicator.NewLoader(loadWorkers(), nil)
	torn, damage := m.journal.Replay(func(records []byte, read int64) error {
		if l.read.Store(read); time.Since(logged) >= progressInterval {
			logged = time.Now()
			log.Info("loading the journal", "percent", l.percent())
		}
		return cmp.Or(ctx.Err(), loader.Load(records))
	})
	if ctx.Err() != nil {
		return
	}
	l.problem = cmp.Or(damage, loader.Finish())
	offer, keys := &control.Offer{Incarnations: l.stored.Incarnations, Damaged: damage != nil}, 0
	for slot := range uint16(ring.Slots) {
		offer.Slots = control.AppendSlotOffer(offer.Slots, h.Replicator.SlotOffer(slot))
		keys += h.Keyspace.SlotKeys(slot)
	}
	if l.torn = torn; torn > 0 {
		log.Warn("the journal ends in a write that was never synced, as after a power failure; it is left out", "bytes", torn)
	}
	if l.problem != nil {
		log.Error("the journal is damaged; its slots are served from other nodes, or wait for cachectl recover", "err", l.problem)
	}
	log.Info("loaded the journal", "keys", keys, "took", time.Since(began).Round(time.Millisecond))
	l.offer = offer
}
