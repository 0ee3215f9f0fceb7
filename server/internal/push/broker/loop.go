package broker

import (
	"slices"
	"sync/atomic"

	"github.com/ringcache/ringcache/server/internal/netloop"
)

// Consumer delivers events to the clients of one event loop, and is only called on that loop. Both methods subtract
// their estimated cost in nanoseconds from budget, so that delivery does not starve other clients.
type Consumer interface {
	// Consume accepts an event, whose bytes are immutable, and may buffer it. If Consume returns false, it is called
	// with the same event again after Flush.
	Consume(ev *Event, budget *int) (accepted bool)
	// Flush delivers the buffered events. It returns false if the budget ran out, and is then called again in the next
	// batch.
	Flush(budget *int) (done bool)
}

// ReplySink receives a deferred reply.
type ReplySink interface {
	Complete(tag uint32, reply []byte)
	Gone() bool
}

// Delivery budget and costs, in estimated nanoseconds.
const (
	batchBudget  = 300_000
	eventCost    = 30
	callbackCost = 1000
)

// StepsPerBatch is how many steps [Loop.RunInSteps] runs before it yields.
const StepsPerBatch = 128

// Loop is the broker state of one event loop. Only that loop's goroutine may use it.
type Loop struct {
	broker  *Broker
	post    func(func()) bool
	awake   func()
	woken   atomic.Bool // awake has been posted, so Work will run
	waiting atomic.Bool // waiting for other nodes
	retry   atomic.Bool // Broker.Ready may have changed
	read    uint64      // the offset last reported to the inbox; guarded by inbox.mu

	ev       *netloop.Loop // nil without ServeConns
	onInput  func()
	conns    []*conn     // the connections that this loop serves
	flushDue atomic.Bool // one of conns has requested a flush

	consumers     [kinds]Consumer
	all           []Consumer // the distinct consumers
	notified      int        // consumers that have accepted the current StreamLost or StreamRestored
	buffering     Consumer   // the consumer with unflushed events, or nil
	event         Event
	budget        int
	subs          int        // number of subscriptions on this loop
	reading       bool       // registered as a reader of the inbox
	at            uint64     // inbox offset of the next event to deliver
	afterDelivery []callback // waiting for an inbox offset
	afterSync     []callback // waiting until all nodes have confirmed our subscriptions
	unrequested   int        // how many of the last afterSync have no sync number yet
	deferred      []*deferredBatch
	current       *deferredBatch // replies deferred in the current batch
	spare         *deferredBatch
	tasks         []func() bool // unfinished step functions of RunInSteps
	coalescing    bool          // counted in Broker.coalescing
	batchEnded    bool          // Work will not run again in this batch
}

type callback struct {
	at uint64
	do func()
}

// deferredBatch holds replies until other nodes acknowledge the events published before them.
type deferredBatch struct {
	marks   []watermark
	replies []deferredReply
	bytes   []byte
}

type deferredReply struct {
	to  ReplySink
	tag uint32
	end int // where the reply ends in deferredBatch.bytes
}

// AddLoop initializes and registers l. post schedules a function on that loop, and must be safe for concurrent use.
func (b *Broker) AddLoop(l *Loop, post func(func()) bool) {
	l.broker, l.post, l.current = b, post, new(deferredBatch)
	l.awake = func() { l.woken.Store(false) }
	b.loops = append(b.loops, l)
}

// Broker returns the broker that all loops share.
func (l *Loop) Broker() *Broker { return l.broker }

// SetConsumer registers the consumer for the given kinds. It also receives [StreamLost] and [StreamRestored].
func (l *Loop) SetConsumer(a Consumer, of ...Kind) {
	for _, kind := range of {
		l.consumers[kind] = a
	}
	if !slices.Contains(l.all, a) {
		l.all = append(l.all, a)
	}
}

// wake makes the event loop run a batch. It is safe for concurrent use.
func (l *Loop) wake() {
	if !l.woken.Load() && !l.woken.Swap(true) && !l.post(l.awake) {
		l.woken.Store(false) // the loop's queue is full, so another batch follows anyway
	}
}

// AddSubscribers adds delta, which may be negative, to a name's subscriber count. Check [Broker.Admit] first.
func (l *Loop) AddSubscribers(kind Kind, name string, delta int) {
	if l.subs += delta; !l.reading {
		l.reading, l.at = true, l.broker.inbox.join(l)
	}
	l.broker.addSubscribers(kind, name, delta)
}

