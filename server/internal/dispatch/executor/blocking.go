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
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// Blocking commands.
//
// A command blocks on the primary of its keys, in command.Waiters, whether it came from a session or a peer. The event
// loop that received it owns its timeout. It can then be:
//   - served, by the loop that made a key ready, before that loop's next command; the reply goes through servedInbox;
//   - retried at a time that it has asked for, as XREADGROUP CLAIM does;
//   - timed out, to the millisecond;
//   - cancelled by a disconnect or CLIENT UNBLOCK, directly or through bus.FrameCancel;
//   - woken, if it is a passive waiter, which keeps waiting;
//   - redirected through the client's node to a new primary, with its remaining timeout.
//
// The outcome is decided under the latches of its keys, so a waiter ends exactly once.

// Waiter is a request that is blocked on a key of this node.
type Waiter struct {
	request.Wait
	exec     *Executor
	cmd      *command.Waiter
	deadline time.Duration // when the command times out, by clock.Mono; 0 = never
	took     time.Duration // execution time before the command blocked
	retries  bool          // the timer is set for a retry, not for the deadline
}

// blockedState is an event loop's state for blocked commands.
type blockedState struct {
	ctx     command.Ctx          // for rerunning woken commands
	toServe []*command.WaitQueue // queues whose keys this loop has made ready
	inbox   servedInbox

	// These two tell RedirectBlocked whether a new cluster map can affect any waiter.
	slots   ring.SlotSet // a superset of the waiters' slots
	usesTxn bool         // whether multi-slot writes ran as transactions at the last RedirectBlocked
}

func (s *blockedState) addSlots(slots []uint16) {
	for _, slot := range slots {
		s.slots.Add(slot)
	}
}

// servedInbox receives this loop's waiters from the loops that served them.
type servedInbox struct {
	nonEmpty atomic.Bool // mu.list has entries; readable without the lock
	mu       struct {
		sync.Mutex // no other lock is acquired under it
		list       []servedWaiter
	}
}

type servedWaiter struct {
	w *command.Waiter
	m *ring.Map // the newest cluster map when w was served

	rescheduled bool // w is still blocked, and needs an earlier timer
}

// WaitsFor returns what r would block on. For invalid arguments it returns an error reply, valid until the next run.
func (e *Executor) WaitsFor(r *request.Request) (w command.Wait, errReply []byte) {
	c := &e.Ctx
	c.Load(r.Caller, nil, r.Args, 0, e.out[:0])
	w, ok := c.WaitsFor(r.Row)
	if !ok {
		errReply = c.Out.B
	}
	return w, errReply
}

// block registers r, whose command has just blocked.
func (e *Executor) block(r *request.Request, w *command.Waiter) {
	b := &Waiter{
		Wait: request.Wait{ID: request.ID{Sink: r.Sink, Tag: r.Tag}, Caller: r.Caller, Hops: r.Hops, HasTimeout: w.Millis > 0},
		exec: e, cmd: w, took: e.timing.unfinished,
	}
	w.LoopData = b
	e.blocked.addSlots(w.Slots)
	e.req.Waits.Put(b)
	b.deadline = request.TimeoutAt(clock.Mono(), w.Millis)
	b.setTimer()
	if w.IsPassive() {
		b.sendWakeup(w.InitiallyReady)
	}
	if peer, ok := r.Sink.(request.Peer); ok && w.Resolved {
		peer.Resolved(r.Tag, w.Row.AppendWithTimeout(nil, w.Args, w.Millis))
	}
	b.refuseIfRevoked() // the users may have changed while the request was in transit
}

// maxRetryDelay limits the timer of a retry. The retry is due by the wall clock, which may jump meanwhile.
const maxRetryDelay = time.Minute

// setTimer sets the timer to the command's next retry or its deadline, whichever is first.
func (w *Waiter) setTimer() {
	at := w.deadline
	if retryAt := w.cmd.RetryAt(); retryAt != 0 {
		millis := min(max(retryAt-w.exec.Ctx.Now, 1), maxRetryDelay.Milliseconds())
		if retry := clock.Mono() + time.Duration(millis)*time.Millisecond; at == 0 || retry < at {
			at = retry
		}
	}
	if at != 0 {
		w.retries = at != w.deadline
		w.exec.req.Waits.SetTimer(w, at)
	}
}

// RefuseRevoked ends the blocked commands of peers that the current users forbid. The client's node cancels them too,
// but it may be slow or partitioned, whereas this node serves nothing after a change until it has applied it.
func (e *Executor) RefuseRevoked() {
	for p := range e.req.Waits.All() {
		if w, ok := p.(*Waiter); ok {
			w.refuseIfRevoked()
		}
	}
}

