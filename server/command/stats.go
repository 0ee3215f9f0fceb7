package command

import (
	"bytes"
	"math"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/server/resp"
	"github.com/ringcache/ringcache/server/store"
)

// Stats is what INFO shows of a node: plain values of one moment, which package server fills in. Counters begin at the
// node's start or at the last CONFIG RESETSTAT; those marked "never reset" begin at the start.
type Stats struct {
	Version    string // of ringcache, "0.1.0"
	RunID      string // 40 hex, new at each start
	Executable string
	ConfigFile string // empty when none was given
	TCPPort    int
	PID        int
	Loops      int   // event loops
	StartMilli int64 // unix milliseconds

	Rebalance RebalanceStatus

	Clients        int // open client connections
	PeerLinks      int // bus connections to other nodes
	MaxClients     int
	MaxInput       int // largest input buffer of a session of late, bytes
	MaxOutput      int // largest output buffer of a session of late, bytes
	BlockedClients int // sessions that wait in a blocking command
	TimedClients   int // of these, with a time-out
	BlockingKeys   int // keys that commands wait for
	// BlockingKeysOnGone counts those of them whose end is waited for, too.
	BlockingKeysOnGone int
	HeldRequests       int // requests that wait for a slot to be served
	InFlight           int // requests sent to other nodes that have no reply yet

	Memory         store.Memory // of the keyspace, replicas included
	MemoryUsed     int64        // bytes: Memory.Used
	MemoryPeak     int64        // bytes, the most MemoryUsed has been
	MemoryOverhead int64        // bytes of MemoryUsed that are neither keys nor values
	MemoryRSS      int64        // bytes resident, of the whole process
	MemorySystem   int64        // bytes of the machine
	GoHeapInUse    int64        // bytes
	GoHeapSys      int64        // bytes got from the system for the heap
	ClientBuffers  int64        // bytes in input and output buffers of sessions
	LinkBuffers    int64        // bytes waiting on bus connections
	MaxMemory      int64        // bytes, 0 = no limit
	EvictionPolicy string

	Connections         uint64 // accepted
	RejectedConnections uint64 // refused, by maxclients
	DeniedLogins        uint64 // attempts to log in that failed
	Commands            uint64 // executed for clients of this node
	OpsPerSec           int64
	NetIn, NetOut       uint64  // bytes, clients
	InKBps, OutKBps     float64 // kilobytes a second, clients
	ReplIn, ReplOut     uint64  // bytes, replication
	Reads, Writes       uint64  // read and write calls on client connections
	Batches             uint64  // turns of the event loops that had something to do
	Forwarded           uint64  // requests sent to their owners
	Served              uint64  // requests that other nodes sent here
	Held                uint64  // requests that had to wait for a slot
	Expired, Evicted    uint64  // keys
	ExpiredFields       uint64  // fields of hashes
	OverLimitMilli      int64   // milliseconds that memory was over MaxMemory
	OverLimitNowMilli   int64   // milliseconds of that since it last began, 0 = memory is within the limit
	Hits, Misses        uint64  // look-ups of keys by reading commands
	EvictedClients      uint64
	DirtyKeys           uint64 // changes to the keyspace; never reset
	UnexpectedErrors    uint64 // replies to peers that should have had no error
	SyncFull            uint64 // slots that were sent whole to replicas
	SyncPartial         uint64 // streams to replicas that went on from their offset
	Replication         ReplicationStats
	CPUSys, CPUUser     float64
	CPULoopSys          float64 // seconds, the event loops alone
	CPULoopUser         float64
	LeaseMilli          int64  // milliseconds left of the lease to serve; 0 without one
	LeasesLost          uint64 // times that the lease ran out before the next one came; never reset
	Term                uint64 // of the control plane's leadership
	BusSent, BusRecv    uint64 // frames
	Databases           [store.Databases]DatabaseStats
	PerCommand          []CommandCount // by [Row.Index]; nil leaves the section empty
	Latency             []Latencies    // by [Row.Index], or nil
	PerError            []ErrorCount
}

// DatabaseStats is one line of INFO keyspace: the keys that this node is primary of.
type DatabaseStats struct {
	Keys, Expires int64
	AvgTTLMilli   int64 // mean time to live of the keys with an expiry, estimated
}

// CommandCount is what INFO commandstats shows of one row. The time is an estimate: calls times the mean of those measured.
type CommandCount struct {
	Calls    uint64 // executed
	Failed   uint64 // executed and answered with an error
	Rejected uint64 // refused before execution: arity, login, memory ...
	Timed    uint64 // calls that the measured ones stand for: themselves, and those since the one measured before
	Nanos    uint64 // nanoseconds of these calls
}

