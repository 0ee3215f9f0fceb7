package stats

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/resp"
)

// CommandCount holds one command's line of INFO commandstats.
type CommandCount struct {
	Calls    uint64 // calls that ran, including failed ones
	Failed   uint64 // calls that ran and returned an error
	Rejected uint64 // calls refused before execution, such as for arity, authentication or OOM
	Nanos    uint64 // total run time of the finished calls
}

// Micros returns the total run time in microseconds.
func (c *CommandCount) Micros() float64 { return float64(c.Nanos) / 1e3 }

// Add adds o to c.
func (c *CommandCount) Add(o *CommandCount) {
	c.Calls += o.Calls
	c.Failed += o.Failed
	c.Rejected += o.Rejected
	c.Nanos += o.Nanos
}

func (c *CommandCount) sub(o *CommandCount) {
	c.Calls -= o.Calls
	c.Failed -= o.Failed
	c.Rejected -= o.Rejected
	c.Nanos -= o.Nanos
}

// ErrorCount is one line of INFO errorstats.
type ErrorCount struct {
	Prefix string // the error's first word, such as "ERR" or "WRONGTYPE"
	Count  uint64
}

// CommandStats counts the commands of one event loop, including those it offloads to workers. Only that loop may call
// its methods. They write to private memory, and Publish exposes the changes after each batch.
//
// Atomic counters would cost 5 ns each, of a request's 600. Publishing on a timer would let INFO miss the command sent
// just before it.
type CommandStats struct {
	live      []liveCount
	dirty     []uint16 // indexes of the commands that changed since Publish
	published []publishedCount
	group     *StatsGroup
	slow      slowCalls
	profile   atomic.Pointer[loopProfile] // nil unless HOTKEYS is tracking

	errorCounted bool // the next script to finish re-raises a command's error, which is already counted
}

type liveCount struct {
	CommandCount
	subMicro  uint64         // calls of at most 1 µs: the commonest bucket, kept inline for locality
	histogram *liveHistogram // nil until a call takes longer than 1 µs
	changed   bool           // histogram changed since Publish
	dirty     bool
}

// liveHistogram is a command's latency histogram. Its first bucket is kept in liveCount.subMicro instead.
type liveHistogram struct {
	changed   [(timeBuckets + 63) / 64]uint64 // bitmap of the buckets that changed since the last publish
	counts    Histogram
	published [timeBuckets]atomic.Uint64
}

// publishedCount is written by the event loop and may be read by any goroutine.
type publishedCount struct {
	calls, failed, rejected, nanos, subMicro atomic.Uint64
	// Other goroutines may read only histogram's published field.
	histogram atomic.Pointer[liveHistogram]
}

// Begin counts one call of the command that row describes.
func (s *CommandStats) Begin(row *command.Row) { s.touch(row).Calls++ }

// UndoBegin reverts Begin for a call that will be retried, so that it is not counted twice.
func (s *CommandStats) UndoBegin(row *command.Row) { s.touch(row).Calls-- }

// AddLatency records the run time of a finished call, without checking it for the slow log.
func (s *CommandStats) AddLatency(row *command.Row, took time.Duration) {
	c := s.touch(row)
	c.Nanos += uint64(took)
	switch {
	case !s.slow.log.TrackingEnabled():
	case took <= time.Microsecond:
		c.subMicro++
	default:
		if c.histogram == nil {
			c.histogram = new(liveHistogram)
			s.published[row.Index()].histogram.Store(c.histogram)
		}
		i := timeBucket(took)
		c.histogram.counts[i]++
		c.histogram.changed[i/64] |= 1 << (i % 64)
		c.changed = true
	}
}

// RecordCompound counts a script or transaction whose inner commands and errors are already counted.
func (s *CommandStats) RecordCompound(row *command.Row, took time.Duration, reply []byte) {
	s.Begin(row)
	if s.AddLatency(row, took); resp.IsError(reply) {
		s.touch(row).Failed++
	}
}

// End counts reply if it is an error, and reports whether the command ran. OOM and NOREPLICAS errors count as
// rejections, for which the caller must not record a duration.
func (s *CommandStats) End(row *command.Row, reply []byte) (ran bool) {
	return len(reply) == 0 || reply[0] != '-' || s.countError(row, reply)
}

func (s *CommandStats) countError(row *command.Row, reply []byte) (ran bool) {
	c := s.touch(row)
	if s.errorCounted {
		s.errorCounted = false
		c.Failed++
		return true
	}
	s.group.Errors.Record(reply)
	byDisk := isReply(reply, resp.ErrDiskFailed) || isReply(reply, resp.ErrDiskFull)
	if isReply(reply, resp.ErrOOM) || isReply(reply, resp.ErrNoReplicas) || byDisk {
		c.Calls--
		c.Rejected++
		return false
	}
	c.Failed++
	return true
}

// isReply reports whether reply is the RESP error with the given text.
func isReply(reply []byte, text string) bool {
	return len(reply) == len(text)+3 && string(reply[1:len(reply)-2]) == text
}

// Reject counts a call that was refused before execution. row is nil for an unknown command.
func (s *CommandStats) Reject(row *command.Row, reply []byte) {
	if row != nil {
		s.touch(row).Rejected++
	}
	s.group.Errors.Record(reply)
}

