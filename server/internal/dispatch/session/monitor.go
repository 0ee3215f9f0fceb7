package session

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/resp"
)

// MONITOR.
//
// While a client of any node monitors, each session shows its commands when their turn comes, before they are routed. So a command is shown once, however often it is tried and
// wherever it runs. The lines are news, which go to the nodes that have monitors.

const (
	errMonitorOld     = "ERR MONITOR is possible when all nodes have this version"
	errMonitorKeys    = "ERR Replica can't interact with the keyspace" // Redis takes a monitor for a replica, and clients know these words
	errMonitorInMulti = "-ERR MONITOR isn't allowed for DENY BLOCKING client\r\n"
)

// monitors reports whether the client has called MONITOR.
func (s *Session) monitors() bool { return s.monitoring != nil }

// monitored reports whether a client of any node has.
func (l *Manager) monitored() bool { return l.news.Node().Wanted(broker.Monitor) }

// monitor is MONITOR.
func (s *Session) monitor(row *command.Row) parkReason {
	switch {
	case s.inMulti():
		s.multi.setAnswered([]byte(errMonitorInMulti))
		s.answerQueued()
		return notParked
	case s.monitors(): // Redis does not answer either
		return notParked
	case !s.l.news.Node().Possible():
		return s.amongOld(row, errMonitorOld)
	case !s.places.empty():
		return parkDrain
	}
	s.listener() // so that listen sees its commands
	all := &s.l.monitors
	all.node = s.l.news.Node()
	s.l.news.SetAudience(all, broker.Monitor)
	s.monitoring, s.barrier = all, true
	s.counted(row)
	tag := s.Owe()
	s.l.news.Want(broker.Monitor, "", 1)
	s.l.news.WhenKnown(func() {
		if s.Complete(tag, okReply); s.monitors() {
			all.sessions = append(all.sessions, s)
		}
	})
	return notParked
}

// endMonitor has the client see no more commands.
func (s *Session) endMonitor() {
	if all := s.monitoring; all != nil {
		s.monitoring = nil
		all.sessions = slices.DeleteFunc(slices.Clone(all.sessions), func(other *Session) bool { return other == s }) // Flush may be going through the old list
		s.l.news.Want(broker.Monitor, "", -1)
	}
}

// monitorList gives lines to the monitors of one loop. It is a news.Audience.
type monitorList struct {
	node     *broker.Broker
	sessions []*Session
	lines    []byte     // that have been collected
	local    []byte     // those of them that this node has produced, for monitors at the shard port
	left     []*Session // that have yet to get them; nil = no session has got them
}

const (
	// collectedLines is from how many bytes on lines are given out before more are collected.
	collectedLines = 32 << 10
	// monitorCost is about how many nanoseconds it takes to give a client something short.
	monitorCost = 2000
)

// Hear implements news.Audience.
func (m *monitorList) Hear(it *broker.Item, budget *int) bool {
	switch {
	case it.Kind != broker.Monitor:
	case m.left != nil || len(m.lines) >= collectedLines:
		return false
	default:
		if m.lines = append(m.lines, it.Body...); !m.node.IsRemote(it) {
			m.local = append(m.local, it.Body...)
		}
		*budget -= len(it.Body) / 2
	}
	return true
}

// Flush implements news.Audience.
func (m *monitorList) Flush(budget *int) bool {
	if m.left == nil {
		m.left = m.sessions
	}
	for ; len(m.left) > 0 && len(m.lines) > 0; m.left = m.left[1:] {
		if *budget <= 0 {
			return false
		}
		s, lines := m.left[0], m.lines
		if s.AtShardPort() {
			lines = m.local
		}
		if s.monitors() && len(lines) > 0 {
			s.Push(lines)
		}
		*budget -= monitorCost + len(m.lines)/2
	}
	if m.left, m.lines, m.local = nil, m.lines[:0], m.local[:0]; cap(m.lines) > 2*collectedLines {
		m.lines, m.local = nil, nil
	}
	return true
}

// show gives the monitors the command that is about to be tried. It does not if the command will be refused, queued or paused.
func (s *Session) show(args [][]byte) {
	row := s.l.node.Table.Lookup(args)
	switch {
	case s.shown, row == nil, !row.ArityOK(len(args)):
	case !s.authed && !row.Has(command.NoAuth) && !s.letIn():
	case s.l.pause != command.NoPause && s.pauses(row, args) != notParked:
	case s.forbidden(row) != "":
	case s.inMulti() && (!row.Has(command.Unqueued) || row.Op == command.OpUnwatch):
	case s.inMulti() && row.Op == command.OpExec && s.multi.hasWork(): // it is shown behind its commands
	default:
		s.showCall(row, args)
	}
}

func (s *Session) showCall(row *command.Row, args [][]byte) {
	var lines command.Lines
	lines.Add(row, args, s.caller.DB, s.shownAs())
	lines.Show(s.l.news.Node())
	s.shown = true
}

// showLong is showCall for a write whose long value, of so many bytes, is not among the arguments.
func (s *Session) showLong(row *command.Row, args [][]byte, size int) {
	args = slices.Clone(args)
	args[row.ValueAt()] = command.MoreBytes(size)
	s.showCall(row, args)
}

// shownAs is what monitors see as the client's address.
func (s *Session) shownAs() string {
	if s.c.IsUnix() {
		return "unix:" + strings.TrimSuffix(s.c.RemoteAddr(), ":0")
	}
	return s.c.RemoteAddr()
}

// showQueued gives the monitors the commands of a transaction, once.
func (s *Session) showQueued(m *multi) {
	if m.shown {
		return
	}
	m.shown = true
	var lines command.Lines
	var theirs []command.Planned
	if !m.queue.Empty() {
		theirs, _ = s.l.node.Table.Plan(nil, parse(m.queue.Request()))
		theirs = slices.DeleteFunc(theirs, func(p command.Planned) bool { return p.Row == nil })
	}
	from, own := s.shownAs(), m.apart
	for i := 0; i <= len(theirs); i++ {
		for ; len(own) > 0 && own[0].after == i; own = own[1:] {
			if args := parse(own[0].raw); args != nil {
				lines.Add(s.l.node.Table.Lookup(args), args, int(own[0].db), from)
			}
		}
		if i < len(theirs) {
			lines.Add(theirs[i].Row, theirs[i].Args, int(theirs[i].DB), from)
		}
	}
	lines.Show(s.l.news.Node())
}

// showExec shows the end of a transaction.
func (s *Session) showExec(m *multi) {
	args := [][]byte{m.exec[:]}
	var lines command.Lines
	lines.Add(s.l.node.Table.Lookup(args), args, s.caller.DB, s.shownAs())
	lines.Show(s.l.news.Node())
}

// parse returns the arguments of a request that was kept, or nil if there is none. It leaves the loop's own reader alone, which may have other arguments.
func parse(raw []byte) [][]byte {
	var rd resp.Reader
	rd.SetLimits(request.BusLimits)
	rd.Feed(raw)
	cmd, _, _ := rd.Next()
	return cmd.Args
}
