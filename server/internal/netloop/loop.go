package netloop

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bufpool"
	"github.com/ringcache/ringcache/internal/clock"
)

// A Loop serves its share of a group's connections on one goroutine. Unless said otherwise its methods may be called
// on that goroutine only, that is inside callbacks and posted functions.
type Loop struct {
	Index int // position in Group.Loops
	User  any // for the caller's own state

	group *Group
	opts  *Options
	poll  poller
	pool  bufpool.Pool

	now  int64         // unix milliseconds at the start of the batch
	mono time.Duration // since Options.Origin at the start of the batch

	conns      []*Conn // by Conn.slot, nil where free
	free       []int32 // unused indexes of conns
	generation uint32  // incremented for each new connection; see Conn.generation

	flushLists

	dead         []*Conn       // closed, but the Close callback has not run yet
	lingering    []*Conn       // connections that close once flushed; see CloseAfterFlush
	nextTick     time.Duration // when the next tick is due
	tickBy       time.Duration // deadline of the next tick, which an idle loop delays to share a wake-up
	sharedTickAt atomic.Int64  // Mono time from which a shared wake-up triggers the tick; 0 = not idle
	slowTicks    bool          // the idle loop ticks less often; see SlowTicks
	wakeAt       time.Duration // Mono time at which to run a batch even without events; 0 = none
	running      []func()      // posted functions taken from the queue
	runningPos   int
	stopping     bool
	limitReads   bool
	linger       bool // closing connections wait for TCP to acknowledge their output

	watchdog watchdog

	load   atomic.Int32   // accepted connections assigned to this loop
	asleep atomic.Bool    // the loop waits, or is about to: a post must wake it
	posted atomic.Int32   // len(queue.fns), readable without its lock
	waking sync.WaitGroup // posts that still use the poller's descriptor

	// queue has the functions posted by other goroutines. No other lock is acquired under it.
	queue struct {
		sync.Mutex
		fns    []func()
		closed bool
	}
}

// flushLists holds the connections that have output to write.
type flushLists struct {
	dirty      []*Conn   // to be flushed at the end of the batch
	dirtySpare []*Conn   // spare buffer that flushDirty swaps with dirty
	coalescer  coalescer // connections whose flush is delayed, to combine writes
	corked     corkedConns
	unrelayed  int // bytes of input since the start of the batch or Loop.relay
}

func newLoop(g *Group, index int) (*Loop, error) {
	l := &Loop{Index: index, group: g, opts: &g.opts}
	l.readClock()
	l.nextTick = l.mono + TickInterval
	l.tickBy = l.nextTick
	if err := l.poll.open(); err != nil {
		return nil, err
	}
	l.watchdog.timer = time.AfterFunc(time.Hour, l.replaceIfBlocked)
	l.watchdog.timer.Stop()
	return l, nil
}

// Buffers returns the pool that the output buffers come from. Handlers may use it too.
func (l *Loop) Buffers() *bufpool.Pool { return &l.pool }

// Now returns the wall clock in unix milliseconds, read once a batch.
func (l *Loop) Now() (unixMilli int64) { return l.now }

// Mono returns the monotonic time since Options.Origin, read once a batch.
func (l *Loop) Mono() time.Duration { return l.mono }

// WakeAt starts a batch within about a millisecond of that Mono time; 0 cancels it. The setting persists, so after that
// time the loop spins until the next call.
func (l *Loop) WakeAt(at time.Duration) { l.wakeAt = at }

// SetBatchDelay lets the loop delay input by up to d while many connections are busy, to get larger batches. The
// portable transport never does.
func (l *Loop) SetBatchDelay(d time.Duration) { l.poll.setBatchDelay(d) }

// TickBy makes sure that the next tick comes no later than that time of Mono.
func (l *Loop) TickBy(at time.Duration) {
	l.nextTick, l.tickBy = min(l.nextTick, at), min(l.tickBy, at)
	if l.nextTick < time.Duration(l.sharedTickAt.Load()) {
		l.sharedTickAt.Store(int64(l.nextTick))
	}
}

