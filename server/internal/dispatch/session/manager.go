package session

import (
	"errors"
	"log/slog"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/pubsub"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
)

var (
	errIdle       = errors.New("client idle timeout")
	errOutputFull = errors.New("client output buffer limit exceeded")
)

// Manager owns the sessions and the inbound peer connections of one event loop.
type Manager struct {
	loop     *netloop.Loop
	counters *stats.Counters
	req      *request.Loop
	view     *ownership.View
	proxy    *proxy.Proxy
	exec     *executor.Executor
	router   *router.Router
	broker   *broker.Loop
	channels *pubsub.Subscriptions
	tracking *tracking.Clients
	shared   *Shared

	ready        []*Session // sessions to resume at the end of the batch
	modes        modeSet    // the modes that apply to all sessions, and that only this loop changes
	tried        int        // commands that took no shortcut; tests read it
	pause        command.Pause
	unauth       unauthThrottle
	shuttingDown bool // see EndSessions
	anyReset     bool // CloseReset may find a session
	sweep        sweep

	monitors monitorList

	peers        []*Peer
	largeReplyAt map[*command.Row]time.Duration // monotonic
	unsettled    []*Session                     // sessions that were charged for output which the batch may yet write

	readyBacklogs []*Session // sessions whose backlogs are scheduled
	spareBacklogs []*backlog
	surge         surgeWindow
	batchBuilder  command.BatchBuilder
	batchMembers  []backlogEntry // scratch: the answered members of a batch
	batchReplies  [][]byte       // scratch: their replies

	withheld    map[*Session]withheldOutput // see withhold.go
	unconfirmed bool                        // a session may have flagUnconfirmed
	awaitsMarks bool                        // a session is parked until primaries confirm that they track its keys

	spareMulti     []*multi               // finished transactions, kept for reuse
	scriptAnalyzer command.ScriptAnalyzer // which scripts use only the keys that they declare

	pos      []int    // scratch: key positions
	slots    []uint16 // scratch: slots of the current command
	markRaw  []byte   // scratch: an encoded tracking request
	markArgs [][]byte // scratch: the arguments of markRaw
}

// sweep is an incremental scan of the sessions. Visiting 10,000 in one tick would stall the loop for milliseconds.
type sweep struct {
	at            int   // where the next tick continues
	input, output int64 // largest buffers seen, in bytes
	buffered      int64 // total buffered bytes seen
}

const (
	sweepSessions = 1000 // minimum number of sessions checked per tick
	sweepTicks    = 10   // ticks per complete scan
)

// CheckSessions advances the sweep that enforces the idle timeout, AuthTimeout and the soft output limit. It also
// brings the sessions' charges up to date.
func (mgr *Manager) CheckSessions() {
	mgr.expireWithheld()
	now, w, n := mgr.loop.Now(), &mgr.sweep, &mgr.counters.Count
	idleAfter := mgr.view.Settings.Timeout.Milliseconds()
	w.at = mgr.loop.EachInRange(w.at, max(sweepSessions, mgr.loop.Conns()/sweepTicks), func(c *netloop.Conn) {
		s, ok := c.User.(*Session)
		if !ok || s.closed {
			return
		}
		if s.mem.holder != nil || s.chargeSteps() != 0 {
			s.charge()
			s.checkProgress(mgr.loop.Mono())
			s.pollMemory()
		}
		if s.inProcess() {
			return
		}
		in, out := s.inputBytes(), s.c.Backlog()
		w.input, w.output = max(w.input, int64(in)), max(w.output, int64(out))
		w.buffered += int64(in + out + s.txn.multi.bytes())
		idle := now - s.flow.idleSince(now)
		switch {
		case idleAfter > 0 && idle > idleAfter && !s.expectsOutput():
			s.logLimited(&mgr.shared.logIdle, slog.LevelInfo, "closing an idle client", slog.Int64("idle_sec", idle/1000))
			c.Close(errIdle)
		case s.unauth != nil && now-s.unauth.since > AuthTimeout.Milliseconds() && !isOpen(mgr.users().Default()):
			s.unauth.disconnect(errAuthTimeout)
		default:
			s.out.checkOutput()
		}
	})
	if w.at == 0 {
		n[stats.MaxInput], n[stats.MaxOutput], n[stats.ClientBytes] = w.input, w.output, w.buffered
		*w = sweep{}
	}
}

// expectsOutput reports whether the client waits for a reply or for messages, and so is not idle.
func (s *Session) expectsOutput() bool {
	awaitsReply := s.parked.Why != wait.None || !s.out.empty() || s.out.held() || s.mem.awaitsInput
	return awaitsReply || s.subs.subscribed() || s.monitor.active()
}

// ApplyLimits applies the current request size limits to existing sessions.
func (mgr *Manager) ApplyLimits() { mgr.eachSession((*Session).setLimits) }

func (mgr *Manager) eachSession(fn func(*Session)) {
	mgr.loop.Each(func(c *netloop.Conn) {
		if s, ok := c.User.(*Session); ok && !s.closed {
			fn(s)
		}
	})
}

// ScheduleWakeup sets the event loop's timer for the next blocked request, throttled unauthenticated client, or
// sample of the memory ledger.
func (mgr *Manager) ScheduleWakeup() {
	at := mgr.req.Waits.NextTimer()
	if len(mgr.unauth.queue) > 0 && (at == 0 || mgr.unauth.next < at) {
		at = mgr.unauth.next
	}
	if sample := mgr.loop.Mono() + ledger.SampleInterval; mgr.req.Memory.Waits() && (at == 0 || sample < at) {
		at = sample
	}
	mgr.loop.WakeAt(at)
}

// Parked returns the number of sessions and backlogs whose next command cannot run yet.
func (mgr *Manager) Parked() int {
	return mgr.req.Queue.Len(wait.Unavailable, wait.Busy, wait.Order, wait.Turn, wait.Paced, wait.Memory)
}

// Ordering returns how many of the parked sessions only wait for their own earlier commands.
func (mgr *Manager) Ordering() int { return mgr.req.Queue.Len(wait.Order) }

// HasReady reports whether RunReady has sessions to resume.
func (mgr *Manager) HasReady() bool {
	return len(mgr.ready)+len(mgr.readyBacklogs) > 0 || mgr.hasTurn()
}

// HasPausedPeers reports whether a peer may need a tick to resume.
func (mgr *Manager) HasPausedPeers() bool { return mgr.req.Queue.Len(wait.SlowPeer) > 0 }

// Stalled returns the number of peers that are paused because they do not read their replies, and the unread bytes.
func (mgr *Manager) Stalled() (peers, bytes int) {
	for _, b := range wait.Owners[*Peer](&mgr.req.Queue, wait.SlowPeer) {
		bytes += b.c.Backlog()
	}
	return mgr.req.Queue.Len(wait.SlowPeer), bytes
}
