package session

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// Pipelined groups: consecutive writes to the same slots, or calls of one script that share a slot, in one request.
//
// The session peeks at the commands after the first write without consuming them, and runs nothing until the group is
// answered. It then consumes the members that ran, and processes the others as usual.

const maxGroupSize = 64

// pipelineGroup is the reply sink of a pipelined group. All members share one pending reply of the session.
type pipelineGroup struct {
	request.ReplySink // the session
	s                 *Session
	first             request.Request // owns Raw; Args is not set
	others            []follower
}

// follower is a member of a group after the first. It is still in the session's reader.
type follower struct {
	row           *command.Row // the command, or EXEC for a transaction
	calls         int          // number of commands, including MULTI and EXEC
	reads, writes int64        // how many of the commands read and write
}

// mayStartGroup reports whether the commands after r can bypass the session's per-command processing.
func (s *Session) mayStartGroup(r *request.Request) bool {
	mgr, handled := s.mgr, groupModes
	if r.Row.IsTransaction() {
		handled = execGroupModes
	}
	if !s.mayShortcut(handled) || s.long.value != nil {
		return false
	}
	// When out of memory, MULTI must reject each write as it is queued. A group would bypass that check.
	return mgr.view.Settings.MaxMemory <= 0 || !mgr.exec.Ctx.OutOfMemory()
}

// GroupPipeline replaces r with a pipelined group of at most maxBytes, if the next commands can follow it.
func (s *Session) GroupPipeline(r *request.Request, slots []uint16, maxBytes int) {
	const overhead = 64 // bytes of framing, excluding the members and the first one's keys
	maxBytes -= overhead + len(r.Raw)
	unread := s.rd.Unread()
	if len(unread) == 0 || len(r.Raw) >= maxBytes || !s.mayStartGroup(r) {
		return
	}
	scanner, size := groupScanner{s: s}, maxGroupSize
	switch {
	case s.mgr.shared.Table.CanJoinPipelineGroup(r.Row, r.Args):
	case !r.Row.IsGroupableScript() || s.out.mustWait(order.Undeclared):
		return
	case s.ungrouped > 0:
		s.ungrouped--
		return
	default:
		scanner.script, size = r, command.MaxGroupedScripts
	}
	scanner.slots = sortedUnique(slices.Clone(slots))
	defer scanner.end()
	scanner.rd.Feed(unread[:min(len(unread), maxBytes)])
	var others []follower
	var members []byte
	for len(others) < size-1 {
		f, raw, ok := scanner.next()
		if !ok || max(len(members), len(r.Raw))+len(raw) > maxBytes {
			break
		}
		if members == nil {
			members = append(members, r.Raw...)
		}
		others, members = append(others, f), append(members, raw...)
		for _, slot := range scanner.seen { // a script may have other slots than the first
			s.noteWrite(slot)
		}
	}
	if others == nil {
		return
	}
	v := &pipelineGroup{ReplySink: s, s: s, first: *r, others: others}
	v.first.Raw, v.first.Args, v.first.Slots, v.first.MayGroup = members[:len(r.Raw)], nil, nil, false
	keys, _ := r.Row.KeyPositions(r.Args, nil) // the router has already validated the keys
	r.Raw = command.AppendPipelineGroup(nil, r.Args, keys, members)
	r.Args, _ = s.mgr.req.Parse(r.Raw)
	r.Row, r.Sink = s.mgr.req.Lookup(r.Args), v
}

func sortedUnique(slots []uint16) []uint16 {
	slices.Sort(slots)
	return slices.Compact(slots)
}

// groupScanner finds the followers of a request in a session's unread input.
type groupScanner struct {
	s      *Session
	slots  []uint16         // the first request's slots, ascending
	script *request.Request // the first request, if it is a script
	rd     resp.Reader
	m      *multi // scratch for a follower that is a MULTI; nil until needed
	seen   []uint16
}

func (sc *groupScanner) end() {
	if sc.rd.Release(); sc.m != nil {
		sc.s.mgr.recycle(sc.m)
	}
}

// call parses the next command and counts it in f. The row is nil if the command is incomplete, invalid or
// forbidden, or must wait for a request before the group.
func (sc *groupScanner) call(f *follower) (*command.Row, resp.Command) {
	cmd, ok, _ := sc.rd.Next() // the session's own reader reports any error later
	if !ok {
		return nil, cmd
	}
	row := sc.s.mgr.shared.Table.Lookup(cmd.Args)
	valid := row != nil && row.ArityOK(len(cmd.Args))
	if !valid || !sc.s.permits(row, cmd.Args) || sc.s.mgr.tooNew(row, cmd.Args) {
		return nil, cmd
	}
	if row.Has(command.Pushes) && sc.s.out.mustWait(order.Push, sc.slots...) {
		return nil, cmd
	}
	switch f.calls++; {
	case row.Has(command.ReadOnly):
		f.reads++
	case row.Has(command.Write):
		f.writes++
	}
	sc.seen = sc.s.mgr.req.AppendSlots(sc.seen, row, cmd.Args)
	return row, cmd
}

