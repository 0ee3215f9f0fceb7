package executor

import (
	"iter"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Blocked requests.
//
// A command that waits for a key waits at the key's owner, in the registry of package command, whoever sent it: a session of the
// owner, or a peer over its link. Its loop there keeps its time-out, and ends its waiting when it is cancelled. On the way from the
// client it is a request in flight like any other, but for its long life: the link counts it apart.
//
//	served      by whichever loop of the owner has run the command that made a key ready, before that loop's next command;
//	            its reply goes to the waiter's own loop through the box
//	timed out   by the timers of its loop, to the millisecond
//	cancelled   its client has gone, or CLIENT UNBLOCK: on the owner directly, from elsewhere by bus.FrameCancel
//	offered     a lookout only: it is told that there is something, and waits on
//	moved       its slots have got another owner: it goes back to the node that has the client, and from there to the new one,
//	            with what is left of its time-out
//
// Being served and every other end are decided under the locks of its keys: a waiter has one end.

// Waiter is a request that waits for a key here.
type Waiter struct {
	request.Wait
	l        *Executor
	w        *command.Waiter
	deadline time.Duration // on clock.Mono; 0 = none
	took     time.Duration // of its first run
}

// waiting is a loop's part in blocked requests.
type waiting struct {
	ctx     command.Ctx          // runs commands again that have waited
	toServe []*command.WaitQueue // whose keys this loop's commands have made ready
	box     box

	// These two tell MoveWaiting whether a new map can concern any waiter.
	slots ring.SlotSet // of the waiters' keys, and of waiters that have ended since it last visited them
	parts bool         // hasParts at its last call
}

func (x *waiting) addSlots(slots []uint16) {
	for _, slot := range slots {
		x.slots.Add(slot)
	}
}

// box takes served waiters from other loops.
type box struct {
	full atomic.Bool // readable without the lock
	mu   struct {
		sync.Mutex // innermost
		list       []servedWaiter
	}
}

// servedWaiter is a waiter that some loop has served.
type servedWaiter struct {
	w  *command.Waiter
	by *ring.Map // the newest then
}

// WaitsFor says what a request waits for when none of its keys can serve it. Where its arguments are wrong it answers the error, which is valid until the next run.
func (l *Executor) WaitsFor(r *request.Request) (w command.Wait, refusal []byte) {
	c := &l.Ctx
	c.Load(r.Caller, nil, r.Args, 0, l.out[:0])
	w, ok := c.WaitsFor(r.Row)
	if !ok {
		refusal = c.Out.B
	}
	return w, refusal
}

// wait keeps a request whose command waits here.
func (l *Executor) wait(r *request.Request, w *command.Waiter) {
	b := &Waiter{
		Wait: request.Wait{ID: request.ID{To: r.To, Tag: r.Tag}, Caller: r.Caller, Hops: r.Hops, Timed: w.Millis > 0},
		l:    l, w: w, took: l.timing.left,
	}
	w.User = b
	l.waiting.addSlots(w.Slots)
	l.req.Waits.Put(b)
	if now := clock.Mono(); w.Millis > 0 && w.Millis < int64(request.Never-now)/int64(time.Millisecond) {
		b.deadline = now + time.Duration(w.Millis)*time.Millisecond
		l.req.Waits.SetAlarm(b, b.deadline)
	}
	if w.IsLookout() {
		b.tell(w.Offered)
	}
	if peer, ok := r.To.(request.Peer); ok && w.Resolved {
		peer.Resolved(r.Tag, w.Row.AppendWithTimeout(nil, w.Args, w.Millis))
	}
}

// offerLasts is how long an offer is kept for a lookout. A node that is silent for longer is soon held for down.
const offerLasts = time.Second

// tell gives a lookout's chooser an offer, or says that there is nothing yet.
func (b *Waiter) tell(something bool) {
	if b.l.req.Waits.Get(b.ID) != b {
		return // it has ended meanwhile
	}
	if something {
		b.l.req.Waits.SetAlarm(b, clock.Mono()+offerLasts)
	}
	b.ID.To.(request.Chooser).Offered(b.ID.Tag, something)
}

// LookAgain implements request.Lookout.
func (b *Waiter) LookAgain() { b.w.LookAgain() }

// reply completes the request, which has ended.
func (b *Waiter) reply(reply []byte) {
	b.l.req.Waits.Forget(b)
	b.count(reply)
	b.ID.To.Complete(b.ID.Tag, reply)
}

// count notes that the command has ended with a reply.
func (b *Waiter) count(reply []byte) {
	if b.l.usage.Commands.End(b.w.Row, reply) {
		b.l.Took(b.w.Row, b.w.Args, b.took+b.w.Took, b.ID)
	}
}

// Cancel implements request.Pending.
func (b *Waiter) Cancel(why request.Ending) bool {
	if !b.w.End() {
		return false
	}
	if why == request.ClientGone { // no client gets this error, so it is not counted
		b.l.req.Waits.Forget(b)
		b.ID.To.Complete(b.ID.Tag, why.Reply(b.Proto))
		return true
	}
	b.reply(why.Reply(b.Proto))
	return true
}

// Leave implements request.Pending. Where it has been served, the reply is on its way.
func (b *Waiter) Leave() {
	if b.w.End() {
		b.l.req.Waits.Forget(b)
		b.ID.To.(request.Client).Withdrawn(b.ID.Tag)
	}
}

// Due implements request.Pending: its time is up, or that of its offer.
func (b *Waiter) Due() {
	if b.w.IsLookout() {
		b.w.Lapse()
		return
	}
	b.Cancel(request.TimedOut)
}

// Drop implements request.Pending.
func (b *Waiter) Drop() { b.w.End() }

// served takes a waiter that some loop has served home. It is called on any goroutine.
func (l *Executor) served(w *command.Waiter) {
	mu, by := &l.waiting.box.mu, l.n.Map()
	mu.Lock()
	mu.list = append(mu.list, servedWaiter{w, by})
	first := !l.waiting.box.full.Swap(true)
	mu.Unlock()
	if first {
		l.ev.Post(func() {}) // where the queue is full, a batch is due anyway
	}
}

// takeServed answers those whose waiters have been served.
func (l *Executor) takeServed() {
	x := &l.waiting.box
	if !x.full.Load() {
		return
	}
	x.mu.Lock()
	list := x.mu.list
	x.mu.list = nil
	x.full.Store(false)
	x.mu.Unlock()
	for _, s := range list {
		b := s.w.User.(*Waiter)
		if s.w.IsLookout() {
			b.tell(true)
			continue
		}
		l.req.Waits.Forget(b)
		b.count(s.w.Reply)
		if l.needsAcksServed(s) {
			l.Gate.owe(b.ID.To, b.ID.Tag, s.w.Reply)
		} else {
			b.ID.To.Complete(b.ID.Tag, s.w.Reply)
		}
	}
}

// needsAcksServed is NeedsAcks for a waiter that has been served. That was on another loop as a rule, and this one may go by a later map, in which the slots are
// another node's that has nothing of it.
func (l *Executor) needsAcksServed(s servedWaiter) (wait bool) {
	if l.view.Settings.AcksPrimary {
		return false
	}
	now, self := l.n.Map(), l.n.Serving.Self
	for _, slot := range s.w.Slots {
		wait = l.NeedsAcks(slot) || wait
		if s.by.ID(s.by.Slots[slot].Primary) != self || lostSlot(s.by, now, self, slot) {
			l.Gate.doomed, wait = true, true
		}
	}
	return wait
}

// takeReady keeps the queues that a run has made ready.
func (l *Executor) takeReady(c *command.Ctx) {
	l.waiting.toServe = append(l.waiting.toServe, c.Ready...)
	clear(c.Ready)
	c.Ready = c.Ready[:0]
}

// serveReady serves who waits for the keys that this loop's last command has made ready, and whom that makes ready in turn.
func (l *Executor) serveReady() {
	x := &l.waiting
	if !l.view.Leased {
		return // as soon as the lease is back, or the waiters' loops send them elsewhere
	}
	x.ctx.Now = l.Ctx.Now
	for i := 0; ; i++ { // it grows meanwhile
		if i == len(x.toServe) {
			break
		}
		x.ctx.Serve(x.toServe[i])
		l.takeReady(&x.ctx)
	}
	clear(x.toServe)
	x.toServe = x.toServe[:0]
}

// ServeWaiting goes on with what the batch has made of blocked requests.
func (l *Executor) ServeWaiting() {
	if l.n.Waiters.Marked() {
		l.waiting.ctx.CollectAll()
		l.takeReady(&l.waiting.ctx)
	}
	if len(l.waiting.toServe) > 0 {
		l.serveReady()
	}
	l.takeServed()
}

// RetryLater has those served in the next step whose keys could not be looked at before.
func (l *Executor) RetryLater() { l.waiting.ctx.MarkLater() }

// HasLater reports whether there are such.
func (l *Executor) HasLater() bool { return l.waiting.ctx.Later() }

// MoveWaiting sends those on that wait for keys of slots which are not this node's any more; all of them where the node has been
// without a lease for so long that it holds no requests. So it does with those that need parts, because the cluster has got replicas.
//
// A drain publishes hundreds of maps, and a visit of all waiters can take 50 ms. So it visits them only if some
// may move.
func (l *Executor) MoveWaiting(all bool) {
	x, hadParts := &l.waiting, l.waiting.parts
	x.parts = l.hasParts()
	all = all || l.view.Self == ring.None
	if !all && x.parts == hadParts && l.ownsAll(x.slots.All()) {
		return
	}
	x.slots = ring.SlotSet{}
	l.sendOn(func(b *Waiter) bool {
		moves := all || !l.ownsAll(slices.Values(b.w.Slots)) || l.NeedsParts(b.w.Row, b.w.Args, b.w.Slots)
		if !moves {
			x.addSlots(b.w.Slots)
		}
		return moves
	})
}

func (l *Executor) ownsAll(slots iter.Seq[uint16]) bool {
	for slot := range slots {
		if !l.view.Owned(slot) {
			return false
		}
	}
	return true
}

// SendBack sends those back that wait here for whom the answer is yes.
func (l *Executor) SendBack(of func(request.ReplySink) bool) {
	l.sendOn(func(b *Waiter) bool { return of(b.ID.To) })
}

// sendOn sends those on that wait here and of which the answer is yes, in the order in which they came.
func (l *Executor) sendOn(which func(b *Waiter) bool) {
	for _, p := range l.req.Waits.Sorted(func(p request.Pending) bool { b, ok := p.(*Waiter); return ok && which(b) }) {
		if b := p.(*Waiter); b.w.End() {
			b.moved()
		}
	}
}

// moved sends a waiter that has ended where its keys are now: one of a peer by way of the peer, so that it never is further than one
// node from its client.
func (b *Waiter) moved() {
	l, left := b.l, b.w.Millis
	if b.deadline != 0 {
		left = (b.deadline - clock.Mono() + time.Millisecond - 1).Milliseconds()
	}
	if b.Timed && left <= 0 {
		b.reply(request.TimedOut.Reply(b.Proto))
		return
	}
	raw := b.w.Row.AppendWithTimeout(nil, b.w.Args, left)
	l.req.Waits.Forget(b)
	if peer, ok := b.ID.To.(request.Peer); ok {
		peer.Moved(b.ID.Tag, raw)
		return
	}
	l.onward.Hold(b.Request(raw, command.RequestID{}), l.view.HoldFor(l.ev.Mono(), 0))
	l.req.Wake = true
}

// Serve completes the blocked command with reply, as if another loop had served it. Tests use it to order that event
// against a map change.
func (b *Waiter) Serve(reply []byte) {
	if b.w.End() {
		b.w.Reply = reply
		b.l.served(b.w)
	}
}
