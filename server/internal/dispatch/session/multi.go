package session

import (
	"errors"
	"log/slog"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/resp"
)

// After MULTI, the session only validates and queues commands. EXEC encodes the keyed ones as a single request, which
// is routed like any other. For commands without keys, see mixed.go.

// multiState implements MULTI, EXEC, DISCARD and WATCH for a session.
type multiState struct {
	s     *Session
	multi *multi // nil unless MULTI or WATCH was called
}

// multi is a transaction that has not been sent yet.
type multi struct {
	begun      bool    // MULTI was called
	aborted    bool    // a command was rejected, so EXEC fails with EXECABORT
	mayWrite   bool    // a command other than a script may write
	pauses     bool    // CLIENT PAUSE is queued
	subscribes bool    // SUBSCRIBE or PSUBSCRIBE is queued
	shown      bool    // monitors have seen its commands
	exec       [4]byte // EXEC as the client spelled it, for monitors
	db, proto  uint8
	admitted   *acl.User // the rights that all queued commands have passed; nil makes EXEC check them again
	queue      command.Queue
	local      []localCommand // commands that this node runs itself, such as PING, in queue order
	localBytes int            // approximate size of local
	actions    []*action      // operator actions in queue, such as FLUSHALL
	watched    []watchedKey
	names      map[string]struct{} // the watched keys, by watchedName
	pending    map[string]struct{} // the keys of unanswered calls of WATCH, by watchedName
	nameBytes  int
	loaded     map[string][]byte // sources of scripts loaded but not yet called, by SHA1 digest
}

const maxSpareMulti = 64

func (tx *multiState) inMulti() bool { return tx.multi != nil && tx.multi.begun }

// begin opens the empty queue.
func (m *multi) begin(caller command.Caller) {
	m.begun, m.db, m.proto, m.admitted = true, uint8(caller.DB), caller.Proto, caller.User
	for i := range m.watched {
		m.queue.Watch(m.watched[i].key, m.watched[i].mark, m.watched[i].db)
	}
}

// hasWork reports whether EXEC would do anything.
func (m *multi) hasWork() bool { return !m.aborted && (!m.queue.Empty() || len(m.local) > 0) }

// transaction returns the session's transaction, and creates it if necessary.
func (tx *multiState) transaction() *multi {
	if tx.multi == nil {
		tx.multi = tx.s.mgr.newMulti()
	}
	return tx.multi
}

// newMulti returns an empty transaction from the pool. Return it with recycle.
func (mgr *Manager) newMulti() (m *multi) {
	n := len(mgr.spareMulti)
	if n == 0 {
		return new(multi)
	}
	m, mgr.spareMulti = mgr.spareMulti[n-1], mgr.spareMulti[:n-1]
	return m
}

// endMulti discards the transaction and its watched keys, without telling their primaries.
func (tx *multiState) endMulti() {
	if tx.multi != nil {
		tx.s.mgr.recycle(tx.multi)
		tx.multi, tx.s.mem.input = nil, 0
	}
}

// discard ends a transaction that will not run, and tells the primaries of its watched keys.
func (tx *multiState) discard() {
	tx.unwatch()
	tx.endMulti()
}

func (mgr *Manager) recycle(m *multi) {
	m.queue.Reset()
	*m = multi{queue: m.queue}
	if len(mgr.spareMulti) < maxSpareMulti {
		mgr.spareMulti = append(mgr.spareMulti, m)
	}
}

// bytes returns the approximate memory of m, which may be nil.
func (m *multi) bytes() int {
	if m == nil {
		return 0
	}
	return m.queue.Bytes() + m.localBytes + 2*m.nameBytes + len(m.watched)*watchedBytes
}

// Errors for commands that cannot be queued.
const (
	errNotInMulti   = "ERR Command not allowed inside a transaction"
	errMultiTooLong = "ERR the transaction has too many arguments"
)

// enqueue queues a command for EXEC, or rejects it.
func (tx *multiState) enqueue(row *command.Row, args [][]byte, raw []byte) {
	s := tx.s
	m := tx.multi
	m.mayWrite = m.mayWrite || row.MayWrite() && !row.RunsScript()
	switch kind, ends := row.Subscription(); {
	case row.Has(command.NoMulti):
		s.reject(row, errNotInMulti)
		return
	case row.Has(command.DenyOOM) && s.mgr.view.Settings.MaxMemory > 0 && tx.lacksMemory(row, args):
		s.reject(row, resp.ErrOOM)
		return
	case m.aborted: // EXEC will fail, so the command need not be stored
	case m.queue.Args()+len(args) > resp.DefaultLimits.Args:
		s.reject(row, errMultiTooLong)
		return
	case kind == broker.Shard && !ends:
		m.queueReply([]byte(errShardInMulti))
	default:
		tx.add(row, args, raw)
	}
	tx.replyQueued()
}

// add stores a command as a keyed or a local one.
func (tx *multiState) add(row *command.Row, args [][]byte, raw []byte) {
	s, m := tx.s, tx.multi
	switch {
	case row.Route == command.AllPrimaries:
		tx.queueAction(row, args)
		fallthrough
	case row.Queueable():
		row, raw = m.withSource(s.mgr.shared.Table, row, args, raw)
		m.queue.Add(row, raw, len(args), m.db, m.proto)
	default:
		m.noteLoad(row, args)
		m.queueLocal(row, args, raw)
	}
}

// replyQueued replies QUEUED, or closes the connection if the transaction has grown too large.
func (tx *multiState) replyQueued() {
	if tx.multi.bytes()+tx.s.rd.Buffered() > min(tx.s.mgr.view.Settings.QueryBuffer, request.BusLimits.Buffer) {
		tx.closeOverLimit()
		return
	}
	tx.s.out.reply(queuedReply)
}

