package broker

import (
	"slices"
	"sync/atomic"
)

// Audience gives items to the clients of one event loop. Its methods are called on that loop. Both take the work that they do from a budget, in about nanoseconds, so that
// other clients have their turn.
type Audience interface {
	// Hear takes an item, whose bytes never change. It may collect several. If it returns false, it gets the item again after Flush.
	Hear(it *Item, budget *int) (taken bool)
	// Flush gives to the clients what it has collected. If it returns false, the budget is used up, and it is called again in the next batch.
	Flush(budget *int) (done bool)
}

// Taker takes a reply that has waited.
type Taker interface {
	Complete(tag uint32, reply []byte)
	Gone() bool
}

// Work that delivering news may take, in about nanoseconds.
const (
	batchBudget = 300_000 // in a batch
	itemCost    = 30
	turnCost    = 1000
)

// StepsAtOnce is how many steps of a long task are done in one go: see [Loop.InSteps].
const StepsAtOnce = 128

// Loop is an event loop's part in news. Only that loop's goroutine may use it.
type Loop struct {
	n     *Broker
	post  func(func()) bool
	awake func()
	woken atomic.Bool // awake has been posted, and Work will follow it
	waits atomic.Bool // for other nodes
	retry atomic.Bool // Ready may have changed
	read  uint64      // what the inbox knows of at, under its lock

	audiences [kinds]Audience
	all       []Audience // each once
	told      int        // so many of them have got the Lost or Back that is next
	collects  Audience   // has items that it has not given out; nil = none has
	item      Item
	budget    int
	wishes    int    // of this loop's clients
	reads     bool   // the inbox
	at        uint64 // offset in the inbox
	turns     []step // wait for an offset of the inbox
	known     []step // wait for a number that sources send back
	unasked   int    // the last so many of them have no number yet
	owed      []*owed
	owing     *owed // of this batch
	spare     *owed
	chores    []func() bool // each does a step, and reports whether there is another
	gathers   bool          // it counts in Node.gathering
	late      bool          // Work will not be called again in this batch
}

type step struct {
	at uint64
	do func()
}

// owed are replies that wait until other nodes have what was published before.
type owed struct {
	marks   []mark
	replies []owedReply
	bytes   []byte
}

type owedReply struct {
	to  Taker
	tag uint32
	end int // in bytes
}

// AddLoop begins an event loop's part. post has that loop call a function, from any goroutine.
func (n *Broker) AddLoop(l *Loop, post func(func()) bool) {
	l.n, l.post, l.owing = n, post, new(owed)
	l.awake = func() { l.woken.Store(false) }
	n.loops = append(n.loops, l)
}

// Node is what all loops have in common.
func (l *Loop) Node() *Broker { return l.n }

// SetAudience says who gets the items of some kinds. Every audience also gets [Lost] and [Back].
func (l *Loop) SetAudience(a Audience, of ...Kind) {
	for _, kind := range of {
		l.audiences[kind] = a
	}
	if !slices.Contains(l.all, a) {
		l.all = append(l.all, a)
	}
}

// wake has a batch begin. Any goroutine may call it.
func (l *Loop) wake() {
	if !l.woken.Load() && !l.woken.Swap(true) && !l.post(l.awake) {
		l.woken.Store(false) // the queue is full, so batches follow each other anyway
	}
}

// Want notes that so many more clients of this loop want a name, or fewer. [Broker.Admit] says before whether they may.
func (l *Loop) Want(kind Kind, name string, more int) {
	if l.wishes += more; !l.reads {
		l.reads, l.at = true, l.n.inbox.join(l)
	}
	l.n.want(kind, name, more)
}

// InTurn calls a function when the audiences have given out all that is in the inbox now, and nothing that comes later. That may be at once.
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

// WhenKnown calls a function when all nodes know this node's wishes as they are now, and what they have sent by earlier wishes has been given out. That may be at once.
func (l *Loop) WhenKnown(do func()) {
	if len(l.known) == 0 && len(l.n.opt.Map().Nodes) == 1 {
		l.InTurn(do)
		return
	}
	l.known = append(l.known, step{do: do})
	l.unasked++
	l.leaveToWork()
}

// leaveToWork makes sure that Work is called.
func (l *Loop) leaveToWork() {
	if l.late {
		l.wake()
	}
}

// InSteps calls a function until it returns false: [StepsAtOnce] times now, and the rest in later batches, so that other clients have their turn. A step may take some microseconds.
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

// Gather has the items that are published from now on wait for Work, which writes them to each node in one piece.
func (l *Loop) Gather() {
	if !l.gathers && !l.late {
		l.gathers = true
		l.n.gathering.Add(1)
	}
}

// write ends the gathering.
func (l *Loop) write() {
	l.gathers = false
	l.n.gathering.Add(-1)
	for _, to := range *l.n.listeners.Load() {
		to.out.Lock()
		to.out.writeNow()
		to.out.Unlock()
	}
}

// Delays reports whether the reply to what has just been published has to wait: see [Loop.Owe].
func (l *Loop) Delays() bool { return l.n.unacked.Load() > 0 || l.n.inbox.lags.Load() }

// Owe gives a reply when other nodes have all that was published before. Until then, nobody can publish anything because of that reply which might pass the message.
// The reply also waits while loops are far behind with giving messages out.
func (l *Loop) Owe(to Taker, tag uint32, reply []byte) {
	o := l.owing
	o.bytes = append(o.bytes, reply...)
	o.replies = append(o.replies, owedReply{to, tag, len(o.bytes)})
	l.leaveToWork()
}

// Begin begins a batch. What has come before is given out first, so that a client gets it before the reply to its next command.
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

// Retry reports whether requests are to be tried again that have waited for [Broker.Ready].
func (l *Loop) Retry() bool { return l.retry.Load() && l.retry.Swap(false) }

// Work goes on with all that can. A batch calls it after it has run commands.
func (l *Loop) Work() {
	if l.gathers {
		l.write()
	}
	if len(l.known) > 0 || len(l.owed) > 0 || len(l.owing.replies) > 0 {
		l.waits.Store(true) // before anything is looked at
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

// Unfinished reports whether Work has to be called again, since something was left to it after its last call. A batch asks at its end.
func (l *Loop) Unfinished() bool {
	l.late = true
	return l.unasked > 0 || len(l.owing.replies) > 0 || len(l.chores) > 0 || l.gathers
}

// pay gives the replies that need not wait any more.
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

// confirm asks the sources whether they know the wishes of this batch, and goes on with what all have confirmed.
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
		l.known = nil // its memory may be that of a million
	}
}

// askSources has all sources send a new number back, and returns it.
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

// deliver gives out what is in the inbox, and reports whether the budget was enough.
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

// hear gives an item to its audience. If it returns false, what has been collected must be given out first.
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
