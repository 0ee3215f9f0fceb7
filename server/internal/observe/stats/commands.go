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

// CommandCount is what INFO commandstats shows of one row.
type CommandCount struct {
	Calls    uint64 // executed
	Failed   uint64 // executed and answered with an error
	Rejected uint64 // refused before execution: arity, login, memory ...
	Nanos    uint64 // nanoseconds of the calls that have ended
}

// Micros is the microseconds spent in all calls.
func (c *CommandCount) Micros() float64 { return float64(c.Nanos) / 1e3 }

// Add counts the calls of another as well.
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
	Prefix string // "ERR", "WRONGTYPE"
	Count  uint64
}

// CommandStats counts the commands that one event loop executes, those that it gave to worker goroutines included. Its methods
// belong to that loop alone and touch plain memory that no other reads: no atomics, no shared cache lines.
// Publish, once a batch, makes what the batch counted visible to INFO on other loops; it costs a few atomic stores for each
// distinct command of the batch.
//
// Rejected: atomic counters for each call (5 ns each, of a request's 600), and copying under a lock on a timer (INFO would
// not see the command before it).
type CommandStats struct {
	live  []liveCount
	dirty []uint16 // rows that changed since Publish
	shown []shownCount
	group *StatsGroup
	slow  slowCalls

	passedOn bool // the script that ends next answers with the error of its last command, which has been counted
}

type liveCount struct {
	CommandCount
	quick   uint64     // calls of up to a microsecond: most, so they lie beside the other counters
	longer  *liveTimes // nil until there is such a call
	changed bool       // longer has
	dirty   bool
}

// liveTimes counts the calls of a row by their time, but for the first bucket.
type liveTimes struct {
	changed [(timeBuckets + 63) / 64]uint64 // a bit for each bucket
	counts  Times
	shown   [timeBuckets]atomic.Uint64
}

// shownCount has one writer, the loop; anyone may read it.
type shownCount struct {
	calls, failed, rejected, nanos, quick atomic.Uint64
	longer                                atomic.Pointer[liveTimes] // of which others read only shown
}

// Begin counts a call of row.
func (s *CommandStats) Begin(row *command.Row) { s.touch(row).Calls++ }

// Again takes Begin back: the call will run once more, and still counts once.
func (s *CommandStats) Again(row *command.Row) { s.touch(row).Calls-- }

// Time adds the time of a call that has ended. [CommandStats.Took] also looks whether it was slow.
func (s *CommandStats) Time(row *command.Row, took time.Duration) {
	c := s.touch(row)
	c.Nanos += uint64(took)
	switch {
	case !s.slow.log.Tracks():
	case took <= time.Microsecond:
		c.quick++
	default:
		if c.longer == nil {
			c.longer = new(liveTimes)
			s.shown[row.Index()].longer.Store(c.longer)
		}
		i := timeBucket(took)
		c.longer.counts[i]++
		c.longer.changed[i/64] |= 1 << (i % 64)
		c.changed = true
	}
}

// Whole counts a script or a transaction whose commands, and their errors, have been counted elsewhere.
func (s *CommandStats) Whole(row *command.Row, took time.Duration, reply []byte) {
	s.Begin(row)
	if s.Time(row, took); resp.IsError(reply) {
		s.touch(row).Failed++
	}
}

// End looks at the reply of a call of row and counts it when it is an error. A call that was refused before it did anything counts as rejected: then End reports
// false, and the call has no time.
func (s *CommandStats) End(row *command.Row, reply []byte) (ran bool) {
	return len(reply) == 0 || reply[0] != '-' || s.failed(row, reply)
}

func (s *CommandStats) failed(row *command.Row, reply []byte) (ran bool) {
	c := s.touch(row)
	if s.passedOn {
		s.passedOn = false
		c.Failed++
		return true
	}
	s.group.Errors.Note(reply)
	if isReply(reply, resp.ErrOOM) || isReply(reply, resp.ErrNoReplicas) {
		c.Calls--
		c.Rejected++
		return false
	}
	c.Failed++
	return true
}

// isReply reports whether a reply is the error.
func isReply(reply []byte, text string) bool {
	return len(reply) == len(text)+3 && string(reply[1:len(reply)-2]) == text
}

// Reject counts a call that was refused before execution with the error reply; row is nil for an unknown command.
func (s *CommandStats) Reject(row *command.Row, reply []byte) {
	if row != nil {
		s.touch(row).Rejected++
	}
	s.group.Errors.Note(reply)
}

func (s *CommandStats) touch(row *command.Row) *liveCount {
	c := &s.live[row.Index()]
	if !c.dirty {
		s.mark(c, row)
	}
	return c
}

