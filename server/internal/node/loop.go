package node

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/pubsub"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
)

// loop holds each package's state for one event loop. Except for atomics, only that loop's goroutine may use it.
type loop struct {
	srv *Server
	ev  *netloop.Loop
	req request.Loop

	memory     ledger.Loop
	forwarded  ledger.Charge // of the links
	forwarding ledger.Charge // of held requests and barriers

	stats      stats.Counters
	replicator replicator.Loop
	view       ownership.View
	proxy      proxy.Proxy
	executor   executor.Executor
	router     router.Router
	txns       driver.Loop
	broker     broker.Loop
	channels   pubsub.Subscriptions
	tracking   tracking.Clients
	sessions   session.Manager

	stall atomic.Int64 // nanoseconds; see recordStall
}

func newLoop(s *Server, ev *netloop.Loop) *loop {
	l := &loop{srv: s, ev: ev}
	l.req.Reader, l.req.Buffers = request.NewReader(s.opt.Table), ev.Buffers()
	l.req.Memory = &l.memory
	s.ledger.AddLoop(&l.memory)
	s.stats.Register(&l.stats)
	s.replicator.AddLoop(&l.replicator, ev, &l.stats, l.onReplicaAck)
	s.ownership.AddLoop(&l.view, ev, &l.stats, &l.replicator, l)
	s.proxy.AddLoop(&l.proxy, proxy.Deps{Loop: ev, Counters: &l.stats, Request: &l.req, View: &l.view, Holder: &l.router})
	s.broker.AddLoop(&l.broker, ev.Post)
	l.broker.ServeConns(ev, l.stats.SuspendTiming)
	l.channels.Init(&l.broker)
	s.tracking.AddLoop(&l.tracking, &l.broker, l.proxy.Origin())
	s.executor.AddLoop(&l.executor, executor.Deps{
		Loop: ev, Counters: &l.stats, Request: &l.req, Replication: &l.replicator, View: &l.view, Proxy: &l.proxy, Router: &l.router, Broker: &l.broker,
	})
	s.driver.AddLoop(&l.txns, driver.LoopOptions{
		Loop: ev, Counters: &l.stats, Messages: &l.broker, WriteGuard: l.executor.WriteGuard,
		Complete: l.router.FinishTransaction, Hold: l.router.Requeue, Ran: l.executor.RecordTransaction,
	})
	s.router.AddLoop(&l.router, router.Deps{
		Loop: ev, Counters: &l.stats, Request: &l.req, View: &l.view, Proxy: &l.proxy, Executor: &l.executor, Driver: &l.txns,
	})
	s.sessions.AddLoop(&l.sessions, session.Deps{
		Loop: ev, Counters: &l.stats, Request: &l.req, View: &l.view, Proxy: &l.proxy, Executor: &l.executor, Router: &l.router, Broker: &l.broker, Channels: &l.channels,
		Tracking: &l.tracking,
	})
	l.ApplyMap(s.opt.Cluster.Map())
	return l
}

// batchStart snapshots the cluster map, lease, clock and settings for one batch.
func (l *loop) batchStart() {
	if m := l.srv.opt.Cluster.Map(); m != l.view.Map {
		l.ApplyMap(m)
	}
	regained := l.view.BeginBatch()
	if regained || !l.view.Leased {
		l.sessions.CloseReset()
	}
	if regained {
		l.req.Wake = true
		l.sessions.ConfirmUsers()
	}
	l.memory.BeginBatch(l.ev.Mono())
	l.ev.LimitReads(l.memory.Tight())
	l.stats.BatchStart()
	l.sessions.BeginBatch()
	l.executor.BeginBatch()
	l.broker.Begin()
	l.txns.BeginBatch()
}

