package node

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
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

	usage    stats.Counters
	copies   replicator.Loop
	view     ownership.View
	links    proxy.Proxy
	own      executor.Executor
	router   router.Router
	txns     driver.Loop
	news     broker.Loop
	channels pubsub.Subscriptions
	tracking tracking.Clients
	sessions session.Manager
}

func newLoop(s *Server, ev *netloop.Loop) *loop {
	l := &loop{srv: s, ev: ev}
	l.req.Reader = request.NewReader(s.opt.Table)
	s.usage.Add(&l.usage)
	s.copies.AddLoop(&l.copies, ev, &l.usage, l.tellGated)
	s.serving.AddLoop(&l.view, ev, &l.usage, &l.copies, l)
	s.links.AddLoop(&l.links, proxy.Deps{Loop: ev, Counters: &l.usage, Request: &l.req, View: &l.view, Holder: &l.router})
	s.news.AddLoop(&l.news, ev.Post)
	l.channels.Init(&l.news)
	s.tracking.AddLoop(&l.tracking, &l.news, l.links.Origin())
	s.owner.AddLoop(&l.own, executor.Deps{
		Loop: ev, Counters: &l.usage, Request: &l.req, Replication: &l.copies, View: &l.view, Proxy: &l.links, Router: &l.router, Broker: &l.news,
	})
	s.together.AddLoop(&l.txns, driver.LoopOptions{Post: ev.Post, Complete: l.router.FinishTransaction, Hold: l.router.Requeue, Ran: l.own.RecordTransaction})
	s.route.AddLoop(&l.router, router.Deps{
		Loop: ev, Counters: &l.usage, Request: &l.req, View: &l.view, Proxy: &l.links, Executor: &l.own, Driver: &l.txns,
	})
	s.sessions.AddLoop(&l.sessions, session.Deps{
		Loop: ev, Counters: &l.usage, Request: &l.req, View: &l.view, Proxy: &l.links, Executor: &l.own, Router: &l.router, Broker: &l.news, Channels: &l.channels,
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
	l.req.Wake = l.view.BeginBatch() || l.req.Wake
	l.usage.BatchStart()
	l.own.BeginBatch()
	l.news.Begin()
}

// batchEnd resumes the work that the batch has unblocked, before output is flushed.
func (l *loop) batchEnd() {
	l.req.Wake = l.view.RecheckPending(false) || l.req.Wake
	l.own.ContinueReads()
	l.own.OpenBarriers()
	l.news.Work()
	l.req.Wake = l.news.Retry() || l.req.Wake
	l.req.Wake = l.txns.Poll() || l.req.Wake
	l.req.Waits.FireTimers(l.ev.Mono())
	for range maxRounds {
		l.own.ServeBlocked()
		if l.req.Wake {
			l.req.Wake = false
			l.own.RetryDeferred()
			l.router.RetryHeld()
			l.sessions.Unpark()
		}
		if !l.sessions.HasReady() {
			break
		}
		l.sessions.RunReady()
	}
	l.own.ServeBlocked()
	l.news.Work()
	l.txns.EndTurns()
	evicts := l.tracking.Work(l.ev.Mono(), l.view.Leased, l.view.Settings.TrackedKeys)
	if evicts || l.req.Wake || l.sessions.HasReady() || l.own.HasMore() || l.news.Unfinished() {
		l.ev.Post(nothing) // continue in the next batch, so that other connections are not starved
	}
	l.sessions.ResumeUnauthenticated()
	l.own.CloseBarrier()
	l.copies.Send()
	l.sessions.ScheduleWakeup()
	l.stir()
	l.showUsage()
}

// publishStats makes this loop's counters and queue lengths visible to other goroutines.
func (l *loop) showUsage() {
	n := &l.usage.Count
	n[stats.Parked], n[stats.Holding], n[stats.InFlight] = int64(l.sessions.Parked()), int64(l.router.Held()), int64(l.links.InFlight())
	blocked, timed := l.req.Waits.Clients()
	n[stats.Blocked], n[stats.BlockedTimed] = int64(blocked+l.sessions.Paused()), int64(timed)
	l.usage.Publish()
}

// maxRounds limits how often one batch resumes sessions that it has itself unblocked.
const maxRounds = 4

func nothing() {}

func (l *loop) WakeUp() { l.req.Wake = true }

func (l *loop) UnackedSlots() *ring.SlotSet { return l.own.UnackedSlots() }

// tick checks deadlines, about ten times per second.
func (l *loop) tick() {
	now := l.ev.Mono()
	if l.rests() {
		l.ev.SlowTicks()
	}
	l.usage.Tick(now, l.view.Map, l.view.Self)
	l.router.ExpireHeld(now)
	l.sessions.ExpireParked(now)
	l.links.Check(now, l.router.SendBack)
	l.sessions.CheckSessions()
	l.sessions.CheckThrottled()
	l.links.UpdateStats()
	l.srv.tracking.Tidy(now, l.view.Map)
	l.copies.Tick()
	l.req.Wake = l.view.RecheckPending(true) || l.req.Wake
	if !l.view.Leased && l.view.LeaseLostAt > 0 && now > l.view.LeaseLostAt+l.view.Settings.Hold {
		l.own.RedirectBlocked(true)
	}
	if l.sessions.Parked() > 0 || l.router.Held() > 0 || l.own.HasDeferred() {
		l.req.Wake = true
	}
}

// ApplyMap switches the loop to cluster map m, and updates its proxy links, tracked keys and blocked commands.
func (l *loop) ApplyMap(m *ring.Map) {
	if sameNodes := l.view.ApplyMap(m); !sameNodes {
		l.links.SetNodes(m)
	}
	l.tracking.Follow(m)
	l.own.RedirectBlocked(false)
	l.links.DisconnectDeposed(l.ev.Mono())
	l.req.Wake = true
}

// onReplicaAck wakes the transaction driver and the other loops that are waiting for replicas.
func (l *loop) tellGated() {
	l.srv.together.Acked()
	for _, other := range l.srv.loops {
		if other != l && (other.own.Barriers() > 0 || other.view.HasPending()) {
			other.ev.Post(nothing)
		}
	}
}
