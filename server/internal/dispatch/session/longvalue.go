package session

import (
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// Large values from clients.
//
// A value of up to 512 MB bypasses the reader's buffer, which is copied whenever it grows. The reader sees an empty
// argument instead. For a local key, the bytes stream directly into the keyspace and on to the replicas. For a remote
// key, the link sends them from the memory that they were received into.

// longValue receives a large value incrementally. It is an *executor.PreSend, a *forwardedValue or skimmedKeys.
type longValue interface {
	// Add consumes the bytes of p that belong to the value, and returns the rest.
	Add(p []byte) (rest []byte)
	Received() int
	// Assemble returns the encoded request including the value. No other call may follow.
	Assemble(args [][]byte) (raw []byte)
	Discard()
}

// longInput diverts a long value from the session's reader while it arrives, and then runs its command.
type longInput struct {
	s     *Session
	value longValue // the large value being received, or nil

	staged    int  // size of the value whose write is unanswered; it stays charged, as a parked command does
	assembled bool // the running command has a buffer of its own, which nobody need copy
}

// receive diverts a large value from the reader, if one has begun to arrive.
func (in *longInput) receive() {
	s := in.s
	if in.value != nil || len(s.rd.Begun()) == 0 {
		return
	}
	runsOnArrival := s.authed && !s.txn.inMulti() && !s.blocked()
	if !runsOnArrival || s.isRenamed(s.rd.Begun()) || in.skim() {
		return
	}
	row, slot := s.mgr.longWrite(&s.rd)
	switch {
	case s.queued: // the ledger is asked only when the session resumes
	case row == nil, !s.permits(row, append(slices.Clip(s.rd.Begun()), nil)): // never stage a forbidden value
	case s.mgr.view.RemotePrimary(slot) >= 0:
		in.value = &forwardedValue{longcopy.NewChunkBuffer(s.rd.Coming()), len(s.rd.Begun())}
		in.value.Add(s.rd.Divert())
	default:
		if b := s.mgr.receiveInPlace(&s.rd, row, slot); b != nil {
			in.value = b
		}
	}
}

// longWrite returns the row and slot of the write in rd if much of a large value is still to come, or else a nil row.
func (mgr *Manager) longWrite(rd *resp.Reader) (row *command.Row, slot uint16) {
	args := rd.Begun()
	if rd.Coming() < replicator.ZeroCopyMin || rd.Lacks() < replicator.ZeroCopyMin/2 || len(args) == 0 {
		return nil, 0
	}
	row = mgr.req.Lookup(args)
	if row == nil || row.ValueAt != len(args) || !mgr.exec.MayPreSend(row, rd.Coming()) {
		return nil, 0
	}
	return row, ring.SlotOf(args[row.FirstKey])
}

// receiveInPlace diverts the value in rd into the keyspace, or returns nil if this node does not serve the slot.
// The ledger must have admitted the value. The write may still have to wait, which it then does in place.
func (mgr *Manager) receiveInPlace(rd *resp.Reader, row *command.Row, slot uint16) *executor.PreSend {
	if !mgr.view.Local(slot) {
		return nil
	}
	mgr.router.WaitsToStore(row, rd.Coming(), slot) // starts to evict keys for it
	b := mgr.exec.Receive(row, slot, rd.Coming())
	if b != nil {
		b.Add(rd.Divert())
	}
	return b
}

// execLong runs the command of a completely received value. If it must wait, it takes the ordinary, copying path.
func (in *longInput) execLong(args [][]byte, raw []byte) {
	s := in.s
	long := in.value
	in.value = nil
	if _, ok := long.(skimmedKeys); ok {
		in.execSkimmed(args, raw)
		return
	}
	row, mode, size := s.mgr.req.Lookup(args), s.replyMode, long.Received()
	if row.ArityOK(len(args)) && !s.admit(row, args) {
		long.Discard()
		s.afterCommand(mode)
		return
	}
	if !in.mayStart(row, args) || !in.start(long, row, args, raw) {
		raw = long.Assemble(args)
		if args, ok := s.mgr.req.Parse(raw); ok {
			in.assembled = true
			s.exec(s.mgr.shared.Table.Lookup(args), args, raw)
			in.assembled = false
		}
		return
	}
	if s.row = row; s.mgr.monitored() {
		s.monitor.showLong(row, args, size)
	}
	s.mgr.counters.Count[stats.Writes]++
	s.noteWrite(ring.SlotOf(args[row.FirstKey]))
	s.Serialize()
	s.afterCommand(mode)
}

// mayStart reports whether an admitted write can bypass Session.try, which would neither reject nor park it.
func (in *longInput) mayStart(row *command.Row, args [][]byte) bool {
	s := in.s
	switch {
	case !s.mayShortcut(longValueModes), !row.ArityOK(len(args)):
		return false
	case s.out.mustWait(s.mgr.kindOf(row, args), ring.SlotOf(args[row.FirstKey])):
		return false
	case s.subs.fence != 0 && s.subs.fenced(row):
		return false
	}
	return !s.mgr.tooNew(row, args)
}

// start hands the write to the executor or to a link, and reports whether that was possible now.
func (in *longInput) start(long longValue, row *command.Row, args [][]byte, raw []byte) bool {
	s := in.s
	r := request.Request{Row: row, Raw: raw, Caller: s.caller, Sink: s}
	switch long := long.(type) {
	case *executor.PreSend:
		r.Tag, in.staged = s.ReserveReply(), long.Received()
		long.Run(&r)
	case *forwardedValue:
		slot := ring.SlotOf(args[row.FirstKey])
		k, _ := s.mgr.router.LinkTo(slot)
		mustWait := k == nil || s.mgr.router.HeldBefore(slot, 0) || k.Full(long.Received())
		if mustWait || !s.mgr.exec.MayPreSend(row, long.Received()) {
			return false
		}
		r.Tag = s.ReserveReply()
		s.out.writes(r.Tag, slot)
		k.SendLong(&r, slot, long.Borrow(long.frame(args)))
	}
	return true
}

// inputBytes returns the size of the input that was received but has not run.
func (s *Session) inputBytes() int {
	n := s.rd.Buffered()
	if s.long.value != nil {
		n += s.long.value.Received()
	}
	return n
}

// releaseInput drops the input that has not run.
func (s *Session) releaseInput() {
	s.rd.Release()
	if s.long.value != nil {
		s.long.value.Discard()
		s.long.value = nil
	}
}

// forwardedValue is a large value for a key on another node.
type forwardedValue struct {
	*longcopy.ChunkBuffer
	at int // index of the value in the arguments
}

// Assemble moves the value, because the ledger has granted no memory for a copy.
func (v *forwardedValue) Assemble(args [][]byte) []byte {
	before, behind := v.frame(args)
	raw := longcopy.Alloc(len(before) + v.Received() + len(behind))
	return append(v.MoveTo(append(raw, before...)), behind...)
}

// frame returns the encoded request before and behind the value.
func (v *forwardedValue) frame(args [][]byte) (before, behind []byte) {
	head, tail := resp.Writer{}, resp.Writer{B: []byte("\r\n")}
	head.Array(len(args))
	for _, arg := range args[:v.at] {
		head.Bulk(arg)
	}
	head.BulkHead(v.Received())
	for _, arg := range args[v.at+1:] {
		tail.Bulk(arg)
	}
	return head.B, tail.B
}

// CompleteZeroCopy implements request.ZeroCopySink. It places the bytes, and then completes an empty reply.
func (s *Session) CompleteZeroCopy(pos uint32, reply *longcopy.Borrowed) {
	size, own := reply.Len(), reply.OwnLen()
	switch {
	case s.closed || s.out.at(pos).mute:
		reply.Release()
		size = 0
	case pos == s.out.head:
		s.c.WriteZeroCopy(reply)
	default:
		s.out.at(pos).zeroCopy = reply
		s.out.bytes += size
		s.out.shared += size - own
	}
	s.mgr.counters.Count[stats.BytesOut] += int64(size)
	s.Complete(pos, nil)
	s.out.adjustWindow(size, s.flow.unreadBudget()/2, false)
	s.out.noteReply(own)
	s.checkMemory()
}