// Micros estimates the microseconds spent in all calls.
func (c *CommandCount) Micros() float64 {
	if c.Timed == 0 {
		return 0
	}
	return float64(c.Nanos) / float64(c.Timed) * float64(c.Calls) / 1e3
}

func (c *CommandCount) sub(o *CommandCount) {
	c.Calls -= o.Calls
	c.Failed -= o.Failed
	c.Rejected -= o.Rejected
	c.Timed -= o.Timed
	c.Nanos -= o.Nanos
}

// ErrorCount is one line of INFO errorstats.
type ErrorCount struct {
	Prefix string // "ERR", "WRONGTYPE"
	Count  uint64
}

// timeEvery: of so many calls of one command, one is measured, because reading the clock twice costs about as much as a
// GET does. The first timeFirst calls are all measured. A command's first call finds nothing in the processor's caches and
// may take a hundred times as long as the next, so it must not stand for others.
const (
	timeEvery = 64
	timeFirst = 16
)

// CommandStats counts the commands that one event loop executes, those that it gave to worker goroutines included. Begin, Time,
// End and Reject belong to that loop alone and touch plain memory that no other reads: no atomics, no shared cache lines.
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

	passedOn bool // the script that ends next answers with the error of its last command, which has been counted
}

type liveCount struct {
	CommandCount
	dirty bool
	mean  uint32 // nanoseconds of a call, on average
	last  uint64 // Calls when one was measured last; not kept of slow rows
}

// shownCount has one writer, the loop; anyone may read it.
type shownCount struct{ calls, failed, rejected, timed, nanos atomic.Uint64 }

// Begin counts a call of row, and reports whether the caller shall measure it and pass the time to [CommandStats.Time].
// Rows that may take long are always measured: they run on worker goroutines, where the clock costs nothing.
func (s *CommandStats) Begin(row *Row) (measure bool) {
	c := s.touch(row)
	c.Calls++
	return c.Calls <= timeFirst || c.Calls%timeEvery == 1 || row.Has(Slow)
}

// Time adds the nanoseconds of one call for which Begin asked.
func (s *CommandStats) Time(row *Row, nanos int64) {
	c := s.touch(row)
	stands := uint64(1)
	if !row.Has(Slow) { // of which each is measured, and several may run at once
		stands = c.Calls - c.last
		c.last = c.Calls
	}
	c.Timed += stands
	c.Nanos += uint64(max(nanos, 0)) * stands
	c.mean = uint32(min(c.Nanos/c.Timed, math.MaxInt32))
}

// Beside adds the nanoseconds that a worker has spent on a call of row. With again, the command will run once more, and
// still counts once.
func (s *CommandStats) Beside(row *Row, nanos int64, again bool) {
	c := s.touch(row)
	c.Nanos += uint64(max(nanos, 0))
	if again {
		c.Calls--
	}
}

// Mean returns what a call of row takes, in nanoseconds, by those measured: 0 before the first. For the loop alone.
func (s *CommandStats) Mean(row *Row) uint32 { return s.live[row.number].mean }

// End looks at the reply of a call of row and counts it when it is an error. A call that was refused before it did anything counts as rejected.
func (s *CommandStats) End(row *Row, reply []byte) {
	if len(reply) == 0 || reply[0] != '-' {
		return
	}
	c := s.touch(row)
	if s.passedOn {
		s.passedOn = false
		c.Failed++
		return
	}
	if isReply(reply, resp.ErrOOM) || isReply(reply, resp.ErrNoReplicas) {
		c.Calls--
		c.last = min(c.last, c.Calls)
		c.Rejected++
	} else {
		c.Failed++
	}
	s.group.Errors.Note(reply)
}

// isReply reports whether a reply is the error.
func isReply(reply []byte, text string) bool {
	return len(reply) == len(text)+3 && string(reply[1:len(reply)-2]) == text
}

// Reject counts a call that was refused before execution with the error reply; row is nil for an unknown command.
func (s *CommandStats) Reject(row *Row, reply []byte) {
	if row != nil {
		s.touch(row).Rejected++
	}
	s.group.Errors.Note(reply)
}

func (s *CommandStats) touch(row *Row) *liveCount {
	c := &s.live[row.number]
	if !c.dirty {
		s.mark(c, row)
	}
	return c
}

// mark is apart so that touch is inlined.
func (s *CommandStats) mark(c *liveCount, row *Row) {
	c.dirty = true
	s.dirty = append(s.dirty, uint16(row.number))
}

