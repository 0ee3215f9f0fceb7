// Package ledger accounts for the memory that passes through a node: requests, replies, replication streams and the
// working memory of long commands. It decides who waits for that memory, and who is disconnected. It allocates nothing
// itself, and does not go by the process's resident memory, which shows an allocation only after it has happened.
//
// The ledger may use what the keys leave of the container. Package sizing divides that by three marks:
//
//	soft    above it, holders of Unit bytes or more wait for their turn; small clients proceed (admission.go)
//	hard    above it, all clients and links pause, and slow holders are disconnected (eviction.go)
//	limit   above it, the largest holders are disconnected at once
//
// One large request at a time may exceed the marks, and keys are evicted for it if they must be (large.go).
//
// Each owner of buffers reports their present size, so that a forgotten release cannot leak. A client is a [Holder].
// Other components are charged but never wait here, because their progress is what releases the clients' memory.
//
// Rejected: charging where the buffer pools hand out a block. Buffers also grow by append, and pass to the garbage
// collector, so the sum would drift.
package ledger

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/sizing"
)

// Unit is the size in bytes from which a client's buffers are large. A client that holds less is never queued or
// disconnected.
const Unit = 32 << 10

// SampleInterval is how often a busy node takes a [Sample]. While anything waits for memory, its event loop must begin
// a batch that often.
const SampleInterval = 5 * time.Millisecond

// Account names a use of memory.
type Account uint8

// The accounts. Event loops charge those up to Promised, and a Sample has most others.
const (
	Requests       Account = iota // clients' input and queued transactions
	Replies                       // output that clients can read now
	PendingReplies                // output that waits for earlier replies
	Forwarded                     // requests that wait for the reply of another node
	Forwarding                    // other traffic between nodes, held requests, and replies behind barriers
	Expected                      // the guessed size of replies that have yet to come
	Promised                      // granted, but not allocated yet

	Shared      // large messages that several subscribers share; see Ledger.Share
	Replication // streams, and effects that await the disk or a worker
	Messages    // events between nodes and between event loops
	Work        // working memory of long commands and scripts
	Pinned      // deleted values that clients are still reading
	accounts
)

const loopAccounts = Promised + 1

// Sample is the state of the rest of the node. Sizes are in bytes.
type Sample struct {
	Memory     int64 // what the process may use; 0 = unknown, and the ledger has no marks
	MaxMemory  int64 // the limit of the keys; 0 = none
	MaxClients int64 // maxmemory-clients; 0 = none
	Keys       int64 // what the keyspace takes now
	OffHeap    int64 // the part of Keys that the Go runtime does not see
	AtRest     bool  // no write can displace keys, because there is a limit and the policy evicts nothing
	HeapWaste  int64 // what the keys on the Go heap take besides
	Evicts     bool  // there are keys that may be evicted
	Hold       time.Duration

	// Arriving is what the writes that other nodes have admitted will soon take, and Staged the part of Keys that their
	// values have taken so far. Neither can be refused, and neither stops a client.
	Arriving, Staged int64
	// Incomplete is the size of the writes that are not staged. Arriving includes it three times.
	Incomplete int64

	Replication, Messages, Work, Pinned int64
}

// Options configure a [Ledger]. All are required, and must be safe for concurrent use.
type Options struct {
	Now     func() time.Duration // a monotonic clock, which is never 0
	Sample  func() Sample        // called on an event loop that holds no lock
	Heap    func() Heap          // called only when the keys have grown, or the ledger is tight
	Wake    func()               // makes all event loops retry what the hard mark has paused; never blocks
	Collect func(done func())    // returns garbage to the operating system in the background, and then calls done

	// Evict starts to evict keys until they take that much less, and never blocks. It reports whether that has begun
	// or has freed memory well within minHold, so that a write can wait for it without timing out.
	Evict func(bytes int64) (progresses bool)
}