// SlowTicks makes an idle loop tick less often, until it gets busy or TickBy is called. It may be called only at the
// start of Options.Tick.
func (l *Loop) SlowTicks() {
	if l.slowTicks = l.sharedTickAt.Load() != 0; l.slowTicks {
		l.nextTick += (slowTickFactor - 1) * TickInterval
		l.tickBy = l.nextTick + slowTickSlack
		l.sharedTickAt.Store(int64(l.nextTick))
	}
}

// HasSlowTicks reports whether SlowTicks is in effect.
func (l *Loop) HasSlowTicks() bool { return l.slowTicks }

const (
	// slowTickFactor multiplies TickInterval under SlowTicks.
	slowTickFactor = 5
	// slowTickSlack is how long a slow tick may be postponed to share a wake-up with other periodic work.
	slowTickSlack = time.Second
)

// tickIfDue wakes an idle loop whose tick is due.
func (l *Loop) tickIfDue(now time.Duration) {
	if at := l.sharedTickAt.Load(); at != 0 && int64(now) >= at {
		l.Post(func() {})
	}
}

// Conns returns the number of connections of the loop, those about to be closed included.
func (l *Loop) Conns() int { return len(l.conns) - len(l.free) }

// Each calls fn with every open connection of the loop. fn may close connections.
func (l *Loop) Each(fn func(*Conn)) {
	for _, c := range l.conns {
		if c != nil && !c.closed {
			fn(c)
		}
	}
}

// EachInRange is Each for part of the connection table. It returns the next value of from, or 0 at the end.
func (l *Loop) EachInRange(from, most int, fn func(*Conn)) (next int) {
	end := min(from+most, len(l.conns))
	for _, c := range l.conns[min(from, end):end] {
		if c != nil && !c.closed {
			fn(c)
		}
	}
	if end == len(l.conns) {
		return 0
	}
	return end
}

// Post queues fn to run on the loop, in FIFO order. Any goroutine may call it, and it never blocks. It returns false if
// the loop has stopped or its queue is full.
func (l *Loop) Post(fn func()) bool { return l.post(fn, MaxPosted) }

const postRetry = time.Millisecond

// PostWait retries Post until it succeeds, or returns false when ctx ends. It must not be called on a loop.
func (l *Loop) PostWait(ctx context.Context, fn func()) bool {
	for !l.Post(fn) {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(postRetry):
		}
	}
	return true
}

// postAlways is Post without the queue limit, for functions whose number is bounded by the open descriptors.
func (l *Loop) postAlways(fn func()) bool { return l.post(fn, 1<<30) }

func (l *Loop) post(fn func(), bound int) bool {
	l.queue.Lock()
	if l.queue.closed || len(l.queue.fns) >= bound {
		l.queue.Unlock()
		return false
	}
	l.queue.fns = append(l.queue.fns, fn)
	l.posted.Store(int32(len(l.queue.fns)))
	// A busy loop checks posted before it sleeps, so only the first post to a sleeping loop costs a system call.
	if !l.asleep.Load() || !l.asleep.CompareAndSwap(true, false) {
		l.queue.Unlock()
		return true
	}
	l.waking.Add(1)
	l.queue.Unlock() // first, because the woken loop needs the lock at once
	l.poll.wake()
	l.waking.Done()
	return true
}

func (l *Loop) open(c *Conn, newHandler func(*Conn) Handler) {
	l.generation++
	c.generation = l.generation
	if n := len(l.free); n > 0 {
		c.slot = l.free[n-1]
		l.free = l.free[:n-1]
		l.conns[c.slot] = c
	} else {
		c.slot = int32(len(l.conns))
		l.conns = append(l.conns, c)
	}
	if err := c.register(); err != nil {
		l.group.notServed(c.RemoteAddr(), err)
		c.Close(err) // there is no handler to notify yet
		return
	}
	if newHandler != nil {
		c.handler = newHandler(c)
	}
	if c.handler == nil {
		c.CloseAfterFlush()
	}
}