// Publish shows what was counted since the last Publish to the readers of the group. The loop calls it once a batch.
func (s *CommandStats) Publish() {
	for _, i := range s.dirty {
		c, out := &s.live[i], &s.shown[i]
		c.dirty = false
		out.calls.Store(c.Calls)
		out.failed.Store(c.Failed)
		out.rejected.Store(c.Rejected)
		out.timed.Store(c.Timed)
		out.nanos.Store(c.Nanos)
	}
	s.dirty = s.dirty[:0]
}

// StatsGroup adds up the CommandStats of all loops of a node. Its methods may be called from any goroutine.
type StatsGroup struct {
	Errors ErrorStats

	rows int // the last is of what is not shown
	mu   struct {
		sync.Mutex                 // guards what follows; held for microseconds, takes no other lock
		loops      []*CommandStats // only grows
		base       []CommandCount  // totals at the last Reset
	}
}

// NewStatsGroup returns counters for the rows of t.
func NewStatsGroup(t *Table) *StatsGroup { return &StatsGroup{rows: t.Len() + 1} }

// NewLoop returns the counters of one more loop.
func (g *StatsGroup) NewLoop() *CommandStats {
	s := &CommandStats{
		live:  make([]liveCount, g.rows),
		shown: make([]shownCount, g.rows),
		dirty: make([]uint16, 0, g.rows),
		group: g,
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

// Reset makes counting start anew. Loops are not disturbed: the totals of now become what is subtracted later.
func (g *StatsGroup) Reset() {
	g.mu.Lock()
	g.mu.base = g.sumLocked()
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
			out.Timed += in.timed.Load()
			out.Nanos += in.nanos.Load()
		}
	}
	return sum
}

// maxErrorKinds bounds the distinct error prefixes that are counted, as Redis does: scripts and replies of other nodes could
// make up any number of them. The rest is counted together under errorOverflow.
const (
	maxErrorKinds = 128
	maxErrorName  = 32 // bytes; longer first words are prose, not a code
	errorOverflow = "ERRORSTATS_OVERFLOW"
)

// ErrorStats counts error replies by their first word. The zero value is ready; any goroutine may use it. One lock is enough:
// an error reply costs its formatting anyway.
type ErrorStats struct {
	mu struct {
		sync.Mutex // guards what follows; takes no other lock
		total      uint64
		counts     map[string]*uint64
	}
}

// Note counts reply, a RESP error ("-ERR text\r\n"). It ignores anything else.
func (e *ErrorStats) Note(reply []byte) {
	if len(reply) == 0 || reply[0] != '-' {
		return
	}
	word := reply[1:]
	if i := bytes.IndexAny(word, " \r\n"); i >= 0 {
		word = word[:i]
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.total++
	n := e.mu.counts[string(word)]
	if n == nil {
		name := string(word)
		if len(e.mu.counts) >= maxErrorKinds || len(name) > maxErrorName || name == "" {
			name = errorOverflow
		}
		if e.mu.counts == nil {
			e.mu.counts = make(map[string]*uint64)
		}
		if n = e.mu.counts[name]; n == nil {
			n = new(uint64)
			e.mu.counts[name] = n
		}
	}
	*n++
}

// Counts returns the counts by prefix, in alphabetical order.
func (e *ErrorStats) Counts() []ErrorCount {
	e.mu.Lock()
	out := make([]ErrorCount, 0, len(e.mu.counts))
	for name, n := range e.mu.counts {
		out = append(out, ErrorCount{Prefix: name, Count: *n})
	}
	e.mu.Unlock()
	sort.Slice(out, func(i, j int) bool { return out[i].Prefix < out[j].Prefix })
	return out
}

// Total returns the number of error replies.
func (e *ErrorStats) Total() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.total
}

// Reset forgets everything.
func (e *ErrorStats) Reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.total, e.mu.counts = 0, nil
}

// RebalanceStatus is a rebalance as clients see it. Other tools rely on its names.
type RebalanceStatus struct {
	State     string `json:"state"` // none, running, done, cancelled
	ID        uint64 `json:"id"`
	Slots     int    `json:"slots"`
	SlotsDone int    `json:"slots_done"`
	Bytes     int64  `json:"bytes"`
	BytesDone int64  `json:"bytes_done"`
	Rate      int64  `json:"rate"`       // bytes per second of each node; 0 = no bound
	BeganMs   int64  `json:"began_ms"`   // unix
	ElapsedMs int64  `json:"elapsed_ms"` // so far, or in all
}
