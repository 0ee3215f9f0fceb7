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
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Loop connects one event loop to the driver. Its exported methods must be called on that loop.
type Loop struct {
	n    *Driver
	post func(fn func()) bool
	over func(r *request.Request, reply []byte) // see LoopOptions
	hold func(r *request.Request)
	ran  func(r *request.Request, took time.Duration, reply []byte)

	underWay int
	out      []*begun

	box struct {
		full atomic.Bool // readable without the lock
		mu   struct {
			sync.Mutex // leaf lock
			replies    []*begun
			opened     []*opening
		}
	}
	tried []*opening // turns collected by Poll, for EndTurns
}

// LoopOptions are the callbacks of a [Loop] into its event loop.
type LoopOptions struct {
	Post func(fn func()) bool // see netloop.Loop.Post
	Over func(r *request.Request, reply []byte)
	Hold func(r *request.Request) // holds a request for a retry
	// Ran records a request's duration, including all waits.
	Ran func(r *request.Request, took time.Duration, reply []byte)
}

// AddLoop registers an event loop. It must precede Start.
func (n *Driver) AddLoop(l *Loop, opt LoopOptions) {
	l.n, l.post, l.over, l.hold, l.ran = n, opt.Post, opt.Over, opt.Hold, opt.Ran
	n.loops = append(n.loops, l)
}

// pendingRequest is a request that was submitted to the driver.
type begun struct {
	l     *Loop
	r     request.Request
	work  txn.Work   // nil for a member of a group commit
	id    writeid.ID // the ID passed to the state machine
	since time.Duration
	given clock.Ticks
	reply []byte
	done  bool // if false, the request must be retried

	// The remaining fields are for members of group commits.
	slots         []uint16          // sorted and unique
	lacksReplicas bool              // a slot has too few replicas for writes
	alone         bool              // the request needs its own transaction
	slow          []*slowlog.Client // slow log entries whose client must be filled in
}

// Full reports whether this loop has reached its share of MaxInFlight.
func (l *Loop) Full() bool { return l.underWay >= MaxBegun/len(l.n.loops) }

// Begin runs work with this node as coordinator, and completes r with the reply. It copies what it needs of r.
func (l *Loop) Begin(r *request.Request, work txn.Work) { l.give(r, &begun{work: work}) }

// Join submits a write for group commit. The write must have an ID, be no retry, have only local slots, and fit the
// group limits. If it cannot run in a group, it is held for a retry. lacksReplicas forbids scripts to write.
func (l *Loop) Join(r *request.Request, slots []uint16, lacksReplicas bool) {
	own := slices.Clone(slots)
	slices.Sort(own)
	l.give(r, &begun{slots: slices.Compact(own), lacksReplicas: lacksReplicas})
}

func (l *Loop) give(r *request.Request, b *begun) {
	b.l, b.r, b.given = l, *r, clock.Tick()
	b.r.Args, b.r.Slots, b.r.Raw = nil, nil, longcopy.Append(nil, r.Raw)
	r.Sent = true
	l.underWay++
	l.n.put(func(w *round) { w.begun = append(w.begun, b) })
}

// flush delivers a round's replies to the event loop. The driver calls it.
func (l *Loop) flush() {
	if len(l.out) == 0 {
		return
	}
	l.tell(func() { l.box.mu.replies = append(l.box.mu.replies, l.out...) })
	clear(l.out)
	l.out = l.out[:0]
}

// notify calls add under the mailbox's mutex, and wakes the loop.
func (l *Loop) tell(add func()) {
	l.box.mu.Lock()
	add()
	first := !l.box.full.Swap(true)
	l.box.mu.Unlock()
	if first {
		l.post(func() {}) // if the queue is full, the loop wakes anyway
	}
}

// Poll completes the finished requests, and reports whether held requests should be retried.
func (l *Loop) Take() (wake bool) {
	if !l.box.full.Load() {
		return false
	}
	l.box.mu.Lock()
	replies, opened := l.box.mu.replies, l.box.mu.opened
	l.box.mu.replies, l.box.mu.opened = nil, nil
	l.box.full.Store(false)
	l.box.mu.Unlock()
	for _, b := range replies {
		l.underWay--
		for _, by := range b.slow {
			request.Identify(request.ID{Sink: b.r.Sink, Tag: b.r.Tag}, by.Name)
		}
		if b.done {
			if b.work != nil {
				l.ran(&b.r, clock.Tick().Since(b.given), b.reply)
			}
			l.over(&b.r, b.reply)
			continue
		}
		b.r.ID.Retry = b.r.ID.Retry || b.r.ID.Origin != 0
		b.r.Sent = false
		l.hold(&b.r)
		wake = true
	}
	l.tried = append(l.tried, opened...)
	return wake || len(opened) > 0
}

// EndTurns reports that the loop has retried all held requests since Poll.
func (l *Loop) Tried() {
	if len(l.tried) == 0 {
		return
	}
	var done []*opening
	for _, o := range l.tried {
		if o.left.Add(-1) == 0 {
			done = append(done, o)
		}
	}
	clear(l.tried)
	l.tried = l.tried[:0]
	if len(done) > 0 {
		l.n.put(func(w *round) { w.tried = append(w.tried, done...) })
	}
}

// turn is a pause between a slot's transactions, in which each event loop retries its held commands.
type opening struct {
	slot uint16
	left atomic.Int32 // loops that have not finished
}

// Stats returns the statistics that a txn.Work may update on the driver's goroutine.
func (l *Loop) Stats() *stats.CommandStats { return l.n.opt.Stats }

// Primary calls [Driver.Primary], on behalf of a txn.Work passed to Begin.
func (l *Loop) Owner(slot uint16) int { return l.n.Owner(slot) }

// InFlight returns the number of this loop's requests that the driver has not finished.
func (l *Loop) UnderWay() int { return l.underWay }