// PostAfterRead is Post for a function that is to run after the loop has read what its connections have received
// so far. If the queue is full, the function is dropped.
func (l *Loop) PostAfterRead(fn func()) {
	l.Post(func() { l.Post(fn) }) // the batch that runs the outer function may have polled too early
}

// Linger makes CloseAfterFlush of an accepted connection also wait until the peer has acknowledged the output. A closed
// socket that receives input is reset, and drops what it has not delivered. Acknowledgements raise no event, so the
// caller must repeat Linger until the connections are closed. The portable transport does not wait.
func (l *Loop) Linger() {
	l.linger = true
	for _, c := range l.lingering {
		if !c.closed {
			c.Dirty()
		}
	}
}

// run is the loop's goroutine. It begins with first, and ends with the loop, or when another has replaced it.
func (l *Loop) run(first func()) {
	replaced := false
	defer func() {
		if !replaced {
			l.group.wg.Done()
		}
	}()
	release := l.poll.start()
	defer release()
	ended := false
	defer func() {
		if !ended && l.opts.Panicked != nil {
			l.opts.Panicked(l) // the panic is not recovered, so its stack trace is preserved
		}
	}()
	for first(); !l.stopping; {
		l.poll.wait(l, l.pollTimeout())
		l.readClock()
		if l.poll.noEvents() && !l.pending() && l.mono < min(l.nextTick, l.nextEvent()) {
			continue
		}
		if !l.batch() {
			replaced, ended = true, true
			return
		}
	}
	l.shutdown()
	ended = true
}

// pollTimeout returns how long the loop may sleep.
func (l *Loop) pollTimeout() time.Duration {
	if l.pending() {
		return 0
	}
	return max(0, l.nextEvent()-l.mono)
}

// nextEvent returns when the next timed work is due.
func (l *Loop) nextEvent() time.Duration {
	at := l.tickBy
	if l.wakeAt != 0 {
		at = min(at, l.wakeAt)
	}
	if l.corked.pending() {
		at = min(at, l.corked.checkAt)
	}
	if l.coalescer.pending() {
		at = min(at, l.coalescer.until)
	}
	return at
}

// pending reports whether there is work other than I/O events.
func (l *Loop) pending() bool {
	return l.runningPos < len(l.running) || l.posted.Load() > 0 || len(l.dirty) > 0 || len(l.dead) > 0 || l.poll.pending()
}

func (l *Loop) readClock() {
	t := time.Now()
	l.now, l.mono = t.UnixMilli(), l.opts.mono(t)
}

// mono converts t to the clock of Loop.Mono.
func (o *Options) mono(t time.Time) time.Duration { return t.Sub(o.Origin) + clock.Slept(t) }

// batch runs one iteration of the loop; see the package comment. It reports whether this goroutine is still the loop.
func (l *Loop) batch() bool {
	if l.opts.BatchStart != nil {
		l.opts.BatchStart(l)
	}
	l.unrelayed = 0
	l.poll.dispatch(l)
	l.runPosted()
	if l.mono >= l.nextTick || l.poll.becameBusy() {
		l.tick()
	}
	l.reap()
	if l.opts.Blocking != nil {
		if fn := l.opts.Blocking(l); fn != nil && !l.callBlocking(fn) {
			return false
		}
	}
	l.endBatch()
	return true
}

func (l *Loop) endBatch() {
	if l.opts.BatchEnd != nil {
		l.opts.BatchEnd(l)
	}
	l.coalescer.releaseIfDue(l.mono)
	l.corked.release(l.mono)
	l.settle()
	if l.opts.Flushed != nil {
		l.opts.Flushed(l)
	}
}

// runPosted runs posted functions, at most postedPerBatch of them. The queue is emptied at most once, so a function
// that posts itself again waits for the next batch.
func (l *Loop) runPosted() {
	took := false
	for range postedPerBatch {
		if l.runningPos == len(l.running) {
			if took || l.posted.Load() == 0 {
				return
			}
			took = true
			l.swapQueue()
		}
		fn := l.running[l.runningPos]
		l.running[l.runningPos] = nil
		l.runningPos++
		fn()
	}
}

