package session

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// Long values of clients.
//
// A value of 512 MB is not gathered as other requests are, in a buffer that is copied whenever it grows. The reader sees a request with an empty argument instead. When
// that request is whole, the value is, too.
//
// If this node has the key, the bytes go straight to their place in the keyspace, and from there to the replicas, while the rest is still on its way. If another node
// has it, they stay where they are put as they arrive, and the link sends them from there.

// longValue takes a value while it arrives. It is an *owner.Bringing or a *passing.
type longValue interface {
	// Add takes bytes of the value, and returns what follows them.
	Add(p []byte) (rest []byte)
	// Came is how many bytes have come.
	Came() int
	// Whole returns the request with the value in its place. Nothing else is called after that.
	Whole(args [][]byte) (raw []byte)
	// Discard gives up what has come.
	Discard()
}

// longInput diverts a long value from the session's reader while it arrives, and then runs its command.
type longInput struct {
	s     *Session
	value longValue // nil if none is arriving
}

// receive looks whether a client has begun to send a long value, and takes that from the reader.
func (in *longInput) receive() {
	s := in.s
	if s.rd.Lacks() == 0 || in.value != nil || !s.authed || s.txn.inMulti() || s.blocked() {
		return
	}
	row, slot := s.l.longWrite(&s.rd)
	switch {
	case row == nil:
	case s.l.view.Elsewhere(slot) >= 0:
		in.value = &passing{longcopy.NewHeap(s.rd.Coming()), len(s.rd.Begun())}
		in.value.Add(s.rd.Divert())
	default:
		if b := s.l.place(&s.rd, row, slot, 0); b != nil {
			in.value = b
		}
	}
}

// longWrite returns the row and the slot of a write of which a long value has begun in the reader, and is far from whole. Otherwise the row is nil.
func (l *Manager) longWrite(rd *resp.Reader) (row *command.Row, slot uint16) {
	args := rd.Begun()
	if rd.Coming() < replicator.LendFrom || rd.Lacks() < replicator.LendFrom/2 || len(args) == 0 {
		return nil, 0
	}
	row = l.req.Lookup(args)
	if row == nil || row.ValueAt() != len(args) || !l.own.Brings(row, rd.Coming()) {
		return nil, 0
	}
	return row, ring.SlotOf(args[row.FirstKey])
}

// place makes a place in the keyspace for the value that has begun in the reader, or returns nil if this node can't run the write now.
func (l *Manager) place(rd *resp.Reader, row *command.Row, slot uint16, hops uint8) *executor.Bringing {
	if !l.view.Local(slot) || l.router.HoldsUp(row, slot, hops, rd.Coming()) {
		return nil
	}
	b := l.own.Receive(row, slot, rd.Coming())
	if b != nil {
		b.Add(rd.Divert())
	}
	return b
}

// execLong runs the command whose value has come, or has it run as any other.
func (in *longInput) execLong(args [][]byte, raw []byte) {
	s := in.s
	long := in.value
	in.value = nil
	row, mode, size := s.l.req.Lookup(args), s.mode, long.Came()
	mustWait := !s.out.empty() && s.out.routed != s.l.view.Map.Epoch || len(s.out.apart) > 0 && s.out.overtakes(row, args)
	if !row.ArityOK(len(args)) || mustWait || s.subs.forbidden(row) != "" || s.l.pause != command.NoPause || !in.begins(long, row, args, raw) {
		raw = long.Whole(args)
		if args, ok := s.l.req.Parse(raw); ok {
			s.exec(args, raw)
		}
		return
	}
	if s.row = row; s.l.monitored() {
		s.monitor.showLong(row, args, size)
	}
	s.l.usage.Count[stats.Writes]++
	s.wrote.add(ring.SlotOf(args[row.FirstKey]))
	s.barrier = !s.out.empty()
	s.ran(mode)
}

// begins gives a write with a long value to whoever runs it, and reports whether that was possible now.
func (in *longInput) begins(long longValue, row *command.Row, args [][]byte, raw []byte) bool {
	s := in.s
	r := request.Request{Row: row, Raw: raw, Caller: s.caller, To: s}
	switch long := long.(type) {
	case *executor.Bringing:
		r.Tag = s.Owe()
		long.Run(&r)
	case *passing:
		slot := ring.SlotOf(args[row.FirstKey])
		k := s.l.router.LinkTo(slot)
		if k == nil || s.l.router.HeldBefore(slot, 0) || k.Full(long.Came()) || !s.l.own.Brings(row, long.Came()) {
			return false
		}
		r.Tag = s.Owe()
		s.out.writes(r.Tag, slot)
		k.SendLong(&r, slot, long.request(args))
	}
	return true
}

// held is how many bytes of requests the session has that have not run.
func (s *Session) held() int {
	n := s.rd.Buffered()
	if s.long.value != nil {
		n += s.long.value.Came()
	}
	return n
}

// passing is a long value for a key of another node.
type passing struct {
	*longcopy.Heap
	at int // its position among the arguments
}

// Whole implements longValue.
func (v *passing) Whole(args [][]byte) []byte { return v.request(args).AppendTo(nil) }

// request returns the request with the value in its place.
func (v *passing) request(args [][]byte) *longcopy.Loan {
	before, behind := resp.Writer{}, resp.Writer{B: []byte("\r\n")}
	before.Array(len(args))
	for _, arg := range args[:v.at] {
		before.Bulk(arg)
	}
	before.BulkHead(v.Came())
	for _, arg := range args[v.at+1:] {
		behind.Bulk(arg)
	}
	return v.Lend(before.B, behind.B)
}

// Borrow implements request.Borrower: a long reply leaves from where it lies.
func (s *Session) Borrow(pos uint32, reply *longcopy.Loan) {
	if s.closed || s.out.at(pos).mute {
		reply.End()
		s.Complete(pos, nil)
		return
	}
	p, size, before := s.out.at(pos), reply.Len(), s.out.halfFull()
	if p.apart {
		s.out.apartEnded(pos)
	}
	s.l.usage.Count[stats.BytesOut] += int64(size)
	s.out.learn(size, s.flow.mayLead()/2, before && pos == s.out.head)
	p.lent, p.done = reply, true
	s.out.bytes += size
	if pos == s.out.head {
		s.out.advance(before)
	}
}