// AfterDelivery calls do after the events now in the inbox are delivered, and before any later event. It may call do
// synchronously.
func (l *Loop) AfterDelivery(do func()) {
	if !l.reading {
		do()
		return
	}
	if end := l.broker.inbox.end(); end > l.at || len(l.afterDelivery) > 0 || l.buffering != nil {
		l.afterDelivery = append(l.afterDelivery, callback{end, do})
		l.wake()
		return
	}
	do()
}

// AfterSync calls do once all nodes know this node's current subscriptions, and the events sent for earlier
// subscriptions are delivered. It may call do synchronously.
func (l *Loop) AfterSync(do func()) {
	if len(l.afterSync) == 0 && len(l.broker.opt.Map().Nodes) == 1 {
		l.AfterDelivery(do)
		return
	}
	l.afterSync = append(l.afterSync, callback{do: do})
	l.unrequested++
	l.scheduleWork()
}

func (l *Loop) scheduleWork() {
	if l.batchEnded {
		l.wake()
	}
}

// RunInSteps calls step until it returns false: [StepsPerBatch] times now, and the rest in later batches, so as not to
// starve other clients. A step should take at most a few microseconds.
func (l *Loop) RunInSteps(step func() (more bool)) {
	if runSteps(step) {
		l.tasks = append(l.tasks, step)
		l.wake()
	}
}

func runSteps(step func() bool) (more bool) {
	for range StepsPerBatch {
		if !step() {
			return false
		}
	}
	return true
}

// CoalesceWrites buffers published events until the next Work, which sends them in one write per node.
func (l *Loop) CoalesceWrites() {
	if !l.coalescing && !l.batchEnded {
		l.coalescing = true
		l.broker.coalescing.Add(1)
	}
}

func (l *Loop) flushStreams() {
	l.coalescing = false
	l.broker.coalescing.Add(-1)
	for _, to := range *l.broker.listeners.Load() {
		to.out.Lock()
		if to.silentTicks.Load() < directWriteTicks {
			to.out.flushFrom(l)
		} else {
			to.out.requestFlush(l)
		}
		to.out.Unlock()
	}
}

// MustDeferReply reports whether the reply to a command that has just published must use [Loop.DeferReply].
func (l *Loop) MustDeferReply() bool {
	return l.broker.unacked.Load() > 0 || l.broker.inbox.lagging.Load()
}

// DeferReply delivers a reply once other nodes have all events published so far, so that a message published in
// response to the reply cannot overtake them. As backpressure, it also waits while local loops lag.
func (l *Loop) DeferReply(to ReplySink, tag uint32, reply []byte) {
	o := l.current
	o.bytes = append(o.bytes, reply...)
	o.replies = append(o.replies, deferredReply{to, tag, len(o.bytes)})
	l.scheduleWork()
}

// AllArrived reports whether other nodes have all events published so far. It is safe for concurrent use.
func (l *Loop) AllArrived() bool { return l.broker.unacked.Load() == 0 }

// AfterArrival calls do when a reply passed to [Loop.DeferReply] now would be delivered.
func (l *Loop) AfterArrival(do func()) { l.DeferReply(funcSink(do), 0, nil) }

// funcSink is a ReplySink that calls a function.
type funcSink func()

func (f funcSink) Complete(uint32, []byte) { f() }

func (f funcSink) Gone() bool { return false }

// Begin starts a batch. It delivers pending events first, so that they precede the reply to a client's next command.
func (l *Loop) Begin() {
	if l.batchEnded = false; len(l.tasks) > 0 {
		step := l.tasks[0]
		l.tasks[0], l.tasks = nil, l.tasks[1:]
		l.RunInSteps(step)
	}
	if l.budget = batchBudget; l.woken.Load() {
		l.Work()
	}
}

// Retry reports, once, that the requests waiting for [Broker.Ready] should be retried.
func (l *Loop) Retry() bool { return l.retry.Load() && l.retry.Swap(false) }

// Work flushes streams, releases deferred replies and delivers events. A batch calls it after running commands.
func (l *Loop) Work() {
	if l.coalescing {
		l.flushStreams()
	}
	if len(l.afterSync) > 0 || len(l.deferred) > 0 || len(l.current.replies) > 0 {
		l.waiting.Store(true) // set before the checks, so that no wake-up is lost
		l.releaseReplies()
		l.advanceSyncs()
		l.waiting.Store(len(l.afterSync) > 0 || len(l.deferred) > 0)
	}
	if l.flushDue.Load() {
		l.flushConns()
	}
	if !l.reading {
		return
	}
	if !l.deliver() {
		l.wake()
	} else if l.subs == 0 && len(l.afterSync) == 0 {
		l.reading = false
		l.broker.inbox.leave(l)
	}
}