// Ledger is the memory ledger of one node. It is safe for concurrent use.
type Ledger struct {
	opt Options

	bytes     [accounts]atomic.Int64
	staged    atomic.Int64 // the part of Requests that Sample.Keys includes
	marks     atomic.Pointer[marks]
	sampledAt atomic.Int64 // by Options.Now
	waiting   atomic.Int32 // len(mu.queue)
	overSince atomic.Int64 // since when the hard mark is exceeded; 0 = it is not
	overdrawn atomic.Int64 // what the large request may take, with the requests that wait for it

	lags atomic.Bool

	peak, waits, evictions atomic.Int64

	mu struct {
		sync.Mutex // only the queue of an event loop is locked under it
		admission
		garbage
		holders map[*Holder]struct{} // those with Unit bytes or more
		shared  map[*byte]int        // the number of users of each shared buffer
	}
}

// marks is what the ledger keeps of a Sample.
type marks struct {
	sizing.Marks
	arriving    int64
	incomplete  int64
	offHeap     int64
	evicts      bool
	staging     bool  // values from other nodes are arriving in the keyspace
	heapLimit   int64 // the heap's share when the cache is full
	heapCeiling int64 // what the container has for the heap now, less the overshoot
	reachable   int64 // what Spare can become through eviction and compaction
	utmost      int64 // the same, if Sample.Incomplete counts toward the keys that stay; no request is promised that
	maxClients  int64
	hold        time.Duration
	holdsWrites bool // --hold is at least minHold
}

// minHold is the least patience with a client or a queue, also with --hold 0.
const minHold = time.Second

// New returns an empty ledger. It has no marks until an event loop begins a batch.
func New(opt Options) *Ledger {
	l := &Ledger{opt: opt}
	l.mu.holders, l.mu.shared = map[*Holder]struct{}{}, map[*byte]int{}
	none := sizing.MarksFor(0, 0, 0)
	l.marks.Store(&marks{Marks: none, reachable: none.Spare, utmost: none.Spare, hold: minHold})
	return l
}

// sample updates the marks and the accounts that no event loop charges.
func (l *Ledger) sample() {
	staged := l.staged.Load() // first, so that the keys include at least these bytes
	s := l.opt.Sample()
	keys := s.Keys - staged
	m := marks{arriving: s.Arriving, incomplete: s.Incomplete, offHeap: s.OffHeap, maxClients: s.MaxClients, hold: max(minHold, s.Hold)}
	m.Marks, m.reachable = s.marksFor(keys), s.marksFor(min(keys, s.leastKeys())).Spare
	if m.utmost = m.reachable; s.Evicts && s.MaxMemory > 0 {
		m.utmost = s.marksFor(min(keys, max(0, s.leastKeys()-s.Incomplete))).Spare
	}
	if s.HeapWaste > 0 { // only eviction ends that, so nothing may wait for it
		m.Overfull = sizing.MarksFor(s.Memory, s.MaxMemory, keys).Overfull
	}
	m.holdsWrites = s.Hold >= minHold
	m.evicts, m.staging = s.Evicts, s.Staged > staged
	m.heapCeiling = sizing.HeapCeiling(s.Memory, s.OffHeap) - overshoot
	m.heapLimit = sizing.HeapLimit(s.Memory, max(s.OffHeap, sizing.FullFootprint(s.Memory, s.MaxMemory)))
	if s.MaxClients > 0 { // clients wait well before they are disconnected
		m.Soft = min(m.Soft, max(s.MaxClients/2, 2*Unit))
	}
	if m != *l.marks.Load() {
		l.marks.Store(new(m))
	}
	l.bytes[Replication].Store(s.Replication)
	l.bytes[Messages].Store(s.Messages)
	l.bytes[Work].Store(s.Work)
	l.bytes[Pinned].Store(s.Pinned)
}

// used returns the allocated bytes.
func (l *Ledger) used() (n int64) {
	for a := range accounts {
		if a != Promised && a != Expected {
			n += l.bytes[a].Load()
		}
	}
	return n - min(l.bytes[Shared].Load(), l.bytes[Messages].Load()) // a message is in both until all loops have it
}

// committed returns the allocated, the promised and the expected bytes.
func (l *Ledger) committed() int64 {
	return l.used() + l.bytes[Promised].Load() + l.bytes[Expected].Load()
}