// mark is apart so that touch is inlined.
func (s *CommandStats) mark(c *liveCount, row *command.Row) {
	c.dirty = true
	s.dirty = append(s.dirty, uint16(row.Index()))
}

// Publish shows what was counted since the last Publish to the readers of the group. The loop calls it once a batch.
func (s *CommandStats) Publish() {
	for _, i := range s.dirty {
		c, out := &s.live[i], &s.shown[i]
		c.dirty = false
		show(&out.calls, c.Calls)
		show(&out.failed, c.Failed)
		show(&out.rejected, c.Rejected)
		show(&out.nanos, c.Nanos)
		show(&out.quick, c.quick)
		if c.changed {
			c.changed = false
			c.longer.publish()
		}
	}
	s.dirty = s.dirty[:0]
}

// show stores a number that has changed. A load is free, and a store is a locked instruction.
func show(to *atomic.Uint64, n uint64) {
	if to.Load() != n {
		to.Store(n)
	}
}

func (t *liveTimes) publish() {
	for w, word := range t.changed {
		for ; word != 0; word &= word - 1 {
			i := w*64 + bits.TrailingZeros64(word)
			t.shown[i].Store(t.counts[i])
		}
		t.changed[w] = 0
	}
}

// StatsGroup adds up the CommandStats of all loops of a node. Its methods may be called from any goroutine.
type StatsGroup struct {
	Errors ErrorStats
	Slow   *slowlog.Log // gets the calls that take long. It may be replaced before the first NewLoop.

	rows int // the last is of what is not shown
	mu   struct {
		sync.Mutex                 // guards what follows; held for microseconds, takes no other lock
		loops      []*CommandStats // only grows
		base       []CommandCount  // totals at the last Reset
		baseTimes  []*Times
	}
}

// NewStatsGroup returns counters for the rows of t.
func NewStatsGroup(t *command.Table) *StatsGroup {
	return &StatsGroup{rows: t.Len() + 1, Slow: slowlog.New(func() int { return 0 })}
}

// NewLoop returns the counters of one more loop.
func (g *StatsGroup) NewLoop() *CommandStats {
	s := &CommandStats{
		live:  make([]liveCount, g.rows),
		shown: make([]shownCount, g.rows),
		dirty: make([]uint16, 0, g.rows),
		group: g,
		slow:  slowCalls{log: g.Slow},
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.loops = append(g.mu.loops, s)
	return s
}

// Totals returns the published counts since the last Reset, by row number.
func (g *StatsGroup) Totals() []CommandCount {
	g.mu.Lock()
	defer g.mu.Unlock()
	sum := g.sumLocked()
	for i := range g.mu.base {
		sum[i].sub(&g.mu.base[i])
	}
	return sum[:g.rows-1]
}

// Times returns how long the calls since the last Reset have taken, by row number. A row may have nil if it has no calls.
func (g *StatsGroup) Times() []*Times {
	g.mu.Lock()
	defer g.mu.Unlock()
	sum := g.timesLocked()
	for row, base := range g.mu.baseTimes {
		if base != nil {
			for i, calls := range base {
				sum[row][i] -= calls
			}
		}
	}
	return sum[:g.rows-1]
}

// Latencies is Times with fewer buckets.
func (g *StatsGroup) Latencies() []Latencies {
	all := make([]Latencies, g.rows-1)
	for row, t := range g.Times() {
		if t != nil {
			all[row] = t.Latencies()
		}
	}
	return all
}

func (g *StatsGroup) timesLocked() []*Times {
	sum := make([]*Times, g.rows)
	for _, s := range g.mu.loops {
		for row := range s.shown {
			quick, longer := s.shown[row].quick.Load(), s.shown[row].longer.Load()
			if quick == 0 && longer == nil {
				continue
			}
			if sum[row] == nil {
				sum[row] = new(Times)
			}
			sum[row][0] += quick
			for i := 1; longer != nil && i < timeBuckets; i++ {
				sum[row][i] += longer.shown[i].Load()
			}
		}
	}
	return sum
}

// Reset makes counting start anew. Loops are not disturbed: the totals of now become what is subtracted later.
func (g *StatsGroup) Reset() {
	g.mu.Lock()
	g.mu.base, g.mu.baseTimes = g.sumLocked(), g.timesLocked()
	g.mu.Unlock()
	g.Errors.Reset()
}

func (g *StatsGroup) sumLocked() []CommandCount {
	sum := make([]CommandCount, g.rows)
	for _, s := range g.mu.loops {
		for i := range s.shown {
			in, out := &s.shown[i], &sum[i]
			out.Calls += in.calls.Load()
			out.Failed += in.failed.Load()
			out.Rejected += in.rejected.Load()
			out.Nanos += in.nanos.Load()
		}
	}
	return sum
}