// next returns the next follower and its request, valid until the next call, or false if the group ends here.
func (sc *groupScanner) next() (f follower, raw []byte, ok bool) {
	mgr := sc.s.mgr
	sc.seen = sc.seen[:0]
	row, cmd := sc.call(&f)
	if f.row = row; sc.script != nil { // calls without a common slot may run in parallel, and would only add conflicts
		shares := slices.ContainsFunc(sc.seen, func(slot uint16) bool { return slices.Contains(sc.slots, slot) })
		return f, cmd.Raw, shares && row == sc.script.Row && bytes.Equal(cmd.Args[1], sc.script.Args[1])
	}
	if row == nil || row.Op != command.OpMulti {
		return f, cmd.Raw, mgr.shared.Table.CanJoinPipelineGroup(row, cmd.Args) && slices.Equal(sortedUnique(sc.seen), sc.slots)
	}
	if sc.m == nil {
		sc.m = mgr.newMulti()
	}
	q := &sc.m.queue
	q.Reset()
	for row, cmd = sc.call(&f); row != nil && row.AllowedInPipelineGroup(); row, cmd = sc.call(&f) {
		q.Add(row, cmd.Raw, len(cmd.Args), uint8(sc.s.caller.DB), sc.s.caller.Proto)
	}
	f.row = row
	complete := row != nil && row.Op == command.OpExec
	if !complete || !q.Writes() || !slices.Equal(sortedUnique(sc.seen), sc.slots) {
		return f, nil, false
	}
	return f, q.Request(), true
}

func (g *pipelineGroup) Complete(tag uint32, reply []byte) {
	s := g.s
	if s.closed {
		return
	}
	replies := g.split(reply)
	if len(replies) == 0 {
		s.ungrouped = uint8(len(g.others)) // any of them may be the cause
		g.sendFirst()
		return
	}
	out := append(s.mgr.req.Buffers.Get(len(reply)), replies[0]...)
	for i, reply := range replies[1:] {
		out = append(g.others[i].consume(s, out), reply...)
	}
	s.Complete(tag, out)
	s.mgr.req.Buffers.Put(out)
}

// sendFirst dispatches the group's first request alone, after none of the group ran. If the client has hung up and its
// pipeline has stalled, the request is held instead, so that the retry can withdraw it.
func (g *pipelineGroup) sendFirst() {
	mgr, r := g.s.mgr, &g.first
	if text := g.s.Recheck(r.Caller, r.Raw); text != "" {
		request.Fail(r.Sink, r.Tag, text)
		return
	}
	r.Args, _ = mgr.req.Parse(r.Raw)
	if !g.s.hangup.late() {
		if v, _ := mgr.router.Dispatch(r); v == request.Finished {
			return
		}
	}
	mgr.router.Hold(r, mgr.view.HoldDeadline())
	mgr.req.Wake = true
}

// split returns the replies of the members that ran. An error applies to all members, since any of them may have run.
func (g *pipelineGroup) split(reply []byte) (replies [][]byte) {
	if n, rest, ok := resp.ParseArray(reply); ok && n <= 1+len(g.others) {
		for range n {
			size, _, _ := resp.ReplyLen(rest) // the reply is known to be complete
			replies, rest = append(replies, rest[:size]), rest[size:]
		}
		return replies
	}
	replies = append(replies, memberError(g.first.Row.IsTransaction(), reply))
	for i := range g.others {
		replies = append(replies, memberError(g.others[i].calls > 1, reply))
	}
	return replies
}

// memberError translates the error of a group for one member.
func memberError(transaction bool, reply []byte) []byte {
	if bytes.HasPrefix(reply, []byte("-"+request.ErrLostReply)) { // only the lost reply said which members ran
		return []byte("-" + request.ErrLostWrite + "\r\n")
	}
	if transaction && bytes.HasPrefix(reply, []byte("-BUSY ")) {
		return append([]byte("-"+command.ExecAborted), reply[1:]...)
	}
	return reply
}

// consume removes f from the session's reader, and appends its replies to out, except the last.
func (f *follower) consume(s *Session, out []byte) []byte {
	for range f.calls {
		_, _, _ = s.rd.Next() // already parsed once; an error ends the session later
	}
	s.row = f.row
	s.mgr.counters.Count[stats.Reads] += f.reads
	s.mgr.counters.Count[stats.Writes] += f.writes
	if f.calls == 1 {
		return out
	}
	s.countCall(s.mgr.shared.Table.LookupName("multi"))
	out = append(out, okReply...)
	for range f.calls - 2 {
		out = append(out, queuedReply...)
	}
	return out
}
