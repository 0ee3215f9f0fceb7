package driver

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/replication/txn"
)

// Commands and messages that take long.
//
// A command on ten million members keeps the driver for many seconds, and its result takes a while to travel. The protocol would take that for silence. It would
// give the slots back and begin again, for ever. So:
//
//   - While a command runs, a timer tells other nodes that the transactions of this home go on, and that this node is at work.
//   - The protocol's clock stands still while the driver is kept, and while one message takes long to arrive.
//   - It goes slowly while other long messages arrive, because short ones wait behind them. It must not stand still then: they may come for ever.
//   - Requests do not fail by --hold while a node is at such work.
//   - A long message is not sent again before it can have been answered.

const (
	// atWorkPart is how often in a node timeout a node that is at long work says so.
	atWorkPart = 8
	// leapPart is the part of a node timeout by which the protocol's clock goes on at most from one tick to the next.
	leapPart = 4
	// crowdedPart is the part of the time that passes on the protocol's clock while long messages arrive.
	crowdedPart = 8
	// longMessage is the length in bytes from which a message is long.
	longMessage = 1 << 20
	// slowBytes is how many bytes of a long message travel and are worked on in a second, at least.
	slowBytes = 8 << 20
)

// longWork is what a node knows of work that takes long.
type longWork struct {
	crowded  atomic.Int64 // clock.Mono when bytes of a long message have come last
	arriving atomic.Int64 // the same for a message that has been arriving for a while
	seen     atomic.Int64 // see [Driver.AtWork]

	// mu lends the driver's state to the timer while a command runs.
	mu struct {
		sync.Mutex
		runs bool
	}

	// The rest is the driver's.
	timer *time.Timer
	real  time.Duration // clock.Mono of the last tick
	now   time.Duration // the protocol's clock
	told  time.Duration // clock.Mono when others were last told
	sent  map[longSent]time.Duration
}

// longSent names a long message. It is not sent again before the time that is kept with it.
type longSent struct {
	id   txn.ID
	kind txn.MessageKind
	step int
}

// see moves AtWork forward to a time. The caller is the driver, or has borrowed its state.
func (w *longWork) see(at time.Duration) { w.seen.Store(max(w.seen.Load(), int64(at))) }

// AtWork is clock.Mono when this node or another one was last known to be at long work, or to make progress with
// transactions. A request that waits for a slot lock counts --hold from then.
func (n *Driver) AtWork() time.Duration { return time.Duration(n.long.seen.Load()) }

// AtWork is [Driver.AtWork].
func (l *Loop) AtWork() time.Duration { return l.n.AtWork() }

// running calls run, which runs a command.
func (n *Driver) running(run func()) {
	w := &n.long
	w.mu.Lock()
	if every := n.opt.NodeTimeout / atWorkPart; w.timer == nil {
		w.timer = time.AfterFunc(every, n.stillRunning)
	} else {
		w.timer.Reset(every)
	}
	w.mu.runs = true
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.runs = false
		w.timer.Stop()
	}()
	run()
}

func (n *Driver) stillRunning() {
	w := &n.long
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.runs && n.opt.Context.Err() == nil {
		n.tellAtWork(clock.Mono())
		w.timer.Reset(n.opt.NodeTimeout / atWorkPart)
	}
}

// tellAtWork tells other nodes that this one is at work. That is a Hold of no transaction.
func (n *Driver) tellAtWork(now time.Duration) {
	n.long.see(now)
	if !n.tellHolds(now) {
		return
	}
	for id, p := range n.peers {
		n.send(&txn.Message{Kind: txn.Hold, To: id})
		p.flush(true)
	}
}

// tellHolds tells other nodes that the transactions of this home go on. It reports false if the node has no lease, and so says nothing.
func (n *Driver) tellHolds(now time.Duration) bool {
	n.long.told = now
	if !n.opt.Leased() {
		return false
	}
	holds := n.txn.Holds()
	for i := range holds {
		n.send(&holds[i])
	}
	return true
}

// noteLong notes that bytes have come of a long message that began to arrive at a time. Any goroutine may call it.
func (n *Driver) noteLong(began, now time.Duration) {
	n.long.crowded.Store(int64(now))
	if now-began >= n.opt.NodeTimeout/atWorkPart {
		n.long.arriving.Store(int64(now))
	}
}

// protocolTime is the time on the protocol's clock at a tick that is now.
func (n *Driver) protocolTime(now time.Duration) time.Duration {
	w, every := &n.long, n.opt.NodeTimeout/atWorkPart
	passed := min(now-w.real, n.opt.NodeTimeout/leapPart)
	lately := func(at int64) bool { return at != 0 && now-time.Duration(at) < 2*every }
	switch {
	case lately(w.arriving.Load()):
		if passed = 0; now-w.told >= every {
			n.tellAtWork(now)
		}
	case lately(w.crowded.Load()):
		if passed /= crowdedPart; now-w.told >= every {
			n.tellHolds(now)
		}
	}
	w.real, w.now = now, w.now+passed
	for name, until := range w.sent {
		if now >= until {
			delete(w.sent, name)
		}
	}
	return w.now
}

// isRepeated reports whether a message is a long one that has been sent a short while ago. One that waits for its slots may have been passed over.
func (n *Driver) isRepeated(m *txn.Message) bool {
	size := len(m.Command) + len(m.Result)
	if size < longMessage || m.Wait {
		return false
	}
	w, name, now := &n.long, longSent{m.ID, m.Kind, m.Step}, clock.Mono()
	if now < w.sent[name] {
		return true
	}
	if w.sent == nil {
		w.sent = map[longSent]time.Duration{}
	}
	w.sent[name] = now + n.opt.NodeTimeout + time.Second*time.Duration(size/slowBytes)
	return false
}