// closeOverLimit disconnects a client whose transaction exceeds client-query-buffer-limit, as Redis does.
func (tx *multiState) closeOverLimit() {
	tx.s.logLimited(&tx.s.mgr.shared.logProtocol, slog.LevelWarn, "closing a client: its transaction is longer than client-query-buffer-limit", slog.Int("bytes", tx.multi.bytes()))
	tx.s.c.Close(errLongMulti)
}

// lacksMemory reports whether the command's first key is local and this node is out of memory.
func (tx *multiState) lacksMemory(row *command.Row, args [][]byte) bool {
	pos, err := row.KeyPositions(args, tx.s.mgr.pos[:0])
	local := err == nil && len(pos) > 0 && tx.s.mgr.view.Local(ring.SlotOf(args[pos[0]]))
	return local && tx.s.mgr.exec.Ctx.OutOfMemory()
}

var errLongMulti = errors.New("the client's transaction is too long")

var unwatchCall = []byte("*1\r\n$7\r\nunwatch\r\n")

var queuedReply, okReply, emptyReply = []byte("+QUEUED\r\n"), []byte("+OK\r\n"), []byte("*0\r\n")

// transact handles the commands that MULTI does not queue. If done is false, the caller must still run the command.
func (tx *multiState) transact(row *command.Row, args [][]byte) (d delay, done bool) {
	s := tx.s
	switch op, open := row.Op, tx.inMulti(); {
	case op == command.OpQuit:
		return delay{}, false
	case op == command.OpReset: // done here because unwatch dispatches commands, which cannot nest inside RESET
		tx.discard()
		return delay{}, false
	case op == command.OpMonitor:
		return s.monitor.start(row), true
	case op == command.OpMulti && open:
		s.fail(row, resp.ErrNestedMulti)
	case op == command.OpMulti:
		tx.transaction().begin(s.caller)
		s.replyCounted(row, okReply)
	case op == command.OpDiscard && !open:
		s.fail(row, resp.ErrDiscardMulti)
	case op == command.OpUnwatch && open: // a no-op, since EXEC unwatches all keys first
		tx.multi.queueReply(okReply).raw = unwatchCall
		tx.replyQueued()
	case op == command.OpDiscard, op == command.OpUnwatch:
		tx.discard()
		s.replyCounted(row, okReply)
	case op == command.OpWatch && open:
		s.fail(row, resp.ErrWatchInMulti)
	case op == command.OpWatch:
		return tx.watch(args), true
	case op == command.OpExec && !open:
		s.fail(row, resp.ErrExecNoMulti)
	case op == command.OpExec:
		copy(tx.multi.exec[:], args[0])
		return tx.execute(row), true
	}
	return delay{}, true
}

// replyCounted counts and answers a command that the session handles itself.
func (s *Session) replyCounted(row *command.Row, reply []byte) {
	s.countCall(row)
	s.out.reply(reply)
}

// countCall counts a command that is too cheap to be worth timing.
func (s *Session) countCall(row *command.Row) {
	s.mgr.counters.Commands.Begin(row)
	if s.mgr.counters.Commands.AddLatency(row, 0); s.mgr.shared.SlowLog.ReachesThreshold(0) {
		s.mgr.exec.LogSlow(row, [][]byte{[]byte(row.Name)}, 0, s.Current())
	}
}

// fail is replyCounted for an error reply.
func (s *Session) fail(row *command.Row, text string) {
	s.countCall(row)
	reply := request.ErrorReply(text)
	s.mgr.counters.Commands.End(row, reply)
	s.out.reply(reply)
}

// execute implements EXEC after MULTI.
func (tx *multiState) execute(row *command.Row) delay {
	s := tx.s
	m := tx.multi
	if !s.unrestricted && m.hasWork() && m.admitted != s.caller.User {
		tx.readmit()
	}
	mixed := len(m.local) > 0 || m.queue.KeyspaceWide() || s.mgr.monitored()
	switch {
	case m.aborted:
		tx.discard()
		s.fail(row, resp.ErrExecAbort)
		return delay{}
	case !m.hasWork():
		tx.endMulti()
		s.replyCounted(row, emptyReply)
		return delay{}
	case (mixed || m.queue.Publishes()) && s.out.mustWait(order.Alone):
		return delay{why: wait.Order}
	case len(m.local) > 0 && s.mgr.router.AwaitsUsers(): // once begun, they would outlive a revoked login
		return s.mgr.untilLeased()
	case mixed:
		return tx.executeMixed()
	}
	r := tx.transactionRequest(m)
	kind := s.mgr.kindOf(r.Row, r.Args)
	if kind == order.Write && m.queue.Pushes() {
		kind = order.Push
	}
	var d delay
	if s.keyedMustWait(r.Row, r.Args, kind) {
		d = s.postpone(r.Row, r.Args, r.Raw, kind)
	} else {
		d = s.dispatch(&r, kind)
	}
	if d.why == wait.None {
		tx.endMulti()
	}
	return d
}

// transactionRequest returns the keyed commands of m as one request.
func (tx *multiState) transactionRequest(m *multi) request.Request {
	raw := m.queue.Request()
	args, _ := tx.s.mgr.req.Parse(raw)
	return request.Request{Row: tx.s.mgr.req.Lookup(args), Args: args, Raw: raw, Caller: tx.s.caller, HeldAt: tx.s.parked.heldSince()}
}

// effectiveRequest returns the request that raw is routed as: for EXEC, the whole transaction.
func (tx *multiState) effectiveRequest(raw []byte) []byte {
	if tx.inMulti() && !tx.multi.queue.Empty() {
		return tx.multi.queue.Request()
	}
	return raw
}