func (w *Waiter) refuseIfRevoked() {
	set := w.exec.view.Settings
	hasRemoteUser := w.Hops > 0 && w.User != nil
	// The client's node pops for a passive waiter, and needs a lease for that.
	if !hasRemoteUser || w.cmd.IsPassive() || !set.ClusterUsers {
		return
	}
	name := w.User.Name()
	if d := command.Authorize(set.Users.Get(name), w.cmd.Row, w.cmd.Args); d.Denied() && w.cmd.Cancel() {
		w.reply(request.ErrorReply(d.Reply(name)))
	}
}

// wakeupTTL is how long an element stays set aside for a passive waiter. A node silent for longer is probably down.
const wakeupTTL = time.Second

func (w *Waiter) sendWakeup(hasData bool) {
	if w.exec.req.Waits.Get(w.ID) != w {
		return // the wait has already ended
	}
	if hasData {
		w.exec.req.Waits.SetTimer(w, clock.Mono()+wakeupTTL)
	}
	w.ID.Sink.(request.WakeupSink).Wakeup(w.ID.Tag, hasData)
}

// Recheck implements request.PassiveWaiter.
func (w *Waiter) Recheck() { w.cmd.Rearm() }

func (w *Waiter) reply(reply []byte) {
	w.exec.req.Waits.Remove(w)
	w.count(reply)
	w.ID.Sink.Complete(w.ID.Tag, reply)
}

// count records the statistics of the finished command.
func (w *Waiter) count(reply []byte) {
	if w.exec.counters.Commands.End(w.cmd.Row, reply) {
		w.exec.RecordDuration(w.cmd.Row, w.cmd.Args, w.took+w.cmd.Took, w.ID)
		w.exec.recordCost(stats.CostOf(w.cmd.Row, w.cmd.Args, len(reply), w.took+w.cmd.Took), w.ID)
	}
}

// Cancel implements request.Blocked.
func (w *Waiter) Cancel(why request.CancelReason) bool {
	if !w.cmd.Cancel() {
		return false
	}
	if why == request.ClientGone { // no client gets this error, so it is not counted
		w.exec.req.Waits.Remove(w)
		w.ID.Sink.Complete(w.ID.Tag, why.Reply(w.Proto))
		return true
	}
	w.reply(why.Reply(w.Proto))
	return true
}

// Withdraw implements request.Blocked. A waiter that was already served still gets its reply.
func (w *Waiter) Withdraw() {
	if w.cmd.Cancel() {
		w.exec.req.Waits.Remove(w)
		w.ID.Sink.(request.Client).Withdrawn(w.ID.Tag)
	}
}

// OnTimer implements request.Blocked. A passive waiter's wake-up has expired, or a retry or the timeout is due.
func (w *Waiter) OnTimer() {
	if w.cmd.IsPassive() {
		w.cmd.ExpireWakeup()
		return
	}
	if w.retries {
		w.cmd.RetryIfDue(w.exec.Ctx.Now)
		w.setTimer()
		return
	}
	w.Cancel(request.TimedOut)
}

// Drop implements request.Blocked.
func (w *Waiter) Drop() { w.cmd.Cancel() }

// postServed returns a served waiter to its own event loop. It may be called from any goroutine.
func (e *Executor) postServed(w *command.Waiter) {
	mu, by := &e.blocked.inbox.mu, e.shared.Map()
	mu.Lock()
	mu.list = append(mu.list, servedWaiter{w, by, w.Rescheduled()})
	first := !e.blocked.inbox.nonEmpty.Swap(true)
	mu.Unlock()
	if first {
		e.loop.Post(func() {}) // wakes the loop; if Post fails on a full queue, the loop is awake anyway
	}
}

// takeServed delivers the replies and wake-ups in the inbox.
func (e *Executor) takeServed() {
	x := &e.blocked.inbox
	if !x.nonEmpty.Load() {
		return
	}
	x.mu.Lock()
	list := x.mu.list
	x.mu.list = nil
	x.nonEmpty.Store(false)
	x.mu.Unlock()
	for _, s := range list {
		b := s.w.LoopData.(*Waiter)
		if s.w.IsPassive() {
			b.sendWakeup(true)
			continue
		}
		if s.rescheduled {
			if e.req.Waits.Get(b.ID) == b {
				b.setTimer()
			}
			continue
		}
		e.req.Waits.Remove(b)
		b.count(s.w.Reply)
		if e.needsAcksServed(s) {
			e.HoldReply(b.ID.Sink, b.ID.Tag, s.w.Reply)
		} else {
			b.ID.Sink.Complete(b.ID.Tag, s.w.Reply)
		}
	}
}

// needsAcksServed is NeedsAcks for a served waiter. Another loop may have served it under an older cluster map, and the
// slots may since have moved to a node that lacks the effect.
func (e *Executor) needsAcksServed(s servedWaiter) (wait bool) {
	if e.view.Settings.AcksPrimary {
		return e.needsJournal()
	}
	now, self := e.shared.Map(), e.shared.Ownership.Self
	for _, slot := range s.w.Slots {
		wait = e.NeedsAcks(slot) || wait
		if s.m.ID(s.m.Slots[slot].Primary) != self || lostSlot(s.m, now, self, slot) {
			e.needs.deposed, wait = true, true
		}
	}
	return wait
}