func (s *CommandStats) touch(row *command.Row) *liveCount {
	c := &s.live[row.Index()]
	if !c.dirty {
		s.markDirty(c, row)
	}
	return c
}

// markDirty is a separate function so that touch can be inlined.
func (s *CommandStats) markDirty(c *liveCount, row *command.Row) {
	c.dirty = true
	s.dirty = append(s.dirty, uint16(row.Index()))
}

// Publish makes the new counts visible to the StatsGroup. The event loop calls it after each batch.
func (s *CommandStats) Publish() {
	for _, i := range s.dirty {
		c, out := &s.live[i], &s.published[i]
		c.dirty = false
		storeIfChanged(&out.calls, c.Calls)
		storeIfChanged(&out.failed, c.Failed)
		storeIfChanged(&out.rejected, c.Rejected)
		storeIfChanged(&out.nanos, c.Nanos)
		storeIfChanged(&out.subMicro, c.subMicro)
		if c.changed {
			c.changed = false
			c.histogram.publish()
		}
	}
	s.dirty = s.dirty[:0]
}

// storeIfChanged skips needless stores: an atomic store is a locked instruction, while a load is almost free.
func storeIfChanged(to *atomic.Uint64, n uint64) {
	if to.Load() != n {
		to.Store(n)
	}
}

func (t *liveHistogram) publish() {
	for w, word := range t.changed {
		for ; word != 0; word &= word - 1 {
			i := w*64 + bits.TrailingZeros64(word)
			t.published[i].Store(t.counts[i])
		}
		t.changed[w] = 0
	}
}

// StatsGroup sums the CommandStats of a node's event loops. It is safe for concurrent use.
type StatsGroup struct {
	Errors ErrorStats
	Slow   *slowlog.Log // may be replaced before the first NewLoop

	Profiler Profiler

	rows int // command table size, plus a last row for unreported commands
	mu   struct {
		sync.Mutex                 // leaf lock, held for microseconds
		loops      []*CommandStats // one per event loop; never removed
		base       []CommandCount  // totals at the last Reset
		baseTimes  []*Histogram
	}
}

// NewStatsGroup returns a group that counts the commands in t.
func NewStatsGroup(t *command.Table) *StatsGroup {
	return &StatsGroup{rows: t.Len() + 1, Slow: slowlog.New(func() int { return 0 })}
}

// NewLoop registers and returns the counters for a new event loop.
func (g *StatsGroup) NewLoop() *CommandStats {
	s := &CommandStats{
		live:      make([]liveCount, g.rows),
		published: make([]publishedCount, g.rows),
		dirty:     make([]uint16, 0, g.rows),
		group:     g,
		slow:      slowCalls{log: g.Slow},
	}
	g.Profiler.register(s)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.loops = append(g.mu.loops, s)
	return s
}

// Totals returns the published counts since the last Reset, by command index.
func (g *StatsGroup) Totals() []CommandCount {
	g.mu.Lock()
	defer g.mu.Unlock()
	sum := g.sumLocked()
	for i := range g.mu.base {
		sum[i].sub(&g.mu.base[i])
	}
	return sum[:g.rows-1]
}

// Histograms returns the latencies since the last Reset, by command index. Unused commands may have a nil entry.
func (g *StatsGroup) Histograms() []*Histogram {
	g.mu.Lock()
	defer g.mu.Unlock()
	sum := g.histogramsLocked()
	for row, base := range g.mu.baseTimes {
		if base != nil {
			for i, calls := range base {
				sum[row][i] -= calls
			}
		}
	}
	return sum[:g.rows-1]
}

// Latencies is like Histograms, with coarser buckets.
func (g *StatsGroup) Latencies() []Latencies {
	all := make([]Latencies, g.rows-1)
	for row, t := range g.Histograms() {
		if t != nil {
			all[row] = t.Latencies()
		}
	}
	return all
}

func (g *StatsGroup) histogramsLocked() []*Histogram {
	sum := make([]*Histogram, g.rows)
	for _, s := range g.mu.loops {
		for row := range s.published {
			quick, longer := s.published[row].subMicro.Load(), s.published[row].histogram.Load()
			if quick == 0 && longer == nil {
				continue
			}
			if sum[row] == nil {
				sum[row] = new(Histogram)
			}
			sum[row][0] += quick
			for i := 1; longer != nil && i < timeBuckets; i++ {
				sum[row][i] += longer.published[i].Load()
			}
		}
	}
	return sum
}

// Reset restarts the counts without involving the event loops: it saves the current totals as a baseline.
func (g *StatsGroup) Reset() {
	g.mu.Lock()
	g.mu.base, g.mu.baseTimes = g.sumLocked(), g.histogramsLocked()
	g.mu.Unlock()
	g.Errors.Reset()
}

func (g *StatsGroup) sumLocked() []CommandCount {
	sum := make([]CommandCount, g.rows)
	for _, s := range g.mu.loops {
		for i := range s.published {
			in, out := &s.published[i], &sum[i]
			out.Calls += in.calls.Load()
			out.Failed += in.failed.Load()
			out.Rejected += in.rejected.Load()
			out.Nanos += in.nanos.Load()
		}
	}
	return sum
}