func (l *Ledger) clientBytes() int64 {
	return l.bytes[Requests].Load() + l.bytes[Replies].Load() + l.bytes[PendingReplies].Load()
}

// Tight reports whether the soft mark is exceeded, or clients wait.
func (l *Ledger) Tight() bool { return l.waiting.Load() > 0 || l.committed() > l.marks.Load().Soft }

// Short reports whether work that can wait, such as a full sync, should: the hard mark is exceeded, or the keys have
// outgrown their share and left the ledger only its minimum.
func (l *Ledger) Short() bool {
	m, since := l.marks.Load(), time.Duration(l.overSince.Load())
	return m.Overfull || since != 0 && l.opt.Now()-since < m.hold
}

// Share charges a buffer once, however many clients wait for it. Each must call release when it is done.
func (l *Ledger) Share(b []byte) (release func()) {
	count := func(by int) {
		l.mu.Lock()
		defer l.mu.Unlock()
		before := l.mu.shared[&b[0]]
		if l.mu.shared[&b[0]] = before + by; before+by == 0 {
			delete(l.mu.shared, &b[0])
		}
		if before == 0 || before+by == 0 {
			l.bytes[Shared].Add(int64(by * len(b)))
		}
	}
	count(1)
	return func() { count(-1) }
}

// MayKeep reports whether n bytes that would only save work later may stay.
func (l *Ledger) MayKeep(n int) bool { return int64(n) <= l.marks.Load().Soft/2 || !l.Tight() }

// Free returns how many more bytes fit in addition to the keys. It may be negative.
func (l *Ledger) Free() int64 { return l.marks.Load().Spare - l.committed() }

// Headroom is like Free, but leaves out what is only promised or estimated, which includes the budget of long commands.
func (l *Ledger) Headroom() int64 { return l.marks.Load().Spare - l.used() + l.bytes[Work].Load() }

// Keeps reports whether a reply of n more bytes stays within the limit, so that no client is disconnected for it.
func (l *Ledger) Keeps(n int64) bool {
	m := l.marks.Load()
	return l.used()-l.bytes[Work].Load()+n <= m.raised(n, m.Limit)
}

// Resample takes a [Sample] ahead of time. The caller must be an event loop that holds no lock.
func (l *Ledger) Resample() { l.sample() }

// WorkBudget returns how many bytes long commands may use together. They keep a share however busy the clients are.
func (l *Ledger) WorkBudget() int64 {
	const leastShareDivisor, most = 4, 4 << 30
	soft, others := min(l.marks.Load().Soft, most), l.used()-l.bytes[Work].Load()
	return max(soft-others, soft/leastShareDivisor)
}

// Stats is a snapshot of a ledger.
type Stats struct {
	sizing.Marks
	Bytes     [accounts]int64
	Arriving  int64 // see Sample
	Peak      int64 // of the allocated bytes
	Waiting   int   // clients in the queue
	Waits     int64 // how often a client has had to wait there
	Evictions int64 // clients that were told to disconnect
	Paused    bool  // the hard mark is exceeded
}

// Stats returns a snapshot.
func (l *Ledger) Stats() Stats {
	s := Stats{
		Marks: l.marks.Load().Marks, Waiting: int(l.waiting.Load()), Waits: l.waits.Load(), Evictions: l.evictions.Load(),
		Paused: l.overSince.Load() != 0, Peak: l.peak.Load(), Arriving: l.marks.Load().arriving,
	}
	for a := range accounts {
		s.Bytes[a] = l.bytes[a].Load()
	}
	return s
}

// review applies the rules to the present balance.
func (l *Ledger) review() {
	now, m := l.opt.Now(), l.marks.Load()
	l.mu.Lock()
	l.noteGarbage(m, now)
	l.evictExcess(m, now)
	l.admit(m, now)
	l.mu.Unlock()
	l.keepMemoryFree(m)

	if l.used() > l.lifted(m, m.Hard) {
		l.overSince.CompareAndSwap(0, int64(now))
	} else if l.overSince.Load() != 0 && l.overSince.Swap(0) != 0 {
		l.opt.Wake()
	}
}
