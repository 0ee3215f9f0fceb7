package request

import (
	"cmp"
	"container/heap"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Blocked is a request that waits for a key or for replicas, on this node or on one that it was forwarded to.
type Blocked interface {
	// Cancel ends the wait. It returns false, and does not affect the reply, if the wait had already ended.
	Cancel(why CancelReason) bool
	// Withdraw ends the wait because the client has stopped sending.
	Withdraw()
	// OnTimer is called at the time given to [Waits.SetTimer].
	OnTimer()
	// Drop ends the wait without a reply.
	Drop()

	waiter
}

// PassiveWaiter is a blocked request that consumes nothing. It queues on the primary of a key and sends wake-ups to a
// [WakeupSink]. See docs/internals/waiting.md.
type PassiveWaiter interface {
	Blocked
	// Recheck declines a wake-up. The waiter keeps its queue position, and sends another when the key has data.
	Recheck()
}

// waiter is implemented by embedding a [Wait]. Inside Blocked, the linter would report the method as unused.
type waiter interface{ wait() *Wait }

// Wait is the state that every [Blocked] request embeds.
type Wait struct {
	command.Caller

	ID         ID
	Hops       uint8
	HasTimeout bool

	local     bool   // the client is connected to this node
	seq       uint64 // arrival order on the event loop
	timerAt   time.Duration
	heapIndex int // index in Waits.timers; -1 = no timer
}

func (w *Wait) wait() *Wait { return w }

// TimerAt returns when the timer fires, if one is set.
func (w *Wait) TimerAt() time.Duration { return w.timerAt }

// Request rebuilds the blocked request from raw, so that it can be dispatched again.
func (w *Wait) Request(raw []byte, id command.RequestID) *Request {
	return &Request{Raw: raw, Caller: w.Caller, Hops: w.Hops, Sink: w.ID.Sink, Tag: w.ID.Tag, ID: id}
}

// Waits is the set of blocked requests of an event loop.
type Waits struct {
	byID    map[ID]Blocked
	clients int // blocked local clients
	timed   int // blocked local clients with a timeout
	seq     uint64
	timers  timers
}

// Clients returns how many local clients are blocked, and how many of them have a timeout.
func (w *Waits) Clients() (all, timed int) { return w.clients, w.timed }

// Get returns the blocked request with that ID, or nil.
func (w *Waits) Get(id ID) Blocked { return w.byID[id] }

// All yields the blocked requests in no particular order.
func (w *Waits) All() iter.Seq[Blocked] { return maps.Values(w.byID) }

// Sorted returns the matching requests in arrival order.
func (w *Waits) Sorted(match func(Blocked) bool) (list []Blocked) {
	for _, p := range w.byID {
		if match(p) {
			list = append(list, p)
		}
	}
	slices.SortFunc(list, func(a, b Blocked) int { return cmp.Compare(a.wait().seq, b.wait().seq) })
	return list
}

// Put adds a blocked request.
func (w *Waits) Put(p Blocked) {
	b := p.wait()
	if old := w.byID[b.ID]; old != nil { // a peer has reused an ID, which violates the protocol
		old.Drop()
		w.Remove(old)
		if peer, ok := b.ID.Sink.(Peer); ok {
			peer.Disconnect(bus.ErrFrame)
		}
	}
	if w.byID == nil {
		w.byID = map[ID]Blocked{}
	}
	w.seq++
	b.seq, b.heapIndex = w.seq, -1
	w.byID[b.ID] = p
	if _, b.local = b.ID.Sink.(Client); b.local {
		w.clients++
		if b.HasTimeout {
			w.timed++
		}
	}
}

// Remove removes a blocked request and its timer.
func (w *Waits) Remove(p Blocked) {
	b := p.wait()
	if w.byID[b.ID] != p {
		return
	}
	delete(w.byID, b.ID)
	if b.heapIndex >= 0 {
		heap.Remove(&w.timers, b.heapIndex)
	}
	if b.local {
		w.clients--
		if b.HasTimeout {
			w.timed--
		}
	}
}

// Withdraw gives a local client's request its [Client.WithdrawalSink], and cancels it. It ignores other requests.
func (w *Waits) Withdraw(p Blocked) {
	if c, ok := p.wait().ID.Sink.(Client); ok {
		w.Remove(p)
		p.wait().ID.Sink = c.WithdrawalSink()
		w.Put(p)
		p.Cancel(ClientGone)
	}
}

// CancelAll cancels the blocked requests of a sink that is gone.
func (w *Waits) CancelAll(sink ReplySink) {
	for id, p := range w.byID {
		if id.Sink == sink {
			p.Cancel(ClientGone)
		}
	}
}

// SetTimer schedules one call of p.OnTimer, and replaces any earlier timer of p.
func (w *Waits) SetTimer(p Blocked, at time.Duration) {
	b := p.wait()
	b.timerAt = at
	if b.heapIndex >= 0 {
		heap.Fix(&w.timers, b.heapIndex)
	} else {
		heap.Push(&w.timers, p)
	}
}

// NextTimer returns when the next timer fires, or 0 if there is none.
func (w *Waits) NextTimer() time.Duration {
	if len(w.timers) == 0 {
		return 0
	}
	return w.timers[0].wait().timerAt
}

// FireTimers runs the timers that are due.
func (w *Waits) FireTimers(now time.Duration) {
	for len(w.timers) > 0 && w.timers[0].wait().timerAt <= now {
		heap.Pop(&w.timers).(Blocked).OnTimer()
	}
}

// timers is a min-heap ordered by Wait.timerAt.
type timers []Blocked

func (t timers) Len() int           { return len(t) }
func (t timers) Less(i, j int) bool { return t[i].wait().timerAt < t[j].wait().timerAt }

func (t timers) Swap(i, j int) {
	t[i], t[j] = t[j], t[i]
	t[i].wait().heapIndex, t[j].wait().heapIndex = i, j
}

func (t *timers) Push(x any) {
	p := x.(Blocked)
	p.wait().heapIndex = len(*t)
	*t = append(*t, p)
}

func (t *timers) Pop() any {
	last := len(*t) - 1
	p := (*t)[last]
	(*t)[last] = nil
	*t = (*t)[:last]
	p.wait().heapIndex = -1
	return p
}

// Never is a monotonic time that is never reached.
const Never = time.Duration(1<<63 - 1)

// TimeoutAt returns when a timeout that starts now ends, or 0 if it never does.
func TimeoutAt(now time.Duration, millis int64) time.Duration {
	if millis <= 0 || millis >= (Never-now).Milliseconds() {
		return 0
	}
	return now + time.Duration(millis)*time.Millisecond
}

// CancelReason is why a blocked request ends without being served.
type CancelReason uint8

// The cancel reasons.
const (
	ClientGone CancelReason = iota
	Unblocked               // CLIENT UNBLOCK ERROR
	TimedOut                // the timeout, or CLIENT UNBLOCK TIMEOUT
	// Superseded cancels the other streams of a multi-node XREAD or XREADGROUP once one stream has entries. It acts
	// like TimedOut, except that a request that is still held reads its stream once.
	Superseded
)

// ErrUnblocked is the reply to a blocked request that is cancelled other than by a timeout.
const ErrUnblocked = "UNBLOCKED client unblocked via CLIENT UNBLOCK"

// Reply returns the reply to a request that was cancelled for this reason.
func (why CancelReason) Reply(proto uint8) []byte {
	w := resp.Writer{Proto: int(proto)}
	if why == TimedOut || why == Superseded {
		w.NullArray()
	} else {
		w.Error(ErrUnblocked)
	}
	return w.B
}

// OutcomeSink is a ReplySink that cannot always report "outcome unknown" to its client.
type OutcomeSink interface {
	ReplySink
	// NeedsOutcome reports whether the sink currently needs the definite result of a write.
	NeedsOutcome() bool
}

// NeedsOutcome reports whether a cancelled blocking request must be retried anyway, with [Reader.WithMinTimeout]: a
// primary may have served it, and the sink needs that reply.
func NeedsOutcome(sink ReplySink, id command.RequestID) bool {
	i, ok := sink.(OutcomeSink)
	return ok && id.Retry && i.NeedsOutcome()
}

// WithMinTimeout returns a blocking request with its timeout set to one millisecond.
func (r *Reader) WithMinTimeout(raw []byte) []byte {
	args, ok := r.Parse(raw)
	if !ok {
		return raw
	}
	return r.Lookup(args).AppendWithTimeout(nil, args, 1)
}

// ReplyInTransit returns the reply to a request that was cancelled while held or while its link was down. A local
// client's retried write may have run, so it gets ErrLostWrite. Retry is ignored for peers: relaying also sets it.
func (why CancelReason) ReplyInTransit(sink ReplySink, proto uint8, id command.RequestID) []byte {
	if id.Retry && PeerOf(sink) == nil {
		return ErrorReply(ErrLostWrite)
	}
	return why.Reply(proto)
}
