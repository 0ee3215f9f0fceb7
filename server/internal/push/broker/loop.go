package broker

import (
	"slices"
	"sync/atomic"
)

// Consumer delivers events to the clients of one event loop, and is only called on that loop. Both methods subtract
// their estimated cost in nanoseconds from budget, so that delivery does not starve other clients.
type Audience interface {
	// Consume accepts an event, whose bytes are immutable, and may buffer it. If Consume returns false, it is called
	// with the same event again after Flush.
	Hear(it *Item, budget *int) (taken bool)
	// Flush delivers the buffered events. It returns false if the budget ran out, and is then called again in the next
	// batch.
	Flush(budget *int) (done bool)
}

// ReplySink receives a deferred reply.
type Taker interface {
	Complete(tag uint32, reply []byte)
	Gone() bool
}

// Delivery budget and costs, in estimated nanoseconds.
const (
	batchBudget = 300_000
	itemCost    = 30
	turnCost    = 1000
)

// StepsPerBatch is how many steps [Loop.RunInSteps] runs before it yields.
const StepsAtOnce = 128

// Loop is the broker state of one event loop. Only that loop's goroutine may use it.
type Loop struct {
	n     *Broker
	post  func(func()) bool
	awake func()
	woken atomic.Bool // awake has been posted, so Work will run
	waits atomic.Bool // waiting for other nodes
	retry atomic.Bool // Broker.Ready may have changed
	read  uint64      // the offset last reported to the inbox; guarded by inbox.mu

	audiences [kinds]Audience
	all       []Audience // the distinct consumers
	told      int        // how many of them have accepted the current StreamLost or StreamRestored
	collects  Audience   // the consumer with unflushed events, or nil
	item      Item
	budget    int
	wishes    int    // number of subscriptions on this loop
	reads     bool   // registered as a reader of the inbox
	at        uint64 // offset in the inbox
	turns     []step // waiting for an inbox offset
	known     []step // waiting for all sources to echo a sync number
	unasked   int    // how many of the last afterSync have no sync number yet
	owed      []*owed
	owing     *owed // replies deferred in the current batch
	spare     *owed
	chores    []func() bool // see RunInSteps
	gathers   bool          // counted in Broker.coalescing
	late      bool          // Work will not run again in this batch
}

type step struct {
	at uint64
	do func()
}

// deferredBatch holds replies until other nodes acknowledge the events published before them.
type owed struct {
	marks   []mark
	replies []owedReply
	bytes   []byte
}

type owedReply struct {
	to  Taker
	tag uint32
	end int // offset in deferredBatch.bytes
}

// AddLoop initializes and registers l. post schedules a function on that loop, and must be safe for concurrent use.
func (n *Broker) AddLoop(l *Loop, post func(func()) bool) {
	l.n, l.post, l.owing = n, post, new(owed)
	l.awake = func() { l.woken.Store(false) }
	n.loops = append(n.loops, l)
}

// Broker returns the broker that all loops share.
func (l *Loop) Node() *Broker { return l.n }