// batchEnd resumes the work that the batch has unblocked, before output is flushed.
func (l *loop) batchEnd() {
	l.req.Wake = l.view.RecheckPending(false) || l.req.Wake
	l.req.Wake = l.replicator.RetryThrottled() || l.req.Wake
	l.executor.ContinueReads()
	l.executor.StartQueued()
	l.executor.OpenBarriers()
	l.broker.Work()
	l.req.Wake = l.broker.Retry() || l.req.Wake
	l.executor.ServeReady()
	l.req.Wake = l.txns.Poll() || l.req.Wake
	l.req.Waits.FireTimers(l.ev.Mono())
	stalls := l.executor.Ctx.Stalls()
	for range maxRounds {
		l.executor.ServeBlocked()
		if l.req.Wake {
			l.req.Wake = false
			l.executor.RetryDeferred()
			l.router.RetryHeld()
			l.sessions.Unpark()
		}
		if !l.sessions.HasReady() {
			break
		}
		if l.sessions.RunReady(); l.executor.Ctx.Stalls() != stalls {
			break
		}
	}
	l.executor.ServeBlocked()
	l.broker.Work()
	l.txns.EndTurns()
	evicts := l.tracking.Work(l.ev.Mono(), l.view.Leased, l.view.Settings.TrackedKeys)
	if evicts || l.req.Wake || l.sessions.HasReady() || l.executor.HasMore() || l.broker.Unfinished() {
		l.ev.Post(noop) // continue in the next batch, so that other connections are not starved
	}
	l.sessions.ResumeUnauthenticated()
	l.executor.CloseBarriers()
	l.replicator.Send()
	// A barrier can open also on a single loop: what SendEarly has sent may be acknowledged already.
	// Another loop's write wakes nobody, so AwaitAcks must see one that ends between the two calls.
	if mustWrite := l.executor.AwaitsJournalWrite(); l.executor.AwaitAcks() || mustWrite {
		l.ev.Post(noop)
	}
	if l.ev.SetBatchDelay(l.view.Settings.BatchDelay); l.txns.Active() { // a delay would prolong slot locks
		l.ev.SetBatchDelay(0)
	}
	l.req.Release()
	l.executor.EndBatch()
	l.resumeTicks()
	l.publishStats()
}

// publishStats makes this loop's counters and queue lengths visible to other goroutines.
func (l *loop) publishStats() {
	n := &l.stats.Count
	n[stats.Parked], n[stats.Holding], n[stats.InFlight] = int64(l.sessions.Parked()), int64(l.router.Held()), int64(l.proxy.InFlight())
	n[stats.Ordering], n[stats.Paced] = int64(l.sessions.Ordering()), int64(l.req.Queue.Len(wait.Paced))
	blocked, timed := l.req.Waits.Clients()
	n[stats.Blocked], n[stats.BlockedTimed] = int64(blocked+l.sessions.Paused()), int64(timed)
	l.stats.Publish()
}

// maxRounds limits how often one batch resumes sessions that it has itself unblocked.
const maxRounds = 4

func noop() {}

func (l *loop) WakeUp() { l.req.Wake = true }

func (l *loop) UnackedSlots() *ring.SlotSet { return l.executor.UnackedSlots() }

// tick checks deadlines, about ten times per second.
func (l *loop) tick() {
	now := l.ev.Mono()
	if l.idle() {
		l.ev.SlowTicks()
	}
	l.stats.Tick(now, l.view.Map, l.view.Self)
	l.recordStall(now)
	l.req.Buffers.Limit = l.memory.PoolBytes(len(l.srv.loops))
	l.executor.ExpireBarriers(now)
	l.router.ExpireHeld(now)
	l.sessions.ExpireParked(now)
	l.proxy.Check(now, l.router.SendBack)
	l.sessions.CheckSessions()
	l.sessions.CheckThrottled()
	l.proxy.UpdateStats()
	l.srv.tracking.DropIdleMarks(now, l.view.Map)
	l.replicator.Tick()
	l.txns.Tick()
	l.req.Wake = l.view.RecheckPending(true) || l.req.Wake
	if !l.view.Leased && l.view.LeaseLostAt > 0 && now > l.view.LeaseLostAt+l.view.Settings.Hold {
		l.executor.RedirectBlocked(true)
	}
	if l.sessions.Parked() > 0 || l.router.Held() > 0 || l.executor.HasDeferred() {
		l.req.Wake = true
	}
}

// ApplyMap switches the loop to cluster map m, and updates its proxy links, tracked keys and blocked commands.
func (l *loop) ApplyMap(m *ring.Map) {
	l.sessions.NoteLostWrites(l.view.Map, m)
	if sameNodes := l.view.ApplyMap(m); !sameNodes {
		l.proxy.SetNodes(m)
	}
	l.sessions.CloseReset()
	l.tracking.SetMap(m)
	l.executor.RedirectBlocked(false)
	l.proxy.DisconnectDeposed(l.ev.Mono())
	l.req.Wake = true
}

// onReplicaAck wakes the transaction driver and the other loops that can now proceed.
func (l *loop) onReplicaAck() {
	l.txns.Acked()
	for _, other := range l.srv.loops {
		if other != l && (other.executor.AcksArrived() || other.view.HasPending()) {
			other.ev.Post(noop)
		}
	}
}
