package session

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// Admission.
//
// Every command of a client passes Session.admit before monitors, tracking or the router see it, and again whenever it
// is retried. Other nodes trust the result. Only scripts and blocked commands are also checked where they run.

// refusal says why a command must not run. The zero value admits it.
type refusal struct {
	text   string     // the error reply
	denial acl.Denial // set if the refusal belongs in the ACL log
	atRun  bool       // as in Redis, MULTI still queues the command, which then fails in EXEC
}

// check decides whether the session may run a well-formed command as user. It has no side effects.
func (s *Session) check(user *acl.User, row *command.Row, args [][]byte) refusal {
	switch {
	case s.flags&flagAwaitsUsers != 0 && row.Op != command.OpPing:
		return refusal{text: errUsersUnknown}
	case s.flags&flagLoading != 0 && !row.Has(command.Loading) && (s.authed || isOpen(user)):
		return refusal{text: resp.ErrLoading}
	case s.flags&flagAwaitsUsers != 0 && isOpen(user), row.Has(command.NoAuth):
		return refusal{}
	case !s.authed:
		return refusal{text: resp.ErrNoAuth}
	}
	if d := command.Authorize(user, row, args); d.Denied() {
		return refusal{text: d.Reply(user.Name()), denial: d}
	}
	return refusal{text: command.SortRefusal(user, row, args), atRun: true}
}

const errUsersUnknown = "LOADING this node has not joined its cluster yet"

// permits reports whether admit would accept a command that the session has only peeked at.
func (s *Session) permits(row *command.Row, args [][]byte) bool {
	return s.unrestricted || row.ArityOK(len(args)) && s.check(s.caller.User, row, args).text == ""
}

// admit reports whether the client's next command may run. If not, it has sent the error.
func (s *Session) admit(row *command.Row, args [][]byte) bool {
	if s.flags&flagLoading != 0 {
		s.setUser(s.caller.User) // notices the end of the loading
	}
	if s.authed && s.flags&(flagAwaitsUsers|flagLoading) == 0 && command.PlainlyAllowed(s.caller.User, row, args) {
		return true
	}
	if !s.authed && !row.Has(command.NoAuth) {
		s.loginIfOpen()
	}
	r := s.check(s.caller.User, row, args)
	if r.text == "" {
		return true
	}
	if r.atRun && s.txn.inMulti() {
		s.txn.multi.admitted = nil
		return true
	}
	s.row = row
	if s.logDenial(r.denial, s.User()); r.denial.Denied() && row.Op == command.OpExec {
		s.txn.discard()
		r.text = command.ExecAborted + r.text
	}
	s.reject(row, r.text)
	return false
}

// Recheck implements request.Rechecker.
func (s *Session) Recheck(caller command.Caller, raw []byte) string {
	if caller.User == nil || s.inProcess() { // a request of the session or the node itself
		return ""
	}
	user := s.mgr.userNamed([]byte(caller.User.Name())) // later commands of the pipeline may have switched users
	if user == caller.User || user.Unrestricted() {
		return ""
	}
	args := request.Parse(raw)
	row := s.mgr.req.Lookup(args)
	calls := []command.Planned{{Row: row, Args: args}}
	if row.IsTransaction() {
		calls, _ = s.mgr.shared.Table.Plan(nil, args)
	}
	for _, c := range calls {
		if c.Row == nil { // a watched key
			continue
		}
		if r := s.check(user, c.Row, c.Args); r.text != "" {
			s.logDenial(r.denial, user.Name())
			s.mgr.counters.Commands.Reject(row, request.ErrorReply(r.text))
			return row.Refusal(r.text)
		}
	}
	return ""
}

// refusal returns the error that EXEC gives in place of a queued command's reply, or "" if the command may run.
func (tx *multiState) refusal(row *command.Row, args [][]byte) string {
	s := tx.s
	r := s.check(s.caller.User, row, args)
	if !r.denial.Denied() {
		return r.text
	}
	s.logDenial(r.denial, s.User())
	return r.denial.ExecError()
}

// readmit queues the transaction's commands again under the current rights. As in Redis, an error takes the place of
// each forbidden command, and the others run.
func (tx *multiState) readmit() {
	s, m := tx.s, tx.multi
	old := *m
	m.queue, m.local, m.localBytes, m.actions, m.loaded, m.subscribes = command.Queue{}, nil, 0, nil, nil, false
	m.begin(s.caller)
	old.each(s.mgr.shared.Table, func(c command.Planned, local *localCommand) {
		if local != nil && local.reply != nil {
			m.queueReply(local.reply).raw = local.raw
			return
		}
		if text := tx.refusal(c.Row, c.Args); text != "" {
			m.queueReply(request.ErrorReply(text))
			return
		}
		tx.add(c.Row, c.Args, resp.AppendCommand(nil, c.Args))
	})
}
