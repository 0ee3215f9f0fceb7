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

// Blocking commands.
//
// A command blocks on the primary of its keys, in command.Waiters, whether it came from a session or a peer. The event
// loop that received it owns its timeout. It can then be:
//   - served, by the loop that made a key ready, before that loop's next command; the reply goes through servedInbox;
//   - timed out, to the millisecond;
//   - cancelled by a disconnect or CLIENT UNBLOCK, directly or through bus.FrameCancel;
//   - woken, if it is a passive waiter, which keeps waiting;
//   - redirected through the client's node to a new primary, with its remaining timeout.
//
// The outcome is decided under the latches of its keys, so a waiter ends exactly once.

// Waiter is a request that is blocked on a key of this node.
type Waiter struct {
	request.Wait
	l        *Executor
	w        *command.Waiter
	deadline time.Duration // on clock.Mono; 0 = none
	took     time.Duration // duration of the first run
}

// blockedState is an event loop's state for blocked commands.
type waiting struct {
	ctx     command.Ctx          // for rerunning woken commands
	toServe []*command.WaitQueue // queues whose keys this loop has made ready
	box     box

	// These two tell RedirectBlocked whether a new cluster map can affect any waiter.
	slots ring.SlotSet // a superset of the waiters' slots
	parts bool         // multiSlotUsesTxn at the last call
}

func (x *waiting) addSlots(slots []uint16) {
	for _, slot := range slots {
		x.slots.Add(slot)
	}
}

// servedInbox receives this loop's waiters from the loops that served them.
type box struct {
	full atomic.Bool // readable without the lock
	mu   struct {
		sync.Mutex // no other lock is acquired under it
		list       []servedWaiter
	}
}

type servedWaiter struct {
	w  *command.Waiter
	by *ring.Map // the newest cluster map when w was served
}

// WaitsFor returns what r would block on. For invalid arguments it returns an error reply, valid until the next run.
func (l *Executor) WaitsFor(r *request.Request) (w command.Wait, refusal []byte) {
	c := &l.Ctx
	c.Load(r.Caller, nil, r.Args, 0, l.out[:0])
	w, ok := c.WaitsFor(r.Row)
	if !ok {
		refusal = c.Out.B
	}
	return w, refusal
}

// block registers r, whose command has just blocked.
func (l *Executor) wait(r *request.Request, w *command.Waiter) {
	b := &Waiter{
		Wait: request.Wait{ID: request.ID{To: r.To, Tag: r.Tag}, Caller: r.Caller, Hops: r.Hops, Timed: w.Millis > 0},
		l:    l, w: w, took: l.timing.left,
	}
	w.LoopData = b
	l.waiting.addSlots(w.Slots)
	l.req.Waits.Put(b)
	if now := clock.Mono(); w.Millis > 0 && w.Millis < int64(request.Never-now)/int64(time.Millisecond) {
		b.deadline = now + time.Duration(w.Millis)*time.Millisecond
		l.req.Waits.SetAlarm(b, b.deadline)
	}
	if w.IsPassive() {
		b.tell(w.InitiallyReady)
	}
	if peer, ok := r.To.(request.Peer); ok && w.Resolved {
		peer.Resolved(r.Tag, w.Row.AppendWithTimeout(nil, w.Args, w.Millis))
	}
}

// wakeupTTL is how long an element stays set aside for a passive waiter. A node silent for longer is probably down.
const offerLasts = time.Second

func (b *Waiter) tell(something bool) {
	if b.l.req.Waits.Get(b.ID) != b {
		return // the wait has already ended
	}
	if something {
		b.l.req.Waits.SetAlarm(b, clock.Mono()+offerLasts)
	}
	b.ID.To.(request.Chooser).Offered(b.ID.Tag, something)
}

// Recheck implements request.PassiveWaiter.
func (b *Waiter) LookAgain() { b.w.Rearm() }

func (b *Waiter) reply(reply []byte) {
	b.l.req.Waits.Forget(b)
	b.count(reply)
	b.ID.To.Complete(b.ID.Tag, reply)
}

// count records the statistics of the finished command.
func (b *Waiter) count(reply []byte) {
	if b.l.usage.Commands.End(b.w.Row, reply) {
		b.l.Took(b.w.Row, b.w.Args, b.took+b.w.Took, b.ID)
	}
}

