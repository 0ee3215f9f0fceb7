package session

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/observe/audit"
	"github.com/ringcache/ringcache/server/resp"
)

// Transactions that mix keyed and local commands.
//
// Local commands such as PING, SELECT, CLIENT and CONFIG concern the session or its node. That node runs them after the
// primaries have run the keyed commands, and merges the replies in queue order. Each command's database and RESP
// version are derived at queue time from the preceding SELECT and HELLO.

// localCommand is a queued command that the client's node runs itself.
type localCommand struct {
	after int    // number of keyed commands queued before it
	raw   []byte // the command, or nil
	reply []byte // its reply, if that is known already

	db, proto                uint8 // the database and RESP version in effect when the command runs
	subscribes, unsubscribes bool
}

func (m *multi) queueLocal(row *command.Row, args [][]byte, raw []byte) {
	kind, ends := row.Subscription()
	subscribes, unsubscribes := kind != 0 && !ends, kind != 0 && ends
	m.subscribes = m.subscribes || subscribes
	m.local = append(m.local, localCommand{after: m.queue.Len(), raw: bytes.Clone(raw), db: m.db, proto: m.proto, subscribes: subscribes, unsubscribes: unsubscribes})
	m.localBytes += len(raw) + watchedBytes
	switch row.Op {
	case command.OpSelect:
		if db, ok := command.SelectedDB(args); ok {
			m.db = db
		}
	case command.OpClientPause:
		m.pauses = true
	case command.OpHello:
		if len(args) > 1 && (string(args[1]) == "2" || string(args[1]) == "3") {
			m.proto = args[1][0] - '0'
		}
	}
}

// queueReply queues a command whose reply is already known.
func (m *multi) queueReply(reply []byte) *localCommand {
	m.local = append(m.local, localCommand{after: m.queue.Len(), reply: reply, db: m.db})
	m.localBytes += len(reply) + watchedBytes
	return &m.local[len(m.local)-1]
}

// each visits the commands in queue order. local is nil for a keyed command. c.Row is nil if only a reply is stored.
func (m *multi) each(t *command.Table, visit func(c command.Planned, local *localCommand)) {
	var keyed []command.Planned
	if !m.queue.Empty() {
		keyed, _ = t.Plan(nil, request.Parse(m.queue.Request()))
		keyed = slices.DeleteFunc(keyed, func(p command.Planned) bool { return p.Row == nil })
	}
	for i, local := 0, m.local; i <= len(keyed); i++ {
		for ; len(local) > 0 && local[0].after == i; local = local[1:] {
			c := command.Planned{Args: request.Parse(local[0].raw), DB: local[0].db}
			if c.Args != nil {
				c.Row = t.Lookup(c.Args)
			}
			visit(c, &local[0])
		}
		if i < len(keyed) {
			visit(keyed[i], nil)
		}
	}
}

// mixedExec runs an EXEC with local commands, and is the reply sink of its requests.
type mixedExec struct {
	s     *Session
	tag   uint32
	local []localCommand
	early []earlySubscription

	count   int    // number of keyed commands
	keyed   []byte // replies of keyed commands that are not merged yet
	merged  int
	reply   []byte
	running bool // a call of next is on the stack; prevents reentry
	waiting bool // paused for a local command's reply, or to yield to other clients
	mute    bool // CLIENT REPLY currently suppresses replies
	async   bool // executeMixed has returned
}

// The tags of a mixedExec's requests.
const (
	tagKeyed = iota // all keyed commands
	tagLocal        // an asynchronous local command
)

// executeMixed runs an EXEC that has local or cluster-wide commands, or is monitored. The next command waits for it.
func (tx *multiState) executeMixed() delay {
	s := tx.s
	m := tx.multi
	x := &mixedExec{s: s, tag: s.ReserveReply(), local: m.local, count: m.queue.Len(), mute: s.replyMode != command.ReplyOn}
	s.out.at(x.tag).mute = false // CLIENT REPLY ON may be among the commands
	w := resp.Writer{}
	w.Array(x.count + len(x.local))
	x.add(w.B)
	if s.mgr.monitored() && len(m.watched) == 0 { // with WATCH, the commands may turn out not to run
		s.monitor.showQueued(m)
	}
	switch {
	case m.queue.Empty():
		s.countCall(s.row)
		x.next()
	case m.subscribes:
		x.subscribeFirst()
	default:
		r := x.request()
		if d := s.delayFor(s.mgr.router.Dispatch(&r)); d.why != wait.None {
			return d
		}
	}
	s.Serialize()
	x.async = true
	return delay{}
}

// request returns the request for the keyed commands.
func (x *mixedExec) request() request.Request {
	s := x.s
	r := s.txn.transactionRequest(s.txn.multi)
	r.Sink, r.Tag = x, tagKeyed
	if s.txn.multi.queue.Writes() && (r.Row.AllSlots() || s.mgr.kindOf(r.Row, r.Args) == order.Undeclared) {
		s.WroteAny()
	} else if r.Row.Has(command.Write) {
		for _, slot := range s.mgr.slotsOf(r.Row, r.Args) {
			s.noteWrite(slot)
		}
	}
	return r
}

// add appends a reply unless muted. As in Redis, CLIENT REPLY can leave the array shorter than its header says.
func (x *mixedExec) add(reply []byte) {
	if !x.mute {
		x.reply = append(x.reply, reply...)
	}
}

