package session

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// MONITOR.
//
// While any node has a monitor, each session reports its commands before it routes them. So a command appears once,
// however often it is retried and wherever it runs. The broker carries the lines to the nodes with monitors.

const (
	errMonitorOld = "ERR MONITOR is unavailable until all nodes are upgraded"
	// Redis treats a monitor as a replica, and clients expect this text
	errMonitorKeys    = "ERR Replica can't interact with the keyspace"
	errMonitorInMulti = "-ERR MONITOR isn't allowed for DENY BLOCKING client\r\n"
)

// monitorState implements MONITOR for a session: it shows the session's commands to monitors, and may itself be one.
type monitorState struct {
	s     *Session
	list  *monitorList // the monitors of the event loop, if this session is one of them
	shown bool         // the current command has been reported to the monitors
}

// active reports whether the client has called MONITOR.
func (mon *monitorState) active() bool { return mon.list != nil }

// monitored reports whether any node has a monitor.
func (mgr *Manager) monitored() bool { return mgr.broker.Broker().HasSubscribers(broker.Monitor) }

// start implements the MONITOR command.
func (mon *monitorState) start(row *command.Row) delay {
	s := mon.s
	switch {
	case s.txn.inMulti():
		s.txn.multi.queueReply([]byte(errMonitorInMulti))
		s.txn.replyQueued()
		return delay{}
	case mon.active(): // as in Redis, a repeated MONITOR gets no reply
		return delay{}
	case !s.mgr.broker.Broker().Supported():
		return s.subs.rejectUnsupported(row, errMonitorOld)
	case s.mgr.router.AwaitsUsers():
		return s.mgr.untilLeased()
	case s.out.mustWait(order.Alone):
		return delay{why: wait.Order}
	}
	s.subs.ensureState() // so that subscriptions.intercept sees its commands
	all := &s.mgr.monitors
	all.node = s.mgr.broker.Broker()
	s.mgr.broker.SetConsumer(all, broker.Monitor)
	mon.list, s.serial = all, true
	s.countCall(row)
	tag := s.ReserveReply()
	s.mgr.broker.AddSubscribers(broker.Monitor, "", 1)
	s.mgr.broker.AfterSync(func() {
		if s.Complete(tag, okReply); mon.active() {
			all.sessions = append(all.sessions, s)
		}
	})
	return delay{}
}

func (mon *monitorState) endMonitor() {
	if all := mon.list; all != nil {
		mon.list = nil
		// cloned because Flush may be iterating over the list
		all.sessions = slices.DeleteFunc(slices.Clone(all.sessions), func(other *Session) bool { return other == mon.s })
		mon.s.mgr.broker.AddSubscribers(broker.Monitor, "", -1)
	}
}

// monitorList receives MONITOR lines from the broker, and pushes them to the monitors of one event loop.
type monitorList struct {
	node      *broker.Broker
	sessions  []*Session
	lines     []byte     // buffered for the next Flush
	local     []byte     // the lines from this node, for monitors on the shard port
	remaining []*Session // monitors that an interrupted Flush has yet to serve, or nil
}

const (
	// monitorFlushBytes is the size at which buffered lines must be flushed before more are accepted.
	monitorFlushBytes = 32 << 10
	// monitorCost is the approximate cost of a short push, in nanoseconds.
	monitorCost = 2000
)

func (m *monitorList) Consume(it *broker.Event, budget *int) bool {
	switch {
	case it.Kind != broker.Monitor:
	case m.remaining != nil || len(m.lines) >= monitorFlushBytes:
		return false
	default:
		if m.lines = append(m.lines, it.Body...); !m.node.IsRemote(it) {
			m.local = append(m.local, it.Body...)
		}
		*budget -= len(it.Body) / 2
	}
	return true
}

// Flush pushes the buffered lines within budget, and reports whether it finished.
func (m *monitorList) Flush(budget *int) bool {
	if m.remaining == nil {
		m.remaining = m.sessions
	}
	for ; len(m.remaining) > 0 && len(m.lines) > 0; m.remaining = m.remaining[1:] {
		if *budget <= 0 {
			return false
		}
		s, lines := m.remaining[0], m.lines
		if s.pushes.AtShardPort() {
			lines = m.local
		}
		if s.monitor.active() && len(lines) > 0 {
			s.pushes.Push(lines)
		}
		*budget -= monitorCost + len(m.lines)/2
	}
	if m.remaining, m.lines, m.local = nil, m.lines[:0], m.local[:0]; cap(m.lines) > 2*monitorFlushBytes {
		m.lines, m.local = nil, nil
	}
	return true
}

// show reports an admitted command to the monitors, unless it will be rejected, queued or paused.
func (mon *monitorState) show(row *command.Row, args [][]byte) {
	s := mon.s
	switch {
	case mon.shown:
	case s.mgr.pause != command.NoPause && s.parked.pauseReason(row, args) != wait.None:
	case s.subs.forbidden(row) != "":
	case s.txn.inMulti() && (!row.Has(command.NoQueue) || row.Op == command.OpUnwatch):
	case s.txn.inMulti() && row.Op == command.OpExec && s.txn.multi.hasWork(): // EXEC is shown after its commands
	default:
		mon.showCall(row, args)
		mon.shown = true
	}
}

func (mon *monitorState) showCall(row *command.Row, args [][]byte) {
	var lines command.MonitorLines
	lines.Add(row, args, mon.s.caller.DB, mon.clientAddr())
	lines.Publish(mon.s.mgr.broker.Broker())
}

// showLong is showCall for a write whose large value was diverted. It shows the size instead.
func (mon *monitorState) showLong(row *command.Row, args [][]byte, size int) {
	args = slices.Clone(args)
	args[row.ValueAt] = command.TruncationSuffix(size)
	mon.showCall(row, args)
}

// clientAddr returns the client's address as MONITOR prints it.
func (mon *monitorState) clientAddr() string {
	if mon.s.c.IsUnix() {
		return "unix:" + strings.TrimSuffix(mon.s.c.RemoteAddr(), ":0")
	}
	return mon.s.c.RemoteAddr()
}

// showQueued reports the commands of a transaction to the monitors, once.
func (mon *monitorState) showQueued(m *multi) {
	if m.shown {
		return
	}
	m.shown = true
	var lines command.MonitorLines
	from := mon.clientAddr()
	m.each(mon.s.mgr.shared.Table, func(c command.Planned, _ *localCommand) {
		if c.Row != nil {
			lines.Add(c.Row, c.Args, int(c.DB), from)
		}
	})
	lines.Publish(mon.s.mgr.broker.Broker())
}
