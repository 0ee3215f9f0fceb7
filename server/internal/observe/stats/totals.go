// Package stats collects a node's statistics for INFO, CLUSTER SLOT-STATS, CLUSTER HOTKEYS and the leader.
//
// Counting a request must not cost a locked instruction, so each event loop has private [Counters], which it publishes
// after each batch. [Totals] sums them. Per-slot and hot key data are too large to publish; the event loops copy them
// on demand.
package stats

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Totals aggregates the Counters of a node's event loops. It is safe for concurrent use.
type Totals struct {
	Commands *StatsGroup

	loops     []*Counters
	started   time.Duration // monotonic time
	hotSeed   maphash.Seed  // hash seed shared by all hot key sketches
	resets    atomic.Uint32 // number of Reset calls; polled by the event loops
	peak      atomic.Int64  // peak keyspace memory, in bytes
	ownership slotOwnership
	rates     rates

	coAccess coAccessTable

	base struct {
		sync.Mutex // leaf lock
		counts     Counts
	}
}

// NewTotals returns a Totals for the commands in t, with no event loops registered.
func NewTotals(t *command.Table) *Totals {
	return &Totals{Commands: NewStatsGroup(t), started: clock.Mono(), hotSeed: maphash.MakeSeed()}
}

// Register initializes u and adds it to the totals. All event loops must be registered before any runs.
func (n *Totals) Register(u *Counters) {
	now := clock.Mono()
	u.node, u.Commands, u.slots, u.hot = n, n.Commands.NewLoop(), newSlotStats(now), newHotKeys(n.hotSeed, now)
	n.loops = append(n.loops, u)
}

// Reset restarts the INFO and per-slot counters.
func (n *Totals) Reset() {
	n.Commands.Reset()
	n.base.Lock()
	n.base.counts = n.sums()
	n.base.Unlock()
	n.resets.Add(1)
}

func (n *Totals) sums() (sum Counts) {
	for _, u := range n.loops {
		for i := range sum {
			sum[i] += u.published[i].Load()
		}
	}
	return sum
}

// Totals returns the node-wide value of each metric.
func (n *Totals) Totals() Counts {
	n.base.Lock()
	defer n.base.Unlock()
	total := n.sums()
	for i := range firstGauge {
		total[i] -= n.base.counts[i]
	}
	for i := firstMax; i < numMetrics; i++ {
		total[i] = 0
		for _, u := range n.loops {
			total[i] = max(total[i], u.published[i].Load())
		}
	}
	return total
}
