package session

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// Pipelined groups: consecutive writes to the same slots, sent as one request.
//
// The session peeks at the commands after the first write without consuming them, and runs nothing until the group is
// answered. It then consumes the members that ran, and processes the others as usual.

const maxConvoy = 64

// pipelineGroup is the reply sink of a pipelined group. All members share one pending reply of the session.
type convoy struct {
	s      *Session
	first  request.Request // owns Raw; Args is not set
	others []follower
}

// follower is a member of a group after the first. It is still in the session's reader.
type follower struct {
	row           *command.Row // of its last command
	calls         int          // number of commands, including MULTI and EXEC
	reads, writes int64        // how many of the commands read and write
}

// mayStartGroup reports whether the commands after r can bypass the session's per-command processing.
func (s *Session) mayLeadConvoy(r *request.Request) bool {
	l := s.l
	if s.txn.multi != nil && !r.Row.IsTransaction() { // the client watches keys for the next EXEC
		return false
	}
	if l.view.Settings.MaxMemory > 0 && l.own.Ctx.OutOfMemory() { // MULTI must reject commands when they are queued
		return false
	}
	return s.mode == command.ReplyOn && s.subs.listens == nil && s.long.value == nil && !s.hangup.seen() && l.pause == command.NoPause && !l.monitored()
}

// GroupPipeline replaces r with a pipelined group of at most maxBytes, if the next commands use exactly the same slots.
func (s *Session) GroupPipeline(r *request.Request, slots []uint16, most int) {
	const around = 64 // bytes of framing, excluding the members and the first one's keys
	most -= around + len(r.Raw)
	unread := s.rd.Unread()
	if len(unread) == 0 || len(r.Raw) >= most || !s.mayLeadConvoy(r) || !s.l.node.Table.CanJoinPipelineGroup(r.Row, r.Args) {
		return
	}
	look := scout{s: s, slots: sortedOnce(slices.Clone(slots))}
	defer look.end()
	look.rd.Feed(unread[:min(len(unread), most)])
	var others []follower
	var members []byte
	for len(others) < maxConvoy-1 {
		f, raw, ok := look.next()
		if !ok || max(len(members), len(r.Raw))+len(raw) > most {
			break
		}
		if members == nil {
			members = append(members, r.Raw...)
		}
		others, members = append(others, f), append(members, raw...)
	}
	if others == nil {
		return
	}
	v := &convoy{s: s, first: *r, others: others}
	v.first.Raw, v.first.Args, v.first.Slots, v.first.MayGroup = members[:len(r.Raw)], nil, nil, false
	keys, _ := r.Row.KeyPositions(r.Args, nil) // the router has validated them
	r.Raw = command.AppendPipelineGroup(nil, r.Args, keys, members)
	r.Args, _ = s.l.req.Parse(r.Raw)
	r.Row, r.Sink = s.l.req.Lookup(r.Args), v
}

func sortedOnce(slots []uint16) []uint16 {
	slices.Sort(slots)
	return slices.Compact(slots)
}

// groupScanner finds the followers of a request in a session's unread input.
type scout struct {
	s     *Session
	slots []uint16 // of the first member, ascending
	rd    resp.Reader
	m     *multi // scratch for a follower that is a MULTI; nil until needed
	seen  []uint16
}

func (k *scout) end() {
	if k.rd.Release(); k.m != nil {
		k.s.l.recycle(k.m)
	}
}

// call parses the next command and counts it in f. The row is nil if the command is incomplete or invalid.
func (k *scout) call(f *follower) (*command.Row, resp.Command) {
	cmd, ok, _ := k.rd.Next() // the session's own reader reports any error later
	if !ok {
		return nil, cmd
	}
	row := k.s.l.node.Table.Lookup(cmd.Args)
	if row == nil || !row.ArityOK(len(cmd.Args)) {
		return nil, cmd
	}
	switch f.calls++; {
	case row.Has(command.ReadOnly):
		f.reads++
	case row.Has(command.Write):
		f.writes++
	}
	if pos, err := row.KeyPositions(cmd.Args, k.s.l.pos[:0]); err == nil {
		k.s.l.pos = pos
		for _, i := range pos {
			k.seen = append(k.seen, ring.SlotOf(cmd.Args[i]))
		}
	}
	return row, cmd
}

