package session

import (
	"log/slog"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// run runs the buffered commands until one must wait or none is left. The caller must then release the lookahead.
func (s *Session) run() {
	exec := s.mgr.exec
	s.c.BeginReplies()
	s.running, s.long.staged = true, 0
	defer s.endRun()
	s.out.fitWindow()
	r, start, flushAt := runState{s: s, late: s.hangup.late()}, s.c.Produced(), s.flow.flushThreshold()
	r.checkModes()
	stalls := exec.Ctx.Stalls()
	var ended clock.Ticks // end of the previous command, if nothing else has run since
	for ahead := []executor.Decoded(nil); !s.blocked(); ahead = ahead[1:] {
		if len(ahead) == 0 {
			ahead, ended = exec.Lookahead.Requests(s.rd.Peek(), s.caller.DB), 0
		}
		d := &ahead[0]
		if r.plain && d.Simple {
			raw := s.rd.Skip(d.Size)
			exec.StartAt(ended)
			exec.Ctx.Hint = &d.Hint
			s.conclude(s.trySimple(d, raw), raw, s.replyMode)
		} else {
			row, args, raw := r.consume(d)
			if args == nil || r.late && row != nil && r.withdraw(args, raw) {
				return
			}
			exec.StartAt(ended)
			if s.long.value != nil {
				s.long.execLong(args, raw)
			} else {
				exec.Ctx.Hint = &d.Hint
				s.exec(row, args, raw)
			}
			r.checkModes()
		}
		exec.Ctx.Hint = nil
		if ended = exec.Ended(); s.c.FlushIfLarge(flushAt) {
			if ended = 0; !s.flow.pace(start) {
				return
			}
		}
		if exec.Ctx.Stalls() != stalls && !s.blocked() {
			s.flow.yield()
			return
		}
	}
}

func (s *Session) endRun() {
	s.running = false
	s.c.EndReplies()
}

// runState is what one call of Session.run knows about its session.
type runState struct {
	s     *Session
	late  bool // the client may have hung up
	plain bool // simple commands may take Session.trySimple
}

// checkModes sets r.plain. No [executor.Decoded.Simple] command begins a mode. A monitor that starts on another loop
// during the run may miss its commands, which arrived earlier.
func (r *runState) checkModes() { r.plain = !r.late && r.s.mayShortcut(simpleModes) }

// consume takes the next request from the input, and parses it unless d has it. args is nil if the request is
// incomplete or malformed, and row for an unknown command.
func (r *runState) consume(d *executor.Decoded) (row *command.Row, args [][]byte, raw []byte) {
	s := r.s
	if d.Args != nil && d.Row != nil {
		return d.Row, d.Args, s.rd.Skip(d.Size)
	}
	if d.Args != nil {
		return s.resolve(d.Args, s.rd.Skip(d.Size))
	}
	args, raw, err := s.rd.NextArgs()
	if err != nil {
		s.logLimited(&s.mgr.shared.logProtocol, slog.LevelWarn, "protocol error, closing the connection", slog.Any("err", err))
		s.mgr.counters.Count[stats.ProtocolErrors]++
		s.out.reply(request.ErrorReply("ERR " + err.Error()))
		s.finish()
	}
	if args == nil {
		return nil, nil, nil
	}
	if !s.txn.inMulti() {
		s.mem.input, s.mem.isValue = 0, false // the next request must wait for its own turn
	}
	return s.resolve(args, raw)
}

// withdraw reports whether a command must not run now, because its client may have hung up. It has then ended or parked
// the session.
func (r *runState) withdraw(args [][]byte, raw []byte) bool {
	s := r.s
	if !s.hangup.mustWithdraw(args) {
		return false
	}
	switch s.hangup.presence() {
	case router.Absent:
		s.finish()
	case router.Unknown:
		s.parked.park(raw, delay{why: wait.Busy})
	case router.Present:
		r.late = false
	}
	return r.late
}

// exec runs one command without a shortcut, or parks the session with it. row is nil for an unknown command.
func (s *Session) exec(row *command.Row, args [][]byte, raw []byte) {
	mode := s.replyMode
	s.mgr.tried++
	s.conclude(s.try(row, args, raw), raw, mode)
}

// conclude follows the first attempt of a command, which returned d. mode is the reply mode that it began in.
func (s *Session) conclude(d delay, raw []byte, mode command.ReplyMode) {
	if d.why == wait.Unavailable && s.mgr.failsAtOnce(d, s.txn.effectiveRequest(raw)) {
		s.parked.refuse(raw)
	} else if d.why != wait.None {
		s.parked.park(raw, d)
		return
	}
	s.afterCommand(mode)
	s.out.checkOutput()
	if s.out.bytes >= ledger.Unit { // no write shows the replies that wait behind another one
		s.checkMemory()
	}
}

// afterCommand resets per-command state, such as CLIENT REPLY SKIP. mode is the reply mode that the command began in.
func (s *Session) afterCommand(mode command.ReplyMode) {
	if mode == command.ReplySkip && !s.replyModeSet {
		s.replyMode = command.ReplyOn
	}
	s.replyModeSet, s.monitor.shown = false, false
	if s.serial { // the command may block, so earlier replies must not wait for it
		s.c.Cork(false)
	}
}
