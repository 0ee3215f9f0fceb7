package request

import (
	"cmp"
	"container/heap"
	"iter"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Blocked is a request that waits for a key or for replicas, on this node or on one that it was forwarded to.
type Pending interface {
	// Cancel ends the wait. It returns false, and does not affect the reply, if the wait had already ended.
	Cancel(why Ending) bool
	// Withdraw ends the wait because the client has stopped sending.
	Leave()
	// OnTimer is called at the time given to [Waits.SetTimer].
	Due()
	// Drop ends the wait without a reply.
	Drop()

	waiter
}

// PassiveWaiter is a blocked request that consumes nothing. It queues on the primary of a key and sends wake-ups to a
// [WakeupSink]. See docs/design/waiting.md.
type Lookout interface {
	Pending
	// Recheck declines a wake-up. The waiter keeps its queue position, and sends another when the key has data.
	LookAgain()
}

// waiter is implemented by embedding a [Wait].
type waiter interface{ wait() *Wait }

// Wait is the state that every [Blocked] request embeds.
type Wait struct {
	command.Caller

	ID    ID
	Hops  uint8
	Timed bool

	client bool   // the client is connected to this node
	order  uint64 // arrival order on the event loop
	alarm  time.Duration
	timer  int // in Waits.timers; -1 = no timer
}

func (w *Wait) wait() *Wait { return w }

// TimerAt returns when the timer fires, if one is set.
func (w *Wait) Alarm() time.Duration { return w.alarm }

// Request rebuilds the blocked request from raw, so that it can be dispatched again.
func (w *Wait) Request(raw []byte, id command.RequestID) *Request {
	return &Request{Raw: raw, Caller: w.Caller, Hops: w.Hops, To: w.ID.To, Tag: w.ID.Tag, ID: id}
}

// Waits is the set of blocked requests of an event loop.
type Waits struct {
	of      map[ID]Pending
	clients int // blocked local clients
	timed   int // blocked local clients with a timeout
	order   uint64
	timers  timers
}

// Clients returns how many local clients are blocked, and how many of them have a timeout.
func (w *Waits) Clients() (all, timed int) { return w.clients, w.timed }

// Get returns the blocked request with that ID, or nil.
func (w *Waits) Get(id ID) Pending { return w.of[id] }

// All yields the blocked requests in no particular order.
func (w *Waits) All() iter.Seq[Pending] {
	return func(yield func(Pending) bool) {
		for _, p := range w.of {
			if !yield(p) {
				return
			}
		}
	}
}

// Sorted returns the matching requests in arrival order.
func (w *Waits) Sorted(which func(Pending) bool) (list []Pending) {
	for _, p := range w.of {
		if which(p) {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b Pending) int { return cmp.Compare(a.wait().order, b.wait().order) })
	return list
}

// Put adds a blocked request.
func (w *Waits) Put(p Pending) {
	b := p.wait()
	if old := w.of[b.ID]; old != nil { // a peer has reused an ID, which violates the protocol
		old.Drop()
		w.Forget(old)
		if peer, ok := b.ID.To.(Peer); ok {
			peer.Cut(bus.ErrFrame)
		}
	}
	if w.of == nil {
		w.of = map[ID]Pending{}
	}
	w.order++
	b.order, b.timer = w.order, -1
	w.of[b.ID] = p
	if _, b.client = b.ID.To.(Client); b.client {
		w.clients++
		if b.Timed {
			w.timed++
		}
	}
}

// Remove removes a blocked request and its timer.
func (w *Waits) Forget(p Pending) {
	b := p.wait()
	if w.of[b.ID] != p {
		return
	}
	delete(w.of, b.ID)
	if b.timer >= 0 {
		heap.Remove(&w.timers, b.timer)
	}
	if b.client {
		w.clients--
		if b.Timed {
			w.timed--
		}
	}
}

// CancelAll cancels the blocked requests of a sink that is gone.
func (w *Waits) CancelAll(to ReplySink) {
	for id, p := range w.of {
		if id.To == to {
			p.Cancel(ClientGone)
		}
	}
}

// SetTimer schedules one call of p.OnTimer, and replaces any earlier timer of p.
func (w *Waits) SetAlarm(p Pending, at time.Duration) {
	b := p.wait()
	b.alarm = at
	if b.timer >= 0 {
		heap.Fix(&w.timers, b.timer)
	} else {
		heap.Push(&w.timers, p)
	}
}

// NextTimer returns when the next timer fires, or 0 if there is none.
func (w *Waits) NextAlarm() time.Duration {
	if len(w.timers) == 0 {
		return 0
	}
	return w.timers[0].wait().alarm
}

// FireTimers runs the timers that are due.
func (w *Waits) Ring(now time.Duration) {
	for len(w.timers) > 0 && w.timers[0].wait().alarm <= now {
		heap.Pop(&w.timers).(Pending).Due()
	}
}

// timers is a min-heap ordered by Wait.timerAt.
type timers []Pending

func (t timers) Len() int           { return len(t) }
func (t timers) Less(i, j int) bool { return t[i].wait().alarm < t[j].wait().alarm }

func (t timers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].wait().timer, t[j].wait().timer = i, j
}