// SetConsumer registers the consumer for the given kinds. It also receives [StreamLost] and [StreamRestored].
func (l *Loop) SetAudience(a Audience, of ...Kind) {
	for _, kind := range of {
		l.audiences[kind] = a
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
func (l *Loop) Want(kind Kind, name string, more int) {
	if l.wishes += more; !l.reads {
		l.reads, l.at = true, l.n.inbox.join(l)
	}
	l.n.want(kind, name, more)
}

// AfterDelivery calls do after the events now in the inbox are delivered, and before any later event. It may call do
// synchronously.
func (l *Loop) InTurn(do func()) {
	if !l.reads {
		do()
		return
	}
	if end := l.n.inbox.end(); end > l.at || len(l.turns) > 0 || l.collects != nil {
		l.turns = append(l.turns, step{end, do})
		l.wake()
		return
	}
	do()
}

// AfterSync calls do once all nodes know this node's current subscriptions, and the events sent for earlier
// subscriptions are delivered. It may call do synchronously.
func (l *Loop) WhenKnown(do func()) {
	if len(l.known) == 0 && len(l.n.opt.Map().Nodes) == 1 {
		l.InTurn(do)
		return
	}
	l.known = append(l.known, step{do: do})
	l.unasked++
	l.leaveToWork()
}

func (l *Loop) leaveToWork() {
	if l.late {
		l.wake()
	}
}

// RunInSteps calls step until it returns false: [StepsPerBatch] times now, and the rest in later batches, so as not to
// starve other clients. A step should take at most a few microseconds.
func (l *Loop) InSteps(step func() (more bool)) {
	if steps(step) {
		l.chores = append(l.chores, step)
		l.wake()
	}
}

func steps(step func() bool) (more bool) {
	for range StepsAtOnce {
		if !step() {
			return false
		}
	}
	return true
}

// CoalesceWrites buffers published events until the next Work, which sends them in one write per node.
func (l *Loop) Gather() {
	if !l.gathers && !l.late {
		l.gathers = true
		l.n.gathering.Add(1)
	}
}

func (l *Loop) write() {
	l.gathers = false
	l.n.gathering.Add(-1)
	for _, to := range *l.n.listeners.Load() {
		to.out.Lock()
		to.out.writeNow()
		to.out.Unlock()
	}
}

// MustDeferReply reports whether the reply to a command that has just published must use [Loop.DeferReply].
func (l *Loop) Delays() bool { return l.n.unacked.Load() > 0 || l.n.inbox.lags.Load() }

// DeferReply delivers a reply once other nodes have all events published so far, so that a message published in
// response to the reply cannot overtake them. As backpressure, it also waits while local loops lag.
func (l *Loop) Owe(to Taker, tag uint32, reply []byte) {
	o := l.owing
	o.bytes = append(o.bytes, reply...)
	o.replies = append(o.replies, owedReply{to, tag, len(o.bytes)})
	l.leaveToWork()
}

// Begin starts a batch. It delivers pending events first, so that they precede the reply to a client's next command.
func (l *Loop) Begin() {
	if l.late = false; len(l.chores) > 0 {
		step := l.chores[0]
		l.chores[0], l.chores = nil, l.chores[1:]
		l.InSteps(step)
	}
	if l.budget = batchBudget; l.woken.Load() {
		l.Work()
	}
}

// Retry reports, once, that the requests waiting for [Broker.Ready] should be retried.
func (l *Loop) Retry() bool { return l.retry.Load() && l.retry.Swap(false) }

// Work flushes streams, releases deferred replies and delivers events. A batch calls it after running commands.
func (l *Loop) Work() {
	if l.gathers {
		l.write()
	}
	if len(l.known) > 0 || len(l.owed) > 0 || len(l.owing.replies) > 0 {
		l.waits.Store(true) // set before the checks, so that no wake-up is lost
		l.pay()
		l.confirm()
		l.waits.Store(len(l.known) > 0 || len(l.owed) > 0)
	}
	if !l.reads {
		return
	}
	if !l.deliver() {
		l.wake()
	} else if l.wishes == 0 && len(l.known) == 0 {
		l.reads = false
		l.n.inbox.leave(l)
	}
}

// Unfinished reports whether more was queued since the last call of Work. A batch calls it at its end.
func (l *Loop) Unfinished() bool {
	l.late = true
	return l.unasked > 0 || len(l.owing.replies) > 0 || len(l.chores) > 0 || l.gathers
}

// releaseReplies delivers the deferred replies whose events have been acknowledged.
func (l *Loop) pay() {
	if o := l.owing; len(o.replies) > 0 {
		if o.marks = l.n.marks(o.marks); l.n.inbox.lags.Load() {
			o.marks = append(o.marks, l.n.inbox.mark())
		}
		if l.owed, l.owing, l.spare = append(l.owed, o), l.spare, nil; l.owing == nil {
			l.owing = new(owed)
		}
	}
	for len(l.owed) > 0 && passed(l.owed[0].marks) {
		o, from := l.owed[0], 0
		l.owed[0], l.owed = nil, l.owed[1:]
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
func (l *Loop) confirm() {
	if l.unasked > 0 {
		number := l.n.askSources()
		for i := len(l.known) - l.unasked; i < len(l.known); i++ {
			l.known[i].at = number
		}
		l.unasked = 0
	}
	for upTo, n := l.n.syncedUpTo(), 0; len(l.known) > l.unasked && l.known[0].at <= upTo; n++ {
		if n == StepsAtOnce {
			l.wake()
			return
		}
		do := l.known[0].do
		l.known[0], l.known = step{}, l.known[1:]
		l.InTurn(do)
	}
	if len(l.known) == 0 {
		l.known = nil // free the array, which may have had a million entries
	}
}

// requestSync asks all sources to echo a new sync number, and returns that number.
func (n *Broker) askSources() uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.follow() // a node may have joined a moment ago
	number := n.syncs.Add(1)
	for _, s := range n.mu.sources {
		s.sync()
	}
	n.Look()
	return number
}

// deliver passes the inbox's events to the consumers, and reports whether it finished within the budget.
func (l *Loop) deliver() bool {
	var p []byte
	for l.budget > 0 {
		if len(l.turns) > 0 && l.turns[0].at <= l.at {
			if !l.flush() {
				return false
			}
			do := l.turns[0].do
			if l.turns[0], l.turns = (step{}), l.turns[1:]; len(l.turns) == 0 {
				l.turns = nil
			}
			l.budget -= turnCost
			do()
			continue
		}
		if len(p) == 0 {
			if p = l.n.inbox.next(l, l.at); len(p) == 0 {
				l.item = Item{}
				return l.flush()
			}
		}
		size, _ := l.item.parse(p)
		if l.budget -= itemCost; l.hear(&l.item) {
			p, l.at = p[size:], l.at+uint64(size) //nolint:gosec // a length
		} else if !l.flush() {
			return false
		}
	}
	return false
}

// dispatch passes an event to its consumers. It returns false if buffered events must be flushed first.
func (l *Loop) hear(it *Item) bool {
	if it.Kind != Lost && it.Kind != Back {
		return l.give(l.audiences[it.Kind], it)
	}
	for ; l.told < len(l.all); l.told++ {
		if !l.give(l.all[l.told], it) {
			return false
		}
	}
	l.told = 0
	return true
}

func (l *Loop) give(a Audience, it *Item) bool {
	switch {
	case a == nil:
		return true
	case l.collects != nil && l.collects != a:
		return false
	}
	l.collects = a
	return a.Hear(it, &l.budget)
}

func (l *Loop) flush() bool {
	if l.collects != nil && !l.collects.Flush(&l.budget) {
		return false
	}
	l.collects = nil
	return true
}
