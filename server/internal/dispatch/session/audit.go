package session

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/audit"
)

// The session logs operator actions (see command.Row.Action), because only it knows the client and sees the final
// reply, however many nodes take part. Such commands have no keys and run alone, so at most one is in flight.

// action is an operator action that has not been logged yet.
type action struct {
	audit.Entry
	secret  bool // the command can have a password among its arguments
	noReply bool
	index   int // in a transaction: position among the keyed commands
}

// maxQueuedActions limits how many keyspace-wide actions of one transaction, such as FLUSHDB, are logged.
const maxQueuedActions = 64

// describeAction returns the action that a call in database db performs, or nil.
func (s *Session) describeAction(row *command.Row, args [][]byte, db int) *action {
	if row.Action == nil || s.inProcess() {
		return nil
	}
	what := row.Action(args)
	if what.Name == "" {
		return nil
	}
	a := &action{
		Entry:   audit.Entry{Action: what.Name, Target: what.Node, Origin: "client", Addr: s.c.RemoteAddr(), Name: s.Name()},
		secret:  row.Secret != nil,
		noReply: what.NoReply,
	}
	if user := s.User(); user != command.DefaultUser {
		a.User = user
	}
	m := s.mgr.view.Map
	if n := m.Node(m.IndexOf(ring.NodeID(what.Node))); n != nil {
		a.Target = n.Addr
	}
	if what.OnDatabase {
		a.Target = "db" + strconv.Itoa(db)
	}
	if what.ArgsAt > 0 {
		a.Args = string(bytes.Join(row.SlowlogArgs(args)[what.ArgsAt:], []byte(" ")))
	}
	return a
}

// finishAction logs a, which may be nil, with the outcome that its reply shows.
func (s *Session) finishAction(a *action, reply []byte) {
	if len(reply) > 0 && reply[0] == '-' {
		s.logAction(a, audit.Failed, string(bytes.TrimSpace(reply[1:])))
	} else {
		s.logAction(a, audit.OK, "")
	}
}

func (s *Session) logAction(a *action, outcome audit.Outcome, reason string) {
	if a == nil {
		return
	}
	if a.secret && outcome != audit.OK { // after a typo, a password can be in any argument, and in the error
		a.Args = "(redacted)"
		reason, _, _ = strings.Cut(reason, " ")
	}
	s.mgr.shared.audit.Record(s.mgr.shared.Logger, &a.Entry, outcome, reason)
}

// beginAction precedes the dispatch of a command that runs alone. If that is an action, the next reply ends it.
func (s *Session) beginAction(row *command.Row, args [][]byte) {
	switch a := s.describeAction(row, args, s.caller.DB); {
	case a == nil:
	case a.noReply:
		s.logAction(a, audit.OK, "")
	default:
		s.info().action = a
		s.flags |= flagAction
	}
}

// endAction logs the action in flight, if any.
func (s *Session) endAction(reply []byte) { s.finishAction(s.takeAction(), reply) }

// takeAction removes and returns the action in flight, or nil.
func (s *Session) takeAction() (a *action) {
	if s.flags&flagAction != 0 {
		s.flags &^= flagAction
		a, s.details.action = s.details.action, nil
	}
	return a
}

// queueAction notes the action, if any, of the command that is about to join the keyed commands of the transaction.
func (tx *multiState) queueAction(row *command.Row, args [][]byte) {
	m := tx.multi
	if a := tx.s.describeAction(row, args, int(m.db)); a != nil && len(m.actions) < maxQueuedActions {
		a.index = m.queue.Len()
		m.actions = append(m.actions, a)
	}
}

// logQueuedAction logs the action, if any, of the keyed command at index.
func (tx *multiState) logQueuedAction(index int, reply []byte) {
	if m := tx.multi; m != nil && len(m.actions) > 0 && m.actions[0].index == index {
		tx.s.finishAction(m.actions[0], reply)
		m.actions = m.actions[1:]
	}
}

// endQueuedActions logs the actions of a transaction that did not return their replies.
func (tx *multiState) endQueuedActions(outcome audit.Outcome, reason string) {
	if m := tx.multi; m != nil {
		for _, a := range m.actions {
			tx.s.logAction(a, outcome, reason)
		}
		m.actions = nil
	}
}

// abandonActions logs the actions that are in flight when the connection closes.
func (s *Session) abandonActions() {
	s.logAction(s.takeAction(), audit.Unknown, "")
	if s.serial { // inside MULTI, only EXEC makes the session wait
		s.txn.endQueuedActions(audit.Unknown, "")
	}
}

// refuseActions logs the actions of a parked command, possibly EXEC, that has timed out.
func (s *Session) refuseActions(raw []byte, reason string) {
	s.txn.endQueuedActions(audit.Failed, reason)
	if s.row != nil && s.row.Action != nil {
		if args, ok := s.mgr.req.Parse(raw); ok {
			s.logAction(s.describeAction(s.row, args, s.caller.DB), audit.Failed, reason)
		}
	}
}
