// Package stats counts what a node does: for INFO, for CLUSTER SLOT-STATS and HOTKEYS, and for the leader.
//
// Each event loop has a [Counters], which nobody else touches, so that counting costs no locked instruction. Once a batch the loop shows its
// numbers to others. The [Totals] adds them up. What is too large for that, the slots and the hot keys, it gets as parts that the loops answer
// when somebody asks.
package stats

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Totals adds up what the loops of a node count. Its methods may be called from any goroutine.
type Totals struct {
	Commands *StatsGroup // by command

	loops   []*Counters   // all that Add was given
	began   time.Duration // monotonic: since when they count
	hotSeed maphash.Seed  // of the loops' sketches of hot keys
	resets  atomic.Uint32 // how often Reset was called; loops follow
	peak    atomic.Int64  // bytes, the most that keys have taken
	tenure  tenure
	rates   rates

	meetings meetings

	base struct {
		sync.Mutex // guards what follows; a leaf
		counts     Counts
	}
}

// NewNode returns a node without loops that counts the commands of a table.
func NewNode(t *command.Table) *Totals {
	return &Totals{Commands: NewStatsGroup(t), began: clock.Mono(), hotSeed: maphash.MakeSeed()}
}

// Add has u count, as one of the node's loops. All are added before one runs.
func (n *Totals) Add(u *Counters) {
	now := clock.Mono()
	u.node, u.Commands, u.slots, u.hot = n, n.Commands.NewLoop(), newSlotStats(now), newHotKeys(n.hotSeed, now)
	n.loops = append(n.loops, u)
}

// Reset makes the counters of INFO and the slots start anew.
func (n *Totals) Reset() {
	n.Commands.Reset()
	n.base.Lock()
	n.base.counts = n.sums()
	n.base.Unlock()
	n.resets.Add(1)
}

// sums adds up the loops.
func (n *Totals) sums() (sum Counts) {
	for _, u := range n.loops {
		for i := range sum {
			sum[i] += u.shown[i].Load()
		}
	}
	return sum
}

// Totals answers the figures of the whole node.
func (n *Totals) Totals() Counts {
	n.base.Lock()
	defer n.base.Unlock()
	total := n.sums()
	for i := range firstGauge {
		total[i] -= n.base.counts[i]
	}
	for i := firstHighest; i < numFigures; i++ {
		total[i] = 0
		for _, u := range n.loops {
			total[i] = max(total[i], u.shown[i].Load())
		}
	}
	return total
}
