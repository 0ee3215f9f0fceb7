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

// Loop is an event loop's part in transactions over several nodes. Its exported methods are called on that loop.
type Loop struct {
	n    *Driver
	post func(fn func()) bool
	over func(r *request.Request, reply []byte) // see LoopOptions
	hold func(r *request.Request)               // keeps a request until it can be tried again
	ran  func(r *request.Request, took time.Duration, reply []byte)

	underWay int // requests that the driver has
	out      []*begun

	box struct {
		full atomic.Bool // readable without the lock
		mu   struct {
			sync.Mutex // a leaf
			replies    []*begun
			opened     []*opening
		}
	}
	tried []*opening // of the last batch, which is told to the driver
}

// LoopOptions are what a [Loop] needs of its event loop.
type LoopOptions struct {
	Post func(fn func()) bool                   // see front.Loop
	Over func(r *request.Request, reply []byte) // finishes a request
	Hold func(r *request.Request)               // keeps a request until it can be tried again
	// Ran notes how long the work of a request has taken, with all that it has waited for.
	Ran func(r *request.Request, took time.Duration, reply []byte)
}

// AddLoop has an event loop take part. All are added before Start.
func (n *Driver) AddLoop(l *Loop, opt LoopOptions) {
	l.n, l.post, l.over, l.hold, l.ran = n, opt.Post, opt.Over, opt.Hold, opt.Ran
	n.loops = append(n.loops, l)
}

// begun is a request that a transaction answers.
type begun struct {
	l     *Loop
	r     request.Request
	work  txn.Work   // nil: it is for a batch
	id    writeid.ID // as the protocol knows it
	since time.Duration
	given clock.Ticks // to the driver
	reply []byte
	done  bool // else it is to be tried again

	// Of the members of batches.
	slots         []uint16          // each once
	lacksReplicas bool              // a slot has fewer than writes ask for
	alone         bool              // it needs a transaction of its own
	slow          []*slowlog.Client // of the entries that its runs have made in the slow log
}

// Full reports whether so much is under way that a request has to wait.
func (l *Loop) Full() bool { return l.underWay >= MaxBegun/len(l.n.loops) }

// Begin runs the work of a request, of which this node is the home, and completes the request with the reply. It copies what it needs of r.
func (l *Loop) Begin(r *request.Request, work txn.Work) { l.give(r, &begun{work: work}) }

// Join is Begin for a write that may run in one transaction with others. It has an id, and is no repeat. Its slots are all this node's, and within the bounds of a batch. If it
// cannot be done so, it is held as a repeat. lacksReplicas says that scripts may not write.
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

// flush gives the event loop the replies of a round. The driver calls it.
func (l *Loop) flush() {
	if len(l.out) == 0 {
		return
	}
	l.tell(func() { l.box.mu.replies = append(l.box.mu.replies, l.out...) })
	clear(l.out)
	l.out = l.out[:0]
}

// tell has the loop look into its box in the next batch.
func (l *Loop) tell(add func()) {
	l.box.mu.Lock()
	add()
	first := !l.box.full.Swap(true)
	l.box.mu.Unlock()
	if first {
		l.post(func() {}) // where the queue is full, a batch is due anyway
	}
}

// Take completes the requests that have been answered, and reports whether slots have been given back for which requests are held.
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
			request.Identify(request.ID{To: b.r.To, Tag: b.r.Tag}, by.Name)
		}
		if b.done {
			if b.work != nil {
				l.ran(&b.r, clock.Tick().Since(b.given), b.reply)
			}
			l.over(&b.r, b.reply)
			continue
		}
		b.r.ID.Repeat = b.r.ID.Repeat || b.r.ID.Origin != 0
		b.r.Sent = false
		l.hold(&b.r)
		wake = true
	}
	l.tried = append(l.tried, opened...)
	return wake || len(opened) > 0
}

// Tried says that everything held was tried since Take.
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

// opening is a slot that transactions leave to event loops until all of them have tried what they hold.
type opening struct {
	slot uint16
	left atomic.Int32 // loops that have not
}

// Stats counts what works do, on the driver's goroutine.
func (l *Loop) Stats() *stats.CommandStats { return l.n.opt.Stats }

// Owner is [Driver.Owner], for the works that are given to Begin.
func (l *Loop) Owner(slot uint16) int { return l.n.Owner(slot) }

// UnderWay returns the number of this loop's requests that the driver has not finished.
func (l *Loop) UnderWay() int { return l.underWay }
