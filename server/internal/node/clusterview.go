package node

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/clusterview"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// startClusterView creates the collector behind cluster-wide CLIENT, SLOWLOG and LATENCY. A node that is down misses
// CLIENT PAUSE and UNPAUSE, so it fetches the pause state whenever it regains its lease.
func (s *Server) startClusterView() {
	s.clusterView = clusterview.New(clusterview.Options{
		Context: s.ctx, RPC: s.opt.RPC, Local: (*node)(s), Slow: s.slow, Profiler: &s.stats.Commands.Profiler, Logger: s.log,
	})
	var leasedUntil atomic.Int64
	back := make(chan struct{}, 1)
	s.onReportAcked = func() {
		if leasedUntil.Swap(int64(s.opt.Cluster.LeaseUntil())) <= int64(clock.Mono()) {
			select {
			case back <- struct{}{}:
			default:
			}
		}
	}
	s.wg.Go(func() {
		var again <-chan time.Time
		for {
			select {
			case <-back:
				again = time.After(rejoinDelay)
			case <-again:
			case <-s.ctx.Done():
				return
			}
			s.clusterView.SyncPause()
		}
	})
}

// After rejoinDelay the pause state is fetched again, since peers may have considered the node down until then.
const rejoinDelay = 2 * time.Second

// Scope implements admin.Node.
func (n *node) Scope(alone bool) admin.Scope { return n.clusterView.Scope(alone) }

// Usage implements clusterview.Local.
func (n *node) Usage() *stats.Usage {
	g := n.stats.Commands
	return stats.UsageOf(n.opt.Table, g.Totals(), g.Histograms(), g.Errors.Counts())
}

// ConfigSetCluster implements clusterview.Local.
func (n *node) ConfigSetCluster(pairs [][2]string) (localOnly bool, err error) {
	if n.opt.SetCluster == nil {
		return true, n.ConfigSet(pairs)
	}
	return n.opt.SetCluster(pairs)
}

func (n *node) ApplyPause() {
	n.srv().onLoops(func(l *loop) { l.sessions.SetPause(n.clusterView.Paused()) })
}

const awaitPollInterval = time.Millisecond

// AwaitRequests waits until the requests now in flight have finished, or the timeout expires.
func (n *node) AwaitRequests(timeout time.Duration) {
	s, deadline := n.srv(), time.Now().Add(timeout)
	inFlight := make(map[*loop]*func() bool, len(s.loops)) // each loop uses only its own entry
	for _, l := range s.loops {
		inFlight[l] = new(func() bool)
	}
	busy := func(l *loop) bool {
		still := inFlight[l]
		if *still == nil {
			*still = l.sessions.InFlight()
		}
		return (*still)()
	}
	for time.Now().Before(deadline) && slices.Contains(slices.Collect(perLoop(s, busy)), true) {
		time.Sleep(awaitPollInterval)
	}
}
