package driver

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Loop connects one event loop to the driver. Its exported methods must be called on that loop.
type Loop struct {
	driver *Driver
	ev     *netloop.Loop
	opt    LoopOptions

	willPoll bool // Poll will be called without another wake-up
	inFlight int
	byOrigin [2]int // inFlight, for local clients and for peers
	recent   recentReplies
	heavy    heavyRequests
	out      []*pendingRequest
	paced    []*netloop.Conn // paused until the next tick; each peer has one

	mailbox struct {
		full atomic.Bool // one of the lists is non-empty; readable without the lock
		mu   struct {
			sync.Mutex // leaf lock
			calls      []func()
			replies    []*pendingRequest
			newTurns   []*turn
		}
	}
	turns []*turn // slots on which this loop must retry its held commands before EndTurns
}

// LoopOptions are the callbacks of a [Loop] into its event loop.
type LoopOptions struct {
	Loop       *netloop.Loop
	Counters   *stats.Counters
	Messages   Messages
	WriteGuard func() command.WriteGuard // returns a snapshot that any goroutine may use
	Complete   func(r *request.Request, reply []byte)
	Hold       func(r *request.Request) // holds a request for a retry
	// Ran records a request's duration, including all waits.
	Ran func(r *request.Request, took time.Duration, reply []byte)
}

// AddLoop registers an event loop. It must precede Start.
func (d *Driver) AddLoop(l *Loop, opt LoopOptions) {
	l.driver, l.ev, l.opt = d, opt.Loop, opt
	d.loops = append(d.loops, l)
}

// pendingRequest is a request that was submitted to the driver.
type pendingRequest struct {
	l           *Loop
	r           request.Request
	work        txn.Work   // nil for a batch
	id          writeid.ID // the ID passed to the state machine
	since       time.Duration
	preparingAt time.Duration // see failInDoubt
	submittedAt clock.Ticks
	reply       []byte
	done        bool              // if false, the request must be retried
	duplicates  []*pendingRequest // later requests with the same ID, which get the same reply

	// The remaining fields are for members of group commits.
	slots []uint16 // the coordinator's first; they may repeat
	batch *batch
	group *groupCommit      // the group of which this is the only member, if it runs as a plain transaction
	slow  []*slowlog.Client // slow log entries whose client must be filled in
}

// mayRunAlone reports whether the request's work can be a transaction of its own.
func (b *pendingRequest) mayRunAlone() bool { return b.batch == nil && !isWhole(b.work) }

// declared returns the slots known in advance, the coordinator's first.
func (b *pendingRequest) declared() []uint16 {
	if b.slots != nil {
		return b.slots
	}
	return b.work.Slots()
}

// works returns how many works the request adds to a group.
func (b *pendingRequest) works() int {
	if b.batch != nil {
		return len(b.batch.works)
	}
	return 1
}

// Full reports whether this loop has reached its share of MaxInFlight.
func (l *Loop) Full() bool { return l.inFlight >= MaxInFlight/len(l.driver.loops) }

// Exceeds reports whether the recent large requests in flight take more than this loop's share of a budget in bytes.
func (l *Loop) Exceeds(budget int) bool {
	return l.heavy.exceed(budget/len(l.driver.loops), clock.Mono())
}

// Begin runs work with this node as coordinator, and completes r with the reply. It copies what it needs of r.
func (l *Loop) Begin(r *request.Request, work txn.Work) { l.submit(r, &pendingRequest{work: work}) }

// BeginShared is like Begin, but work may share a transaction with others. r must be no retry, have an ID unless it
// only reads, and fit the group limits.
func (l *Loop) BeginShared(r *request.Request, work txn.Work) {
	l.submit(r, &pendingRequest{work: work, slots: work.Slots()})
}

// Join submits a write for group commit. The write must have an ID, be no retry, have only local slots, and fit the
// group limits. If it cannot run in a group, it is held for a retry.
func (l *Loop) Join(r *request.Request) {
	m := new(struct { // one allocation
		request pendingRequest
		work    wholeWork
		slots   [4]uint16
	})
	m.work = l.driver.newWholeWork(append(m.slots[:0], r.Slots...), false)
	slots := m.work.Slots()
	at := slices.Index(slots, r.Slots[0]) // a retry looks for the reply there, so it must come first
	slots[0], slots[at] = slots[at], slots[0]
	m.request.work, m.request.slots = &m.work, slots
	l.submit(r, &m.request)
}