// swapQueue swaps the posted functions with the exhausted l.running.
func (l *Loop) swapQueue() {
	spent := l.running[:0]
	if cap(spent) > postedPerBatch {
		spent = nil // release the memory of a burst
	}
	l.queue.Lock()
	l.running, l.queue.fns = l.queue.fns, spent
	l.posted.Store(0)
	l.queue.Unlock()
	l.runningPos = 0
}

func (l *Loop) tick() {
	l.pool.Shrink()
	l.poll.tick(l)
	l.nextTick = l.mono + TickInterval
	l.tickBy = l.nextTick
	l.slowTicks = false
	if l.poll.idle() {
		l.tickBy += TickInterval / 2
		l.sharedTickAt.Store(int64(l.nextTick))
	} else {
		l.sharedTickAt.Store(0)
	}
	keep := l.lingering[:0]
	for _, c := range l.lingering {
		if !c.closed && !c.lingers() {
			c.Close(ErrFlushTimeout)
		}
		if !c.closed {
			keep = append(keep, c)
		}
	}
	clear(l.lingering[len(keep):])
	l.lingering = keep
	if l.opts.Tick != nil {
		l.opts.Tick(l)
	}
}

// settle flushes output and runs Close callbacks, repeatedly, because each can cause more of the other.
func (l *Loop) settle() {
	for range settleRounds {
		if len(l.dirty) == 0 && len(l.dead) == 0 {
			return
		}
		l.flushDirty()
		l.reap()
	}
}

func (l *Loop) flushDirty() {
	list := l.dirty
	l.dirty = l.dirtySpare[:0]
	for _, c := range list {
		c.dirty = false
	}
	l.poll.flush(adoptedFirst(slices.DeleteFunc(list, l.corked.delays)))
	clear(list)
	l.dirtySpare = list[:0]
}

// adoptedFirst moves the links between nodes to the front of list, so that the other nodes work while this one writes
// to its clients. The clients keep their order.
func adoptedFirst(list []*Conn) []*Conn {
	clients := len(list) // list[clients:] is in place
	for i, c := range slices.Backward(list) {
		if c.ln != nil {
			clients--
			list[i], list[clients] = list[clients], c
		}
	}
	return list
}

// reap runs the Close callbacks and frees the closed connections. The batch's events must all have been handled.
func (l *Loop) reap() {
	for i := 0; i < len(l.dead); i++ { // callbacks may close more
		c := l.dead[i]
		l.dead[i] = nil
		if c.handler != nil {
			c.handler.Close(c, c.err)
			c.handler = nil
		}
		c.release()
		if c.sock.onRelease != nil {
			c.sock.onRelease()
		}
		c.releaseZeroCopy()
		l.pool.Put(c.Out)
		c.Out, c.sent = nil, 0
		l.conns[c.slot] = nil
		l.free = append(l.free, c.slot)
		if c.ln != nil {
			l.load.Add(-1)
		}
	}
	l.dead = l.dead[:0]
}

func (l *Loop) stop() { l.postAlways(func() { l.stopping = true }) }

// shutdown runs the last batch: it runs the posted functions, flushes, and closes everything.
func (l *Loop) shutdown() {
	l.queue.Lock()
	l.queue.closed = true
	rest := l.queue.fns
	l.queue.fns = nil
	l.posted.Store(0)
	l.queue.Unlock()

	l.readClock()
	if l.opts.BatchStart != nil {
		l.opts.BatchStart(l)
	}
	for _, fn := range l.running[l.runningPos:] {
		fn()
	}
	for _, fn := range rest {
		fn()
	}
	l.running, l.runningPos = nil, 0
	if l.opts.BatchEnd != nil {
		l.opts.BatchEnd(l)
	}
	l.coalescer.release()
	l.corked.release(math.MaxInt64)
	l.settle()
	l.poll.lastWrites(l)
	l.Each(func(c *Conn) { c.Close(nil) })
	l.settle()
	l.watchdog.timer.Stop()
	l.waking.Wait()
	l.poll.close()
}