// Cancel implements request.Blocked.
func (b *Waiter) Cancel(why request.Ending) bool {
	if !b.w.Cancel() {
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

// Withdraw implements request.Blocked. A waiter that was already served still gets its reply.
func (b *Waiter) Leave() {
	if b.w.Cancel() {
		b.l.req.Waits.Forget(b)
		b.ID.To.(request.Client).Withdrawn(b.ID.Tag)
	}
}

// OnTimer implements request.Blocked. The command's timeout, or a passive waiter's wake-up, has expired.
func (b *Waiter) Due() {
	if b.w.IsPassive() {
		b.w.ExpireWakeup()
		return
	}
	b.Cancel(request.TimedOut)
}

// Drop implements request.Blocked.
func (b *Waiter) Drop() { b.w.Cancel() }

// postServed returns a served waiter to its own event loop. It may be called from any goroutine.
func (l *Executor) served(w *command.Waiter) {
	mu, by := &l.waiting.box.mu, l.n.Map()
	mu.Lock()
	mu.list = append(mu.list, servedWaiter{w, by})
	first := !l.waiting.box.full.Swap(true)
	mu.Unlock()
	if first {
		l.ev.Post(func() {}) // if the queue is full, the loop is awake anyway
	}
}

// takeServed delivers the replies and wake-ups in the inbox.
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
		b := s.w.LoopData.(*Waiter)
		if s.w.IsPassive() {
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

// needsAcksServed is NeedsAcks for a served waiter. Another loop may have served it under an older cluster map, and the
// slots may since have moved to a node that lacks the effect.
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

// takeReady collects the wait queues that the command in c has made ready.
func (l *Executor) takeReady(c *command.Ctx) {
	l.waiting.toServe = append(l.waiting.toServe, c.Ready...)
	clear(c.Ready)
	c.Ready = c.Ready[:0]
}

// serveReady serves the waiters of ready keys, including keys that those waiters make ready.
func (l *Executor) serveReady() {
	x := &l.waiting
	if !l.view.Leased {
		return // the waiters are served when the lease is back, or are redirected
	}
	x.ctx.Now = l.Ctx.Now
	for i := 0; ; i++ { // toServe grows during the loop
		if i == len(x.toServe) {
			break
		}
		x.ctx.Serve(x.toServe[i])
		l.takeReady(&x.ctx)
	}
	clear(x.toServe)
	x.toServe = x.toServe[:0]
}

// ServeBlocked serves the waiters whose keys became ready in this batch, and delivers their replies.
func (l *Executor) ServeWaiting() {
	if l.n.Waiters.HasReady() {
		l.waiting.ctx.CollectAllReady()
		l.takeReady(&l.waiting.ctx)
	}
	if len(l.waiting.toServe) > 0 {
		l.serveReady()
	}
	l.takeServed()
}

// RetryDeferred makes the next ServeBlocked retry the waiters whose keys were inaccessible.
func (l *Executor) RetryLater() { l.waiting.ctx.RetryDeferredWaiters() }

// HasDeferred reports whether RetryDeferred has anything to retry.
func (l *Executor) HasLater() bool { return l.waiting.ctx.HasDeferredWaiters() }

// RedirectBlocked redirects the waiters whose slots have moved, or that need a transaction now that the cluster has
// replicas. With all, used after a long time without a lease, it redirects every waiter.
//
// A drain publishes hundreds of maps, and a scan of all waiters can take 50 ms, so it scans only if some may move.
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

// SendBack redirects the waiters whose sinks match.
func (l *Executor) SendBack(of func(request.ReplySink) bool) {
	l.sendOn(func(b *Waiter) bool { return of(b.ID.To) })
}

// redirectIf redirects the matching waiters in arrival order.
func (l *Executor) sendOn(which func(b *Waiter) bool) {
	for _, p := range l.req.Waits.Sorted(func(p request.Pending) bool { b, ok := p.(*Waiter); return ok && which(b) }) {
		if b := p.(*Waiter); b.w.Cancel() {
			b.moved()
		}
	}
}

// redirect sends an ended waiter to the current primary of its keys. A peer's request goes back to that peer first, so
// that it never blocks more than one hop from its client.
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
	if b.w.Cancel() {
		b.w.Reply = reply
		b.l.served(b.w)
	}
}