func (x *mixedExec) Complete(tag uint32, reply []byte) {
	if tag == tagLocal {
		x.s.endAction(reply)
		x.add(reply)
		x.waiting = false
		x.next()
		return
	}
	_, body, ok := resp.ParseArray(reply)
	noReplies := !ok || len(body) == 0 && x.count > 0
	// an error, or a watched key changed: nothing ran
	if noReplies || reply[0] == '_' || bytes.HasPrefix(reply, nullArray) {
		x.s.txn.endQueuedActions(audit.Failed, "EXEC failed, or a watched key changed")
		x.reply = x.reply[:0]
		x.add(reply)
		x.abort()
		return
	}
	if s := x.s; s.txn.multi != nil && s.mgr.monitored() {
		s.monitor.showQueued(s.txn.multi)
	}
	x.keyed = bytes.Clone(body)
	x.next()
}

func (x *mixedExec) end() {
	s := x.s
	if s.txn.multi != nil && s.mgr.monitored() {
		s.monitor.showCall(s.mgr.shared.Table.LookupName("exec"), [][]byte{s.txn.multi.exec[:]})
	}
	hasSubscribed := s.txn.multi != nil && s.txn.multi.subscribes
	// A RESP2 client that ends up unsubscribed would mistake a queued message for its next reply.
	if hasSubscribed && s.caller.Proto == 2 && !s.subs.subscribed() {
		s.pushes.dropPushes()
	}
	s.txn.endMulti()
	s.Complete(x.tag, x.reply)
}

var nullArray = []byte("*-1")

// A mixedExec yields to other clients after this many commands, or bytes of replies.
const (
	yieldCommands = 256
	yieldBytes    = 64 << 10
)

// next runs local commands and merges replies in queue order, until it must wait.
func (x *mixedExec) next() {
	if x.running {
		return // the outer call continues
	}
	x.running = true
	yieldAt := len(x.reply) + yieldBytes
	for n := 0; !x.waiting && !x.s.closed; n++ {
		if (n == yieldCommands || len(x.reply) > yieldAt) && x.s.mgr.loop.Post(func() { x.waiting = false; x.next() }) {
			x.waiting = true
			break
		}
		switch {
		case len(x.local) > 0 && x.local[0].after == x.merged:
			next := x.local[0]
			x.local = x.local[1:]
			if next.reply != nil {
				x.add(next.reply)
				continue
			}
			if x.s.mgr.shared.Table.IsLongReply(len(x.reply)) {
				x.add(request.ErrorReply(command.ErrLongTransaction))
				continue
			}
			if next.subscribes || next.unsubscribes {
				x.runChange(&next)
			} else {
				x.run(next.raw)
			}
		case x.merged < x.count:
			var reply []byte
			if reply, x.keyed = resp.CutReply(x.keyed); reply == nil {
				x.reply = x.reply[:0]
				x.add(request.ErrorReply(resp.ErrInternal))
				x.end()
				return
			}
			x.s.txn.logQueuedAction(x.merged, reply)
			x.add(reply)
			x.merged++
		default:
			x.end()
			return
		}
	}
	x.running = false
}

// run runs one local command.
func (x *mixedExec) run(raw []byte) {
	s, mgr := x.s, x.s.mgr
	args, _ := mgr.req.Parse(raw)
	row := mgr.req.Lookup(args)
	if text := s.txn.refusal(row, args); text != "" { // the rights may have changed since EXEC began
		x.add(request.ErrorReply(text))
		return
	}
	if request.SeesKeys(row) || row.IsSlow(args) {
		x.waiting = true
		s.beginAction(row, args)
		mgr.router.DispatchOrHold(request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, Sink: x, Tag: tagLocal})
		return
	}
	c := &mgr.exec.Ctx
	c.Load(s.caller, s, args, 0, x.reply)
	start, before := len(x.reply), s.replyModeSet
	s.replyModeSet = false
	mgr.exec.Execute(row, 0)
	if a := c.TakeReplicaWait(); a != nil {
		c.Out.B = a.AppendReply(c.Out.B, int(s.caller.Proto), false, s.knownAcked(a))
	}
	if s.replyModeSet && s.replyMode != command.ReplySkip { // SKIP applies to the command after EXEC
		x.mute = s.replyMode == command.ReplyOff
	}
	s.replyModeSet = !x.async && (s.replyModeSet || before) // if async, afterCommand has already run for EXEC
	if x.reply = c.Out.B; x.mute {
		x.reply = x.reply[:start]
	}
}

func (x *mixedExec) Gone() bool { return x.s.closed }

func (x *mixedExec) Requester(uint32) request.ID { return request.ID{Sink: x.s, Tag: x.tag} }

// WorkerConn and the next methods let a mixedExec stand in for its session.
func (x *mixedExec) WorkerConn() command.Conn { return x.s.WorkerConn() }

func (x *mixedExec) Recheck(caller command.Caller, raw []byte) string {
	return x.s.Recheck(caller, raw)
}

// Serialize does nothing, because the session already waits for EXEC.
func (x *mixedExec) Serialize() {}

func (x *mixedExec) IsLast(uint32) bool { return x.s.IsLast(x.tag) }
