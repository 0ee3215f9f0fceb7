package session

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Requests that may use keys which they do not name.
//
// The commands of a pipeline keep their order because those with the same key take the same way. But a script may build the names of keys, and the patterns of SORT lead to
// others. Such a request *roams*: it may have a key in common with any command. So it begins only when all before it have run, and the next command waits until it has run.
// A script that this event loop runs at once waits for no reply, and holds up nothing.

// roams reports whether a command, or a transaction, has such patterns, or calls a script whose source does not show that it keeps to its keys.
func (l *Manager) roams(row *command.Row, args [][]byte) bool {
	if !row.Has(command.MovableKeys) {
		return false
	}
	t := l.node.Table
	return (row.RunsScript() || row.IsTransaction() && t.HasScripts(args)) && !l.confined.Is(t, l.own.Ctx.Scripts, row, args) || t.NeedsOthers(row, args, ring.SlotOf)
}

// roamed follows the dispatch of such a request.
func (s *Session) roamed(r *request.Request) {
	if r.Row.Has(command.Write) && (r.Row.RunsScript() || r.Row.IsTransaction()) {
		s.WroteAny() // WAIT can't know where
	}
	switch {
	case s.out.empty():
	case r.Sent:
		s.barrier = true
	default: // its reply may wait for replicas
		s.out.at(r.Tag).ran = true
	}
}

// allRun reports whether all commands have had their effect, even if replies are not ready to leave.
func (q *places) allRun() bool {
	for pos := q.tail; pos != q.head; pos-- {
		switch p := q.at(pos - 1); {
		case p.ran:
			return true
		case !p.done && p.gate == nil:
			return false
		}
	}
	return true
}
