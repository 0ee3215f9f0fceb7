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

// Pending is a request that waits for long, for a key or for replicas: here, or at another node that it was sent to.
type Pending interface {
	// Cancel ends the waiting, and answers false where it has ended before: the reply then is what it is.
	Cancel(why Ending) bool
	// Leave withdraws the request: its client sends no more.
	Leave()
	// Due is called at the time of [Waits.SetAlarm].
	Due()
	// Drop ends the waiting without a reply.
	Drop()

	waiter
}

// Lookout is a pending request that takes nothing. A [Chooser] has it at the owner of a key, and gets its offers: see docs/design/waiting.md.
type Lookout interface {
	Pending
	// LookAgain says that an offer has not been of use. The lookout waits on in its place, and gives another offer if there is something.
	LookAgain()
}

// waiter is who embeds a [Wait].
type waiter interface{ wait() *Wait }

// Wait is what all have that are [Pending]: they embed it.
type Wait struct {
	command.Caller

	ID    ID
	Hops  uint8
	Timed bool // it has a time-out

	client bool   // it is of a client of this node
	order  uint64 // of coming, on its loop
	alarm  time.Duration
	timer  int // position in Waits.timers, -1 = in none
}

func (w *Wait) wait() *Wait { return w }

// Alarm is when its time is up, if an alarm has been set.
func (w *Wait) Alarm() time.Duration { return w.alarm }

// Request is the request again, as raw says, to be sent elsewhere.
func (w *Wait) Request(raw []byte, id command.RequestID) *Request {
	return &Request{Raw: raw, Caller: w.Caller, Hops: w.Hops, To: w.ID.To, Tag: w.ID.Tag, ID: id}
}

// Waits are the requests that wait on a loop, by who gets their replies.
type Waits struct {
	of      map[ID]Pending
	clients int // of them: of clients of this node
	timed   int // of these: with a time-out
	order   uint64
	timers  timers
}

// Clients is how many clients of this node wait, and how many of them with a time-out.
func (w *Waits) Clients() (all, timed int) { return w.clients, w.timed }

// Get answers what waits for a reply, or nil.
func (w *Waits) Get(id ID) Pending { return w.of[id] }

// All are all that wait, in no order.
func (w *Waits) All() iter.Seq[Pending] {
	return func(yield func(Pending) bool) {
		for _, p := range w.of {
			if !yield(p) {
				return
			}
		}
	}
}

// Sorted are those that which picks, in the order in which they came.
func (w *Waits) Sorted(which func(Pending) bool) (list []Pending) {
	for _, p := range w.of {
		if which(p) {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b Pending) int { return cmp.Compare(a.wait().order, b.wait().order) })
	return list
}

// Put adds one that waits.
func (w *Waits) Put(p Pending) {
	b := p.wait()
	if old := w.of[b.ID]; old != nil { // a peer has used an id twice: it is not one that can be talked to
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

// Forget ends what is kept of one that waits.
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

// CancelAll ends all that waits for somebody who is gone.
func (w *Waits) CancelAll(to ReplySink) {
	for id, p := range w.of {
		if id.To == to {
			p.Cancel(ClientGone)
		}
	}
}

// SetAlarm has one that waits called at a time, once.
func (w *Waits) SetAlarm(p Pending, at time.Duration) {
	b := p.wait()
	b.alarm = at
	if b.timer >= 0 {
		heap.Fix(&w.timers, b.timer)
	} else {
		heap.Push(&w.timers, p)
	}
}

// NextAlarm is when the next is to be called; 0 = none is.
func (w *Waits) NextAlarm() time.Duration {
	if len(w.timers) == 0 {
		return 0
	}
	return w.timers[0].wait().alarm
}

// Ring calls those whose time has come.
func (w *Waits) Ring(now time.Duration) {
	for len(w.timers) > 0 && w.timers[0].wait().alarm <= now {
		heap.Pop(&w.timers).(Pending).Due()
	}
}

// timers is a heap by the time of the alarm.
type timers []Pending

func (t timers) Len() int           { return len(t) }
func (t timers) Less(i, j int) bool { return t[i].wait().alarm < t[j].wait().alarm }

func (t timers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].wait().timer, t[j].wait().timer = i, j
}

// Push implements heap.Interface.
func (t *timers) Push(x any) {
	p := x.(Pending)
	p.wait().timer = len(*t)
	*t = append(*t, p)
}

// Pop implements heap.Interface.
func (t *timers) Pop() any {
	last := len(*t) - 1
	p := (*t)[last]
	(*t)[last] = nil
	*t = (*t)[:last]
	p.wait().timer = -1
	return p
}

// Never is a time on the monotonic clock that does not come.
const Never = time.Duration(1<<63 - 1)

// Ending says why a request waits no longer although it was not served.
type Ending uint8

// Why a request waits no longer.
const (
	ClientGone Ending = iota
	Unblocked         // CLIENT UNBLOCK ERROR
	TimedOut          // the time-out, or CLIENT UNBLOCK TIMEOUT
	// Superseded is TimedOut for one stream of an XREAD or XREADGROUP of which another stream has entries. A request
	// that is only queued for its slot still reads its stream once.
	Superseded
)

// ErrUnblocked is the reply to a request that waits no longer, but for one whose time is up.
const ErrUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK"

// Reply is what a client is told whose request has not been served.
func (why Ending) Reply(proto uint8) []byte {
	w := resp.Writer{Proto: int(proto)}
	if why == TimedOut || why == Superseded {
		w.NullArray()
	} else {
		w.Error(ErrUnblocked)
	}
	return w.B
}

// Insister is a Taker that cannot always tell its client that a write may or may not have been done.
type Insister interface {
	ReplySink
	// Insists reports whether that is so now.
	Insists() bool
}

// Insists reports whether a request that waits, and has been cancelled, must be asked for all the same: an owner may have served it, and its taker needs that reply.
// It then goes on with the shortest time-out: see [Reader.Shortest].
func Insists(to ReplySink, name command.RequestID) bool {
	i, ok := to.(Insister)
	return ok && name.Repeat && i.Insists()
}

// Shortest is a request that waits for keys, with a time-out of one millisecond.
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
	if id.Repeat && PeerOf(to) == nil {
		return ErrorReply(ErrLostWrite)
	}
	return why.Reply(proto)
}
