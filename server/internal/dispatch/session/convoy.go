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

// Writes of a pipeline that travel together: see server/internal/command/convoy.go.
//
// The session looks at what the client has sent behind a request, and leaves it in its reader. Then it runs nothing until the reply to the convoy has come. It takes those
// members out of the reader that have run, and goes on with the others as if it had never looked at them.

// maxConvoy is how many members a convoy has at most.
const maxConvoy = 64

// convoy takes the reply to a convoy. The session has one place for all members.
type convoy struct {
	s      *Session
	first  request.Request // it has its own bytes, and no arguments
	others []follower
}

// follower is a member of a convoy that is still in the reader.
type follower struct {
	row           *command.Row // of its last command
	calls         int          // the commands of the client that it consists of, with MULTI and EXEC
	reads, writes int64        // among them
}

// mayLeadConvoy reports whether nothing but the reply depends on how the commands behind a request are run.
func (s *Session) mayLeadConvoy(r *request.Request) bool {
	l := s.l
	if s.txn.multi != nil && !r.Row.IsTransaction() { // the client watches keys for the next EXEC
		return false
	}
	if l.view.Settings.MaxMemory > 0 && l.own.Ctx.LacksMemory() { // commands are refused when they are queued
		return false
	}
	return s.mode == command.ReplyOn && s.subs.listens == nil && s.long.value == nil && !s.hangup.seen() && l.pause == command.NoPause && !l.monitored()
}

// TakeAlong makes a convoy of a request, whose keys are in these slots, if the client has sent others behind it that have the same ones. The convoy has so many bytes at most.
func (s *Session) TakeAlong(r *request.Request, slots []uint16, most int) {
	const around = 64 // bytes of a convoy besides its members, and the keys of the first one
	most -= around + len(r.Raw)
	unread := s.rd.Unread()
	if len(unread) == 0 || len(r.Raw) >= most || !s.mayLeadConvoy(r) || !s.l.node.Table.IsMember(r.Row, r.Args) {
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
	v.first.Raw, v.first.Args, v.first.Slots, v.first.Leads = members[:len(r.Raw)], nil, nil, false
	keys, _ := r.Row.KeyPositions(r.Args, nil) // the router has found them
	r.Raw = command.AppendConvoy(nil, r.Args, keys, members)
	r.Args, _ = s.l.req.Parse(r.Raw)
	r.Row, r.To = s.l.req.Lookup(r.Args), v
}

func sortedOnce(slots []uint16) []uint16 {
	slices.Sort(slots)
	return slices.Compact(slots)
}

// scout goes through what a client has sent, and finds the followers of a request.
type scout struct {
	s     *Session
	slots []uint16 // of that request, ascending
	rd    resp.Reader
	m     *multi // the last transaction; nil = there was none
	seen  []uint16
}

func (k *scout) end() {
	if k.rd.Release(); k.m != nil {
		k.s.l.recycle(k.m)
	}
}

// call reads the next command, and counts it. The row is nil if there is none, or a wrong one.
func (k *scout) call(f *follower) (*command.Row, resp.Command) {
	cmd, ok, _ := k.rd.Next() // the session's own reader will tell of an error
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

// next returns the next follower and its request, which is valid until the next call. It answers false if what comes next is none.
func (k *scout) next() (f follower, raw []byte, ok bool) {
	l := k.s.l
	k.seen = k.seen[:0]
	row, cmd := k.call(&f)
	if row == nil || row.Op != command.OpMulti {
		f.row = row
		return f, cmd.Raw, l.node.Table.IsMember(row, cmd.Args) && slices.Equal(sortedOnce(k.seen), k.slots)
	}
	if k.m == nil {
		k.m = l.newMulti()
	}
	q := &k.m.queue
	q.Reset()
	for row, cmd = k.call(&f); row != nil && row.FitsConvoy(); row, cmd = k.call(&f) {
		q.Add(row, cmd.Raw, len(cmd.Args), uint8(k.s.caller.DB), k.s.caller.Proto)
	}
	f.row = row
	if row == nil || row.Op != command.OpExec || !q.Writes() || !slices.Equal(sortedOnce(k.seen), k.slots) {
		return f, nil, false
	}
	return f, q.Request(), true
}

// Complete implements request.Taker.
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

// sendFirst sends the first member alone, because none has run. It is held only if it has to wait, or is late: what is held may be withdrawn from a client that sends no more.
func (v *convoy) sendFirst() {
	l, r := v.s.l, &v.first
	r.Args, _ = l.req.Parse(r.Raw)
	if v.s.hangup.late() || l.router.Dispatch(r) != request.Finished {
		l.router.Hold(r, l.view.HoldFor(l.ev.Mono(), 0))
		l.req.Wake = true
	}
}

// split returns the replies of the members that have had their turn. An error is that of each member: nobody knows which of them have run.
func (v *convoy) split(reply []byte) (replies [][]byte) {
	if n, rest, ok := resp.ParseArray(reply); ok && n <= 1+len(v.others) {
		for range n {
			size, _, _ := resp.ReplyLen(rest) // whoever has brought it has found it whole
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

// errorOf is what a member is told of the error of its convoy.
func errorOf(transaction bool, reply []byte) []byte {
	if bytes.HasPrefix(reply, []byte("-"+request.ErrLostReply)) { // the reply would have said which members have run
		return []byte("-" + request.ErrLostWrite + "\r\n")
	}
	if transaction && bytes.HasPrefix(reply, []byte("-BUSY ")) {
		return append([]byte("-"+command.ExecAborted), reply[1:]...)
	}
	return reply
}

// passOver takes a follower out of the reader, and appends all its replies but the last.
func (s *Session) passOver(f *follower, out []byte) []byte {
	for range f.calls {
		_, _, _ = s.rd.Next() // they were looked at. After an error the session ends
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

// Gone implements request.Taker.
func (v *convoy) Gone() bool { return v.s.closed }

// By implements request.Taker.
func (v *convoy) By(tag uint32) request.ID { return request.ID{To: v.s, Tag: tag} }
