package session

import (
	"errors"
	"log/slog"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/pubsub"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
)

var (
	errIdle       = errors.New("session: the client has been idle for longer than timeout")
	errOutputFull = errors.New("session: the client does not read its replies")
)

// Manager owns the sessions and the inbound peer connections of one event loop.
type Manager struct {
	ev       *netloop.Loop
	usage    *stats.Counters
	req      *request.Loop
	view     *ownership.View
	links    *proxy.Proxy
	own      *executor.Executor
	router   *router.Router
	news     *broker.Loop
	channels *pubsub.Subscriptions
	tracking *tracking.Clients
	node     *Shared

	parked  []*Session // sessions whose next command cannot run yet
	ready   []*Session // sessions to resume at the end of the batch
	flooded []*Session // sessions that were throttled at or since the last tick
	pausing
	lobby  lobby
	ending bool // see EndSessions
	sweep  sweep

	monitors monitorList

	markers

	spareMulti []*multi               // pool
	confined   command.ScriptAnalyzer // which scripts use only the keys that they declare

	stalled []*Peer      // peers paused because of their reply backlog
	named   ring.SlotSet // scratch: the slots of a peer's part
	pos     []int        // scratch: key positions
	slots   []uint16     // scratch: the local slots of a replica read
}

// sweep is an incremental scan of the sessions. Visiting 10,000 in one tick would stall the loop for milliseconds.
type sweep struct {
	at            int   // where the next tick continues
	input, output int64 // largest buffers seen, in bytes
	buffered      int64 // total buffered bytes seen
}

const (
	sweepSessions = 1000 // minimum visited per tick
	sweepTicks    = 10   // ticks per complete scan
)

// CheckSessions advances the sweep that enforces the idle timeout, AuthTimeout and the soft output limit.
func (l *Manager) CheckSessions() {
	now, w, n := l.ev.Now(), &l.sweep, &l.usage.Count
	idleAfter := l.view.Settings.Timeout.Milliseconds()
	w.at = l.ev.EachOf(w.at, max(sweepSessions, l.ev.Conns()/sweepTicks), func(c *netloop.Conn) {
		s, ok := c.User.(*Session)
		if !ok || s.closed {
			return
		}
		in, out := s.held(), s.c.Backlog()
		w.input, w.output = max(w.input, int64(in)), max(w.output, int64(out))
		w.buffered += int64(in + out + s.txn.multi.bytes())
		idle := now - s.flow.idleSince(now)
		switch {
		case idleAfter > 0 && idle > idleAfter && s.parked.why == notParked && s.out.empty() && s.out.gates == 0 && !s.subs.subscribed() && !s.monitor.monitors():
			s.tell(&l.node.idle, slog.LevelInfo, "closing an idle client", slog.Int64("idle_sec", idle/1000))
			c.Close(errIdle)
		case s.login != nil && now-s.login.since > LoginWithin.Milliseconds() && l.view.Settings.RequirePass != "":
			s.login.turnAway(errNoLogin)
		default:
			s.out.checkOutput()
		}
	})
	if w.at == 0 {
		n[stats.MaxInput], n[stats.MaxOutput], n[stats.ClientBytes] = w.input, w.output, w.buffered
		*w = sweep{}
	}
	stalled := l.stalled
	l.stalled = l.stalled[:0]
	for _, b := range stalled {
		if b.readOn(); b.paused && !b.closed {
			l.stalled = append(l.stalled, b)
		}
	}
	clear(stalled[len(l.stalled):])
}

// ApplyLimits applies the current request size limits to existing sessions.
func (l *Manager) LimitSessions() { l.eachSession((*Session).setLimits) }

func (l *Manager) eachSession(fn func(*Session)) {
	l.ev.Each(func(c *netloop.Conn) {
		if s, ok := c.User.(*Session); ok && !s.closed {
			fn(s)
		}
	})
}

// ScheduleWakeup sets the event loop's timer for the next blocked request or throttled unauthenticated client.
func (l *Manager) SetAlarm() {
	at := l.req.Waits.NextTimer()
	if len(l.lobby.queue) > 0 && (at == 0 || l.lobby.next < at) {
		at = l.lobby.next
	}
	l.ev.WakeAt(at)
}

// Parked returns the number of sessions whose next command cannot run yet.
func (l *Manager) Parked() int { return len(l.parked) }

// HasReady reports whether RunReady has sessions to resume.
func (l *Manager) HasReady() bool { return len(l.ready) > 0 }

// Stalled returns the number of peers that are paused because they do not read their replies, and the unread bytes.
func (l *Manager) Stalled() (peers, bytes int) {
	for _, b := range l.stalled {
		bytes += b.c.Backlog()
	}
	return len(l.stalled), bytes
}