func (l *Loop) submit(r *request.Request, b *pendingRequest) {
	b.l, b.r, b.submittedAt = l, *r, clock.Tick()
	if b.r.Args, b.r.Slots = nil, nil; !r.OwnsRaw {
		b.r.Raw = longcopy.Append(nil, r.Raw)
	}
	r.Sent = true
	if len(r.Raw) >= ledger.Unit {
		l.heavy.add(b, clock.Mono())
	}
	l.byOrigin[min(r.Hops, 1)]++
	if l.inFlight++; l.inFlight == 1 {
		l.recent.beginBurst(clock.Mono())
	}
	long := len(r.Raw) > shortStepBytes || len(b.declared()) > shortRoundSlots
	l.put(func(w *round) { w.requests, w.long = append(w.requests, b), w.long || long })
}

// Acked notifies the driver that replicas have acknowledged more data.
func (l *Loop) Acked() {
	if l.driver.store.waits.Load() {
		l.put(func(w *round) { w.acked = true })
	}
}

// flush delivers a round's replies to the event loop. The driver calls it.
func (l *Loop) flush() {
	if len(l.out) == 0 {
		return
	}
	l.notify(func() { l.mailbox.mu.replies = append(l.mailbox.mu.replies, l.out...) })
	clear(l.out)
	l.out = l.out[:0]
}

// call has the event loop run fn in Poll, before it completes requests that finish later. The driver calls it.
func (l *Loop) call(fn func()) {
	l.notify(func() { l.mailbox.mu.calls = append(l.mailbox.mu.calls, fn) })
}

// notify calls add under the mailbox's mutex, and wakes the loop.
func (l *Loop) notify(add func()) {
	l.mailbox.mu.Lock()
	add()
	first := !l.mailbox.full.Swap(true)
	l.mailbox.mu.Unlock()
	if first && l.driver.runner.loop != l.ev {
		l.ev.Post(func() {}) // if the queue is full, the loop wakes anyway
	}
}

// Poll runs a round if one is due, and completes the finished requests. It reports whether held requests should be
// retried. The replication streams must be flushed afterwards.
func (l *Loop) Poll() (wake bool) {
	if l.runRound(); !l.mailbox.full.Load() {
		return false
	}
	l.mailbox.mu.Lock()
	calls, replies, newTurns := l.mailbox.mu.calls, l.mailbox.mu.replies, l.mailbox.mu.newTurns
	l.mailbox.mu.calls, l.mailbox.mu.replies, l.mailbox.mu.newTurns = nil, nil, nil
	l.mailbox.full.Store(false)
	l.mailbox.mu.Unlock()
	for _, fn := range calls {
		fn()
	}
	for _, b := range replies {
		l.inFlight--
		wake = len(b.r.Raw) >= ledger.Unit && l.heavy.remove(b) || wake
		l.byOrigin[min(b.r.Hops, 1)]--
		if w, ok := b.work.(*channelLock); ok {
			w.locker.Ended()
			continue
		}
		for _, by := range b.slow {
			request.Identify(request.ID{Sink: b.r.Sink, Tag: b.r.Tag}, by.Identify)
		}
		if b.done {
			wake = l.recent.note(len(b.reply), l.ev.Mono()) || wake
			if b.mayRunAlone() {
				l.opt.Ran(&b.r, clock.Tick().Since(b.submittedAt), b.reply)
			} else if b.batch != nil && b.batch.committed {
				l.recordBatch(b, clock.Tick().Since(b.submittedAt))
			}
			l.opt.Complete(&b.r, b.reply)
			continue
		}
		b.r.ID.Retry = b.r.ID.Retry || b.r.ID.Origin != 0
		b.r.Sent = false
		l.opt.Hold(&b.r)
		wake = true
	}
	l.turns = append(l.turns, newTurns...)
	return wake || len(newTurns) > 0
}

// EndTurns reports that the loop has retried all held requests since Poll.
func (l *Loop) EndTurns() {
	if len(l.turns) == 0 {
		return
	}
	var done []*turn
	for _, o := range l.turns {
		if l.driver.leaveTurn(o) {
			done = append(done, o)
		}
	}
	clear(l.turns)
	l.turns = l.turns[:0]
	if len(done) > 0 {
		l.put(func(w *round) { w.endedTurns = append(w.endedTurns, done...) })
	}
}

// Stats returns the statistics that a txn.Work may update during a round.
func (l *Loop) Stats() *stats.CommandStats { return l.driver.opt.Stats }

// Primary calls [Driver.Primary], on behalf of a txn.Work passed to Begin.
func (l *Loop) Primary(slot uint16) int { return l.driver.Primary(slot) }

// ResetTerm returns the last term in which a local slot has restarted empty, or 0. Only a txn.Work may call it.
func (l *Loop) ResetTerm(slot uint16) uint64 { return l.driver.resetTerms[slot] }

// Active reports whether a transaction holds a slot lock on this node.
func (l *Loop) Active() bool { return l.driver.active.Load() }

// InFlight returns the number of this loop's requests that the driver has not finished.
func (l *Loop) InFlight() int { return l.inFlight }