// next returns the next follower and its request, valid until the next call, or false if the group ends here.
func (k *scout) next() (f follower, raw []byte, ok bool) {
	l := k.s.l
	k.seen = k.seen[:0]
	row, cmd := k.call(&f)
	if row == nil || row.Op != command.OpMulti {
		f.row = row
		return f, cmd.Raw, l.node.Table.CanJoinPipelineGroup(row, cmd.Args) && slices.Equal(sortedOnce(k.seen), k.slots)
	}
	if k.m == nil {
		k.m = l.newMulti()
	}
	q := &k.m.queue
	q.Reset()
	for row, cmd = k.call(&f); row != nil && row.AllowedInPipelineGroup(); row, cmd = k.call(&f) {
		q.Add(row, cmd.Raw, len(cmd.Args), uint8(k.s.caller.DB), k.s.caller.Proto)
	}
	f.row = row
	if row == nil || row.Op != command.OpExec || !q.Writes() || !slices.Equal(sortedOnce(k.seen), k.slots) {
		return f, nil, false
	}
	return f, q.Request(), true
}

func (v *convoy) Complete(tag uint32, reply []byte) {
	s := v.s
	if s.closed {
		return
	}
	replies := v.split(reply)
	if len(replies) == 0 {
		v.sendFirst()
		return
	}
	out := append(s.l.req.Buffers.Get(), replies[0]...)
	for i, reply := range replies[1:] {
		out = append(s.passOver(&v.others[i], out), reply...)
	}
	s.Complete(tag, out)
	s.l.req.Buffers.Put(out)
}

// sendFirst dispatches the first member alone, after no member ran. If it is late after a hangup it is held instead, so
// that the retry can withdraw it.
func (v *convoy) sendFirst() {
	l, r := v.s.l, &v.first
	r.Args, _ = l.req.Parse(r.Raw)
	if v.s.hangup.late() || l.router.Dispatch(r) != request.Finished {
		l.router.Hold(r, l.view.HoldDeadline(l.ev.Mono(), 0))
		l.req.Wake = true
	}
}

// split returns the replies of the members that ran. An error applies to all members, since any of them may have run.
func (v *convoy) split(reply []byte) (replies [][]byte) {
	if n, rest, ok := resp.ParseArray(reply); ok && n <= 1+len(v.others) {
		for range n {
			size, _, _ := resp.ReplyLen(rest) // the reply is known to be complete
			replies, rest = append(replies, rest[:size]), rest[size:]
		}
		return replies
	}
	replies = append(replies, errorOf(v.first.Row.IsTransaction(), reply))
	for i := range v.others {
		replies = append(replies, errorOf(v.others[i].calls > 1, reply))
	}
	return replies
}

// memberError translates the error of a group for one member.
func errorOf(transaction bool, reply []byte) []byte {
	if bytes.HasPrefix(reply, []byte("-"+request.ErrLostReply)) { // only the lost reply said which members ran
		return []byte("-" + request.ErrLostWrite + "\r\n")
	}
	if transaction && bytes.HasPrefix(reply, []byte("-BUSY ")) {
		return append([]byte("-"+command.ExecAborted), reply[1:]...)
	}
	return reply
}

// consumeFollower removes f from the reader, and appends its replies to out, except the last.
func (s *Session) passOver(f *follower, out []byte) []byte {
	for range f.calls {
		_, _, _ = s.rd.Next() // already parsed once; an error ends the session later
	}
	s.row = f.row
	s.l.usage.Count[stats.Reads] += f.reads
	s.l.usage.Count[stats.Writes] += f.writes
	if f.calls == 1 {
		return out
	}
	s.counted(s.l.node.Table.LookupName("multi"))
	out = append(out, okReply...)
	for range f.calls - 2 {
		out = append(out, queuedReply...)
	}
	return out
}

func (v *convoy) Gone() bool { return v.s.closed }

func (v *convoy) Requester(tag uint32) request.ID { return request.ID{Sink: v.s, Tag: tag} }
