package session

import (
	"errors"
	"log/slog"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// A session and the node's memory ledger.
//
// The session reports its buffers (charge.go), and asks the ledger in three places before they grow: for a large
// request before it reads on (admitInput), for a command whose reply is probably large (awaitTurn), and for more unread
// replies to a client that is stuck sending (flowControl.raise). The ledger may also tell it to disconnect.

const errNoMemoryReply = "ERR the request does not fit into the free memory of this node, closing the connection"

var errNoMemory = errors.New("the client's buffers do not fit into the free memory")

// clientMemory is a session's state in the ledger.
type clientMemory struct {
	holder *ledger.Holder // nil until the session has been charged
	steps  int32          // its size at the last charge, in chargeSteps

	awaitsInput bool // reading has stopped until the ledger admits the request
	listsKeys   bool // the last command is one like KEYS, which all primaries answer at once and at length
	isValue     bool // the large argument that is arriving needs no copy
	unsettled   bool // in Manager.unsettled
	input       int  // bytes granted for the request or transaction that is arriving
	copies      int  // the part of a large grant that is for running the request; it lasts until the reply

	slowSince  time.Duration // see ledger.Usage
	slowUntil  int64         // the output offset that ends slowSince
	progress   int64         // the output offset that the client had acknowledged at progressAt
	progressAt time.Duration
}

func (s *Session) holder() *ledger.Holder {
	if s.mem.holder == nil {
		// If the loop's queue is full, CheckSessions makes up for it.
		s.mem.holder = s.mgr.req.Memory.NewHolder(func() { s.mgr.loop.Post(s.pollMemory) })
	}
	return s.mem.holder
}

// acquire is ledger.Holder.Acquire.
func (s *Session) acquire(n int, need ledger.Need) bool {
	s.charge()
	s.mem.steps = -1 // so that the next check replaces the promise
	return s.holder().Acquire(n, need)
}

// checkMemory must follow a change of the session's buffers. It returns false if it has disconnected the client.
func (s *Session) checkMemory() bool {
	if s.chargeSteps() == s.mem.steps {
		return true
	}
	s.charge()
	return !s.leaveIfEvicted()
}

// pollMemory acts on what the ledger has decided: it disconnects the client, or retries what has waited.
func (s *Session) pollMemory() {
	if s.c.Closed() || s.leaveIfEvicted() {
		return
	}
	switch {
	case s.mem.awaitsInput:
		if s.admitInput(); !s.mem.awaitsInput {
			s.mgr.enqueue(s)
		}
	case s.parked.Why == wait.Memory:
		s.parked.retry()
	case s.flow.awaitsRaise:
		s.flow.check()
	}
	if !s.requestAwaitsMemory() && !s.flow.awaitsRaise {
		s.holder().Cancel()
	}
}

// requestAwaitsMemory reports whether the session's place in the ledger's queue belongs to a request. It has only one.
func (s *Session) requestAwaitsMemory() bool { return s.mem.awaitsInput || s.parked.Why == wait.Memory }

// presumedElement is the reply size in bytes presumed for each argument of a read, so that a long MGET is never small.
const presumedElement = 2 << 10

// unprovenReply is the replySize, in bytes, below which a client has shown that its replies are small.
const unprovenReply = presumedReply / 4

// hadLargeReply reports whether a command has had a large reply on this loop within the last second.
func (mgr *Manager) hadLargeReply(row *command.Row) bool {
	at, ok := mgr.largeReplyAt[row]
	return ok && mgr.loop.Mono()-at < time.Second
}

// awaitTurn returns why a command must wait for memory, or wait.None. Unless the ledger is tight, only a list of all
// keys needs the call: one fills the ledger, and all event loops may find it free at the same moment.
func (s *Session) awaitTurn(row *command.Row, args int, raw []byte) wait.Reason {
	if !s.takesMemory(row) || s.hasMemory(raw) {
		return wait.None
	}
	if s.mgr.req.Memory.Paused() {
		return wait.Paced
	}
	reply := s.expectedReply()
	if s.awaitsList() && s.mgr.req.Memory.Ledger().Short() { // an overfull node admits nothing beyond the soft mark
		reply -= reply / 4
	}
	if row.Has(command.ReadOnly) {
		reply = max(reply, args*presumedElement)
	}
	if reply >= unprovenReply && s.mgr.hadLargeReply(row) {
		reply = max(reply, ledger.Unit)
	}
	if small := reply < ledger.Unit && s.out.bytes+s.expectedBytes() < ledger.Unit; small || s.acquire(reply, 0) {
		return wait.None
	}
	return wait.Memory
}

// takesMemory reports whether a command can fill buffers. The others, such as PING, INFO and CLIENT KILL, never wait.
func (s *Session) takesMemory(row *command.Row) bool {
	if s.txn.inMulti() {
		return row.Op == command.OpExec
	}
	return request.SeesKeys(row) || row.Publishes()
}

// hasMemory reports whether the ledger has admitted the next command already, so that running it releases memory.
func (s *Session) hasMemory(raw []byte) bool {
	retried := s.parked.Why != wait.None && s.parked.Why != wait.Memory && s.parked.Why != wait.Paced
	return retried || s.flow.raisedLimit > 0 || len(raw)+s.txn.multi.bytes() >= ledger.Unit
}

// admitInput asks the ledger before the session reads more of a large request or transaction, and otherwise stops it.
func (s *Session) admitInput() {
	m := &s.mem
	if m.copies > 0 && m.input == 0 {
		s.keepCopiesUntilReply()
	}
	if m.input == 0 && s.rd.Buffered()+s.rd.Lacks()+s.txn.multi.bytes() < ledger.Unit && len(s.rd.Begun()) < ledger.Unit/argBytes {
		m.awaitsInput = false
		return
	}
	m.awaitsInput = false
	if streams := s.long.value != nil && s.long.value != (skimmedKeys{}); streams || s.blocked() || s.queued {
		return
	}
	if s.rd.Coming() > s.mgr.req.Memory.LargestValue() {
		s.closeForMemory()
		return
	}
	size, factor := s.inputNeeds()
	total := size * factor
	if total <= m.input {
		m.input = total
		return
	}
	var need ledger.Need
	if m.input > 0 || s.flow.raisedLimit > 0 {
		need = ledger.Growing
	}
	if s.acquire(max(1, total-max(m.input, s.requestBytes())), need) {
		if m.input = total; total > s.mgr.req.Memory.Soft() {
			m.copies = total - size
		}
		return
	}
	m.awaitsInput = true
	s.c.Pause()
}

// keepCopiesUntilReply follows the arrival of a large request. A transaction or a long command copies it only later, so
// the next request must not be granted that memory yet. A blocking command may wait for ever, and copies nothing more.
func (s *Session) keepCopiesUntilReply() {
	switch {
	case s.parked.Why != wait.None:
	case s.out.empty(), s.mayWaitForEver():
		s.mem.copies = 0
	default:
		s.Serialize()
	}
}

// ForwardedLarge ends the claim for copies, which the primary makes. Two nodes would otherwise wait for each other.
func (s *Session) ForwardedLarge() {
	if s.mem.copies > 0 && s.mem.input == 0 {
		s.mem.copies = 0
		s.charge()
	}
}

// inputNeeds returns the size that the input will have once its present argument is complete, or 0 if that is little,
// and how many times that it needs.
func (s *Session) inputNeeds() (size, factor int) {
	size = s.rd.Buffered() + s.rd.Lacks() + len(s.rd.Begun())*argBytes + s.txn.multi.bytes()
	if size < ledger.Unit {
		return 0, 1
	}
	row, slot := s.mgr.longWrite(&s.rd)
	switch view := s.mgr.view; {
	case s.isRenamed(s.rd.Begun()): // its value is not diverted, and resolve copies it
		return size, s.mgr.copies(s.arriving(), size) + 1
	case row == nil && s.mem.isValue: // little of it is missing
		return size, 1
	case row == nil || s.txn.inMulti():
	case view.Local(slot):
		s.mem.isValue = true
		return size, 1
	case view.Map.Slots[slot].ReplicaAt(view.Self) < 0: // otherwise it comes back
		return size, 1
	}
	return size, s.mgr.copies(s.arriving(), size)
}

// arriving returns the shape of the request or transaction that is arriving.
func (s *Session) arriving() shape {
	if s.txn.inMulti() {
		return transactional
	}
	args, count := s.rd.Begun(), len(s.rd.Begun())
	if s.isRenamed(args) {
		const nameAndKey = 3 // Resolve copies its arguments, and these decide the shape
		_, args = s.mgr.shared.Table.Resolve(args[:min(count, nameAndKey)])
	}
	sh := s.mgr.shapeOf(args, count)
	if sh == plain && s.mgr.comesBack(args) {
		return comesBack
	}
	return sh
}

// leaveIfEvicted disconnects the client if the ledger says so, and reports whether it does.
func (s *Session) leaveIfEvicted() bool {
	if s.mem.holder == nil || !s.mem.holder.Evicted() {
		return false
	}
	if !s.c.Closed() && (!s.closing || s.mem.holder.Large()) {
		s.closeForMemory()
	}
	return true
}

// closeForMemory disconnects the client. It gets an error only if that would be its next reply.
func (s *Session) closeForMemory() {
	s.mgr.counters.Count[stats.EvictedClients]++
	s.logLimited(&s.mgr.shared.logMemory, slog.LevelWarn, "closing a client: its buffers do not fit into the node's free memory",
		slog.Int("bytes", s.bufferedBytes()), slog.Int("unread_bytes", s.c.Backlog()), slog.Int("announced_bytes", s.rd.Coming()))
	s.mem.awaitsInput, s.mem.input, s.mem.copies = false, 0, 0
	if s.running || s.blocked() || !s.out.empty() || s.c.Backlog() > 0 || s.subs.subscribed() {
		s.closing = true
		s.c.Close(errNoMemory)
		return
	}
	s.releaseInput() // now, because the flush may take seconds
	s.txn.discard()
	s.holder().Release()
	s.out.reply(request.ErrorReply(errNoMemoryReply))
	s.finish()
}

// checkProgress tells the ledger for how long a client with large buffers has neither read nor sent.
func (s *Session) checkProgress(now time.Duration) {
	m := &s.mem
	if m.slowSince == 0 || !s.mgr.req.Memory.Tight() {
		m.progressAt = 0
		return
	}
	progress, ok := s.c.Acked() // the kernel takes more output only after megabytes have left
	if !ok {
		progress = s.c.Written()
	}
	if progress += int64(s.inputBytes() + s.txn.multi.bytes()); progress != m.progress || m.progressAt == 0 {
		m.progress, m.progressAt = progress, now
	}
	m.holder.Stalled(now - m.progressAt)
}