func (t *timers) Push(x any) {
	p := x.(Pending)
	p.wait().timer = len(*t)
	*t = append(*t, p)
}

func (t *timers) Pop() any {
	last := len(*t) - 1
	p := (*t)[last]
	(*t)[last] = nil
	*t = (*t)[:last]
	p.wait().timer = -1
	return p
}

// Never is a monotonic time that is never reached.
const Never = time.Duration(1<<63 - 1)

// CancelReason is why a blocked request ends without being served.
type Ending uint8

// The cancel reasons.
const (
	ClientGone Ending = iota
	Unblocked         // CLIENT UNBLOCK ERROR
	TimedOut          // the timeout, or CLIENT UNBLOCK TIMEOUT
	// Superseded is TimedOut for one stream of an XREAD or XREADGROUP of which another stream has entries. A request
	// that is only queued for its slot still reads its stream once.
	Superseded
)

// ErrUnblocked is the reply to a blocked request that is cancelled other than by a timeout.
const ErrUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK"

// Reply returns the reply to a request that was cancelled for this reason.
func (why Ending) Reply(proto uint8) []byte {
	w := resp.Writer{Proto: int(proto)}
	if why == TimedOut || why == Superseded {
		w.NullArray()
	} else {
		w.Error(ErrUnblocked)
	}
	return w.B
}

// OutcomeSink is a ReplySink that cannot always report "outcome unknown" to its client.
type Insister interface {
	ReplySink
	// NeedsOutcome reports whether the sink currently needs the definite result of a write.
	Insists() bool
}

// NeedsOutcome reports whether a cancelled blocking request must be retried anyway, with [Reader.WithMinTimeout]: a
// primary may have served it, and the sink needs that reply.
func Insists(to ReplySink, name command.RequestID) bool {
	i, ok := to.(Insister)
	return ok && name.Retry && i.Insists()
}

// WithMinTimeout returns a blocking request with its timeout set to one millisecond.
func (r *Reader) Shortest(raw []byte) []byte {
	args, ok := r.Parse(raw)
	if !ok {
		return raw
	}
	return r.Lookup(args).AppendWithTimeout(nil, args, 1)
}

// ReplyInTransit is the reply to a request that was cancelled while it was queued or its link was down. A retried write
// of a local client may already have run. A peer's request is marked as a retry even if it was only forwarded.
func (why Ending) ReplyInTransit(to ReplySink, proto uint8, id command.RequestID) []byte {
	if id.Retry && PeerOf(to) == nil {
		return ErrorReply(ErrLostWrite)
	}
	return why.Reply(proto)
}