// Unfinished reports whether more was queued since the last call of Work. A batch calls it at its end.
func (l *Loop) Unfinished() bool {
	l.batchEnded = true
	return l.unrequested > 0 || len(l.current.replies) > 0 || len(l.tasks) > 0 || l.coalescing
}

// releaseReplies delivers the deferred replies whose events have been acknowledged.
func (l *Loop) releaseReplies() {
	if o := l.current; len(o.replies) > 0 {
		if o.marks = l.broker.watermarks(o.marks); l.broker.inbox.lagging.Load() {
			o.marks = append(o.marks, l.broker.inbox.watermark())
		}
		if l.deferred, l.current, l.spare = append(l.deferred, o), l.spare, nil; l.current == nil {
			l.current = new(deferredBatch)
		}
	}
	for len(l.deferred) > 0 && allAcked(l.deferred[0].marks) {
		o, from := l.deferred[0], 0
		l.deferred[0], l.deferred = nil, l.deferred[1:]
		for _, r := range o.replies {
			if !r.to.Gone() {
				r.to.Complete(r.tag, o.bytes[from:r.end:r.end])
			}
			from = r.end
		}
		clear(o.replies)
		clear(o.marks)
		o.marks, o.replies, o.bytes, l.spare = o.marks[:0], o.replies[:0], o.bytes[:0], o
	}
}

// advanceSyncs requests a sync for new AfterSync callbacks, and schedules those whose sync has completed.
func (l *Loop) advanceSyncs() {
	if l.unrequested > 0 {
		number := l.broker.requestSync()
		for i := len(l.afterSync) - l.unrequested; i < len(l.afterSync); i++ {
			l.afterSync[i].at = number
		}
		l.unrequested = 0
	}
	for upTo, n := l.broker.syncedUpTo(), 0; len(l.afterSync) > l.unrequested && l.afterSync[0].at <= upTo; n++ {
		if n == StepsPerBatch {
			l.wake()
			return
		}
		do := l.afterSync[0].do
		l.afterSync[0], l.afterSync = callback{}, l.afterSync[1:]
		l.AfterDelivery(do)
	}
	if len(l.afterSync) == 0 {
		l.afterSync = nil // free the array, which may have had a million entries
	}
}

// requestSync asks all other nodes to confirm our subscriptions by echoing a new sync number, which it returns.
func (b *Broker) requestSync() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.applyMap() // a node may have joined a moment ago
	number := b.syncs.Add(1)
	for _, s := range b.mu.sources {
		s.sync()
	}
	b.Refresh()
	return number
}

// deliver passes the inbox's events to the consumers, and reports whether it finished within the budget.
func (l *Loop) deliver() bool {
	var p []byte
	for l.budget > 0 {
		if len(l.afterDelivery) > 0 && l.afterDelivery[0].at <= l.at {
			if !l.flush() {
				return false
			}
			do := l.afterDelivery[0].do
			if l.afterDelivery[0], l.afterDelivery = (callback{}), l.afterDelivery[1:]; len(l.afterDelivery) == 0 {
				l.afterDelivery = nil
			}
			l.budget -= callbackCost
			do()
			continue
		}
		if len(p) == 0 {
			if p = l.broker.inbox.next(l, l.at); len(p) == 0 {
				l.event = Event{}
				return l.flush()
			}
		}
		size, _ := l.event.parse(p)
		if l.budget -= eventCost; l.dispatch(&l.event) {
			p, l.at = p[size:], l.at+uint64(size)
		} else if !l.flush() {
			return false
		}
	}
	return false
}

// dispatch passes an event to its consumers. It returns false if buffered events must be flushed first.
func (l *Loop) dispatch(ev *Event) bool {
	if ev.Kind != StreamLost && ev.Kind != StreamRestored {
		return l.dispatchTo(l.consumers[ev.Kind], ev)
	}
	for ; l.notified < len(l.all); l.notified++ {
		if !l.dispatchTo(l.all[l.notified], ev) {
			return false
		}
	}
	l.notified = 0
	return true
}

func (l *Loop) dispatchTo(a Consumer, ev *Event) bool {
	switch {
	case a == nil:
		return true
	case l.buffering != nil && l.buffering != a:
		return false
	}
	l.buffering = a
	return a.Consume(ev, &l.budget)
}

func (l *Loop) flush() bool {
	if l.buffering != nil && !l.buffering.Flush(&l.budget) {
		return false
	}
	l.buffering = nil
	return true
}