// takeReady collects the wait queues that the command in c has made ready.
func (e *Executor) takeReady(c *command.Ctx) {
	e.blocked.toServe = append(e.blocked.toServe, c.Ready...)
	clear(c.Ready)
	c.Ready = c.Ready[:0]
}

// mayServeWaiters reports whether blocked commands may run. If not, they stay ready, or are redirected. Most of them
// write, and no write guard stops them once they have blocked.
func (e *Executor) mayServeWaiters() bool { return e.view.Leased && e.view.Journal != journal.Failed }

// ServeReady serves the waiters of the keys that this loop has made ready, and of keys that those waiters make ready.
// It must precede the loop's next command or transaction.
func (e *Executor) ServeReady() {
	x := &e.blocked
	if len(x.toServe) == 0 || !e.mayServeWaiters() {
		return
	}
	x.ctx.Now = e.Ctx.Now
	for i := 0; i < len(x.toServe); i++ { //nolint:intrange // it grows meanwhile
		x.ctx.Serve(x.toServe[i])
		e.takeReady(&x.ctx)
	}
	clear(x.toServe)
	x.toServe = x.toServe[:0]
}

// ServeBlocked serves the waiters whose keys became ready in this batch, and delivers their replies.
func (e *Executor) ServeBlocked() {
	if e.shared.Waiters.HasReady() {
		e.blocked.ctx.CollectAllReady()
		e.takeReady(&e.blocked.ctx)
	}
	e.ServeReady()
	e.takeServed()
}

// RetryDeferred has the waiters whose keys were inaccessible retried before this loop's next command.
func (e *Executor) RetryDeferred() {
	e.blocked.ctx.RetryDeferredWaiters()
	e.takeReady(&e.blocked.ctx)
}

// HasDeferred reports whether RetryDeferred has anything to retry.
func (e *Executor) HasDeferred() bool { return e.blocked.ctx.HasDeferredWaiters() }

// RedirectBlocked redirects the waiters whose slots have moved, or that need a transaction now that the cluster has
// replicas. With all, used after a long time without a lease, it redirects every waiter.
//
// A drain publishes hundreds of maps, and a scan of all waiters can take 50 ms, so it scans only if some may move.
func (e *Executor) RedirectBlocked(all bool) {
	x, usedTxn := &e.blocked, e.blocked.usesTxn
	x.usesTxn = e.multiSlotUsesTxn()
	all = all || e.view.Self == ring.None
	if !all && x.usesTxn == usedTxn && e.ownsAll(x.slots.All()) {
		return
	}
	x.slots = ring.SlotSet{}
	e.redirectIf(func(b *Waiter) bool {
		moves := all || !e.ownsAll(slices.Values(b.cmd.Slots)) || e.NeedsTransaction(b.cmd.Row, b.cmd.Args, b.cmd.Slots)
		if !moves {
			x.addSlots(b.cmd.Slots)
		}
		return moves
	})
}

func (e *Executor) ownsAll(slots iter.Seq[uint16]) bool {
	for slot := range slots {
		if !e.view.Owned(slot) {
			return false
		}
	}
	return true
}

// SendBack redirects the waiters whose sinks match.
func (e *Executor) SendBack(of func(request.ReplySink) bool) {
	e.redirectIf(func(b *Waiter) bool { return of(b.ID.Sink) })
}

// redirectIf redirects the matching waiters in arrival order.
func (e *Executor) redirectIf(which func(b *Waiter) bool) {
	for _, p := range e.req.Waits.Sorted(func(p request.Blocked) bool { b, ok := p.(*Waiter); return ok && which(b) }) {
		if b := p.(*Waiter); b.cmd.Cancel() {
			b.redirect()
		}
	}
}

// redirect sends an ended waiter to the current primary of its keys. A peer's request goes back to that peer first, so
// that it never blocks more than one hop from its client.
func (w *Waiter) redirect() {
	e, left := w.exec, w.cmd.Millis
	if w.deadline != 0 {
		left = (w.deadline - clock.Mono() + time.Millisecond - 1).Milliseconds()
	}
	if w.HasTimeout && left <= 0 {
		w.reply(request.TimedOut.Reply(w.Proto))
		return
	}
	raw := w.cmd.Row.AppendWithTimeout(nil, w.cmd.Args, left)
	e.req.Waits.Remove(w)
	if peer, ok := w.ID.Sink.(request.Peer); ok {
		peer.Moved(w.ID.Tag, raw)
		return
	}
	e.router.Hold(w.Request(raw, command.RequestID{}), e.view.HoldDeadline())
	e.req.Wake = true
}

// Serve completes the blocked command with reply, as if another loop had served it. Tests use it to order that event
// against a map change.
func (w *Waiter) Serve(reply []byte) {
	if w.cmd.Cancel() {
		w.cmd.Reply = reply
		w.exec.postServed(w.cmd)
	}
}
