package news

import "sync/atomic"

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
)

// Loop is an event loop's part in news. Only that loop's goroutine may use it.
type Loop struct {
	n     *Node
	post  func(func()) bool
	awake func()
	woken atomic.Bool // awake has been posted, and Work will follow it
	waits atomic.Bool // for other nodes
	retry atomic.Bool // Ready may have changed
	read  uint64      // what the inbox knows of at, under its lock

	audiences [kinds]Audience
	collects  Audience // has items that it has not given out; nil = none has
	item      Item
	budget    int
	wishes    int    // of this loop's clients
	reads     bool   // the inbox
	at        uint64 // offset in the inbox
	turns     []step // wait for an offset of the inbox
	known     []step // wait for a number that sources send back
	unasked   int    // the last so many of them have no number yet
	owed      []*owed
	owing     *owed // of this batch, or spare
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
func (n *Node) AddLoop(l *Loop, post func(func()) bool) {
	l.n, l.post, l.owing = n, post, new(owed)
	l.awake = func() { l.woken.Store(false) }
	n.loops = append(n.loops, l)
}

// Node is what all loops have in common.
func (l *Loop) Node() *Node { return l.n }

// SetAudience says who gets the items of some kinds. Every audience also gets [Lost] and [Back], and must take them.
func (l *Loop) SetAudience(a Audience, of ...Kind) {
	for _, kind := range of {
		l.audiences[kind] = a
	}
}

// wake has a batch begin. Any goroutine may call it.
func (l *Loop) wake() {
	if !l.woken.Load() && !l.woken.Swap(true) && !l.post(l.awake) {
		l.woken.Store(false) // the queue is full, so batches follow each other anyway
	}
}

// Want notes that so many more clients of this loop want a name, or fewer. [Node.Admit] says before whether they may.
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
}

// Delays reports whether the reply to what has just been published has to wait: see [Loop.Owe].
func (l *Loop) Delays() bool { return l.n.unacked.Load() > 0 }

// Owe gives a reply when other nodes have all that was published before. Until then, nobody can publish anything because of that reply which might pass the message.
func (l *Loop) Owe(to Taker, tag uint32, reply []byte) {
	o := l.owing
	o.bytes = append(o.bytes, reply...)
	o.replies = append(o.replies, owedReply{to, tag, len(o.bytes)})
}

// Begin begins a batch. What has come before is given out first, so that a client gets it before the reply to its next command.
func (l *Loop) Begin() {
	if l.budget = batchBudget; l.woken.Load() {
		l.Work()
	}
}

// Retry reports whether requests are to be tried again that have waited for [Node.Ready].
func (l *Loop) Retry() bool { return l.retry.Load() && l.retry.Swap(false) }

// Work goes on with all that can. A batch calls it after it has run commands.
func (l *Loop) Work() {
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

// Unfinished reports whether Work has to be called again, since something was left to it after its last call.
func (l *Loop) Unfinished() bool { return l.unasked > 0 || len(l.owing.replies) > 0 }

// pay gives the replies that need not wait any more.
func (l *Loop) pay() {
	if o := l.owing; len(o.replies) > 0 {
		o.marks = l.n.marks(o.marks)
		l.owed, l.owing = append(l.owed, o), new(owed)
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
		if len(l.owing.replies) == 0 {
			clear(o.replies)
			clear(o.marks)
			o.marks, o.replies, o.bytes, l.owing = o.marks[:0], o.replies[:0], o.bytes[:0], o
		}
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
	for upTo := l.n.syncedUpTo(); len(l.known) > l.unasked && l.known[0].at <= upTo; {
		do := l.known[0].do
		l.known[0], l.known = step{}, l.known[1:]
		l.InTurn(do)
	}
}

// askSources has all sources send a new number back, and returns it.
func (n *Node) askSources() uint64 {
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
			l.turns[0], l.turns = step{}, l.turns[1:]
			l.budget -= 10 * itemCost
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
	a := l.audiences[it.Kind]
	switch {
	case l.collects != nil && l.collects != a:
		return false
	case it.Kind == Lost || it.Kind == Back:
		for kind, a := range l.audiences {
			if a != nil && a != l.audiences[kind-1] {
				a.Hear(it, &l.budget)
			}
		}
		return true
	case a == nil:
		return true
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
