package session

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// CLIENT PAUSE.
//
// Each node holds back the commands of its own clients, before they are routed. So nothing between nodes is paused: leases, failovers and replication go on, and so
// does a request that is under way already.
//
// A paused command is parked like any other, but its session is in a list of its own. So it has no deadline, and nobody looks at it until the pause changes.

// pausing is a loop's part in a pause.
type pausing struct {
	pause  command.Pause
	paused []*Session // in the order in which they came
}

// SetPause has the loop hold back what a pause says, and nothing else.
func (l *Manager) SetPause(what command.Pause) {
	if what == l.pause {
		return
	}
	l.pause = what
	l.parked, l.paused = append(l.parked, l.paused...), nil
	l.req.Wake = true
}

// Paused is how many sessions wait for the end of a pause.
func (l *Manager) Paused() int { return len(l.paused) }

// pauses answers why a command has to wait during a pause, or notParked.
func (pc *parkedCommand) pauses(row *command.Row, args [][]byte) parkReason {
	s := pc.s
	switch {
	case row.Flags&(command.NoAuth|command.Unpaused) != 0:
		return notParked
	case s.l.pause == command.PauseAll:
		return parkPause
	case s.txn.inMulti() && row.Op == command.OpExec:
		return s.txn.pausesExec()
	case !row.MayWrite():
		return notParked
	}
	switch reads, known := row.DeclaresNoWrites(s.l.own.Ctx.Scripts, args, s.l.view.LostLease); {
	case !known:
		return parkWait
	case reads:
		return notParked
	}
	return parkPause
}

// pausesExec is pauses for the transaction, while writes are paused.
func (tx *multiState) pausesExec() parkReason {
	switch {
	case tx.multi.mayWrite:
		return parkPause
	case tx.multi.queue.Empty():
		return notParked
	}
	var rd resp.Reader // the loop's own may have the arguments of EXEC
	rd.SetLimits(request.BusLimits)
	rd.Feed(tx.multi.queue.Request())
	cmd, ok, err := rd.Next()
	if !ok || err != nil {
		return parkPause
	}
	list, _ := tx.s.l.node.Table.Plan(nil, cmd.Args)
	for _, p := range list {
		if p.Row == nil {
			continue // a watched key
		}
		if why := tx.s.parked.pauses(p.Row, p.Args); why != notParked {
			return why
		}
	}
	return notParked
}

// sitsOut reports whether a parked session belongs in the list of paused ones.
func (pc *parkedCommand) sitsOut() bool { return pc.why == parkPause && !pc.s.hangup.seen() }

// leavePause has a paused session looked at whose client sends no more. As in Redis, its command is not run.
func (pc *parkedCommand) leavePause() {
	s := pc.s
	if pc.why != parkPause {
		return
	}
	if i := slices.Index(s.l.paused, s); i >= 0 {
		s.l.parked, s.l.paused = append(s.l.parked, s), slices.Delete(s.l.paused, i, i+1)
		s.l.req.Wake = true
	}
}

// standsBy reports whether the last command has nothing to do with keys, or is the pause itself, which must not wait for its own end.
func (s *Session) standsBy() bool {
	switch {
	case s.row == nil:
		return false
	case s.row.Op == command.OpExec:
		return s.txn.multi != nil && s.txn.multi.pauses
	}
	return !request.SeesKeys(s.row) && !s.row.MayWrite()
}

// UnderWay notes the requests for keys that have no reply yet, but not those that wait for a key. It returns a function that reports whether one of them still has none.
// That function has to be called on the loop, too.
func (l *Manager) UnderWay() (still func() bool) {
	type owed struct {
		s    *Session
		tail uint32
	}
	var list []owed
	l.eachSession(func(s *Session) {
		tail := s.out.tail
		if s.waits() || s.barrier && s.standsBy() {
			tail--
		}
		list = append(list, owed{s, tail})
	})
	return func() bool {
		list = slices.DeleteFunc(list, func(o owed) bool { return o.s.closed || int32(o.tail-o.s.out.head) <= 0 })
		return len(list) > 0
	}
}
