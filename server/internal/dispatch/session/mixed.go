package session

import (
	"bytes"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/resp"
)

// Transactions that mix keyed and local commands.
//
// Local commands such as PING, SELECT, CLIENT and CONFIG concern the session or its node. That node runs them after the
// primaries have run the keyed commands, and merges the replies in queue order. Each command's database and RESP
// version are derived at queue time from the preceding SELECT and HELLO.

// localCommand is a queued command that the client's node runs itself.
type apartCommand struct {
	after int    // number of keyed commands queued before it
	raw   []byte // the command, or nil
	reply []byte // its reply, if that is known already

	db, proto                uint8 // in effect when it runs
	subscribes, unsubscribes bool
}

func (m *multi) setApart(row *command.Row, args [][]byte, raw []byte) {
	kind, ends := row.Subscription()
	subscribes, unsubscribes := kind != 0 && !ends, kind != 0 && ends
	m.subscribes = m.subscribes || subscribes
	m.apart = append(m.apart, apartCommand{after: m.queue.Len(), raw: bytes.Clone(raw), db: m.db, proto: m.proto, subscribes: subscribes, unsubscribes: unsubscribes})
	m.apartSize += len(raw) + watchedBytes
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
func (m *multi) setAnswered(reply []byte) *apartCommand {
	m.apart = append(m.apart, apartCommand{after: m.queue.Len(), reply: reply, db: m.db})
	m.apartSize += len(reply) + watchedBytes
	return &m.apart[len(m.apart)-1]
}

// mixedExec runs an EXEC with local commands, and is the reply sink of its requests.
type mixed struct {
	s     *Session
	tag   uint32
	apart []apartCommand
	early []earlyName

	count   int    // number of keyed commands
	theirs  []byte // their replies that are not merged yet
	taken   int
	reply   []byte
	running bool // next is running
	waits   bool // for a local command's reply, or after yielding
	mute    bool // CLIENT REPLY currently suppresses replies
	late    bool // executeMixed has returned
}

// The tags of a mixedExec's requests.
const (
	mixedTheirs = iota // all keyed commands
	mixedOwn           // an asynchronous local command
)

// executeMixed runs an EXEC that has local or cluster-wide commands, or is monitored. The next command waits for it.
func (tx *multiState) executeMixed() parkReason {
	s := tx.s
	m := tx.multi
	x := &mixed{s: s, tag: s.Owe(), apart: m.apart, count: m.queue.Len(), mute: s.mode != command.ReplyOn}
	s.out.at(x.tag).mute = false // CLIENT REPLY ON may be among the commands
	w := resp.Writer{}
	w.Array(x.count + len(x.apart))
	x.add(w.B)
	if s.l.monitored() && len(m.watched) == 0 { // otherwise it is not known yet whether the commands run
		s.monitor.showQueued(m)
	}
	switch {
	case m.queue.Empty():
		s.counted(s.row)
		x.next()
	case m.subscribes:
		x.subscribeFirst()
	default:
		r := x.request()
		if why := s.dispatched(s.l.router.Dispatch(&r)); why != notParked {
			return why
		}
	}
	s.barrier, x.late = !s.out.empty(), true
	return notParked
}

// request returns the request for the keyed commands.
func (x *mixed) request() request.Request {
	s := x.s
	r := s.txn.transactionRequest(s.txn.multi)
	r.Sink, r.Tag = x, mixedTheirs
	if s.txn.multi.queue.Writes() && (r.Row.AllSlots() || s.l.roams(r.Row, r.Args)) {
		s.WroteAny()
	} else if r.Row.Has(command.Write) {
		pos, _ := r.Row.KeyPositions(r.Args, s.l.pos[:0])
		for _, i := range pos {
			s.wrote.add(ring.SlotOf(r.Args[i]))
		}
	}
	return r
}

// dispatch routes or holds r. The session cannot park it, because it has already consumed EXEC.
func (x *mixed) dispatch(r request.Request) {
	if l := x.s.l; l.router.Dispatch(&r) != request.Finished {
		l.router.Hold(&r, l.view.HoldDeadline(l.ev.Mono(), 0))
	}
}

// add appends a reply unless muted. As in Redis, CLIENT REPLY can leave the array shorter than its header says.
func (x *mixed) add(reply []byte) {
	if !x.mute {
		x.reply = append(x.reply, reply...)
	}
}

func (x *mixed) Complete(tag uint32, reply []byte) {
	if tag == mixedOwn {
		x.add(reply)
		x.waits = false
		x.next()
		return
	}
	_, body, ok := resp.ParseArray(reply)
	// an error, or a watched key changed: nothing ran
	if !ok || len(body) == 0 && x.count > 0 || reply[0] == '_' || bytes.HasPrefix(reply, nullArray) {
		x.reply = x.reply[:0]
		x.add(reply)
		x.endInVain()
		return
	}
	if s := x.s; s.txn.multi != nil && s.l.monitored() {
		s.monitor.showQueued(s.txn.multi)
	}
	x.theirs = bytes.Clone(body)
	x.next()
}

func (x *mixed) end() {
	s := x.s
	if s.txn.multi != nil && s.l.monitored() {
		s.monitor.showExec(s.txn.multi)
	}
	// the client would mistake a message for its next reply
	if s.txn.multi != nil && s.txn.multi.subscribes && s.caller.Proto == 2 && !s.subs.subscribed() {
		s.pushes.dropPushes()
	}
	s.txn.endMulti()
	s.Complete(x.tag, x.reply)
}

var nullArray = []byte("*-1")

// A mixedExec yields to other clients after this many commands, or bytes of replies.
const (
	turnCommands = 256
	turnBytes    = 64 << 10
)

// next runs local commands and merges replies in queue order, until it must wait.
func (x *mixed) next() {
	if x.running {
		return // the outer call continues
	}
	x.running = true
	turn := len(x.reply) + turnBytes
	for n := 0; !x.waits && !x.s.closed; n++ {
		if (n == turnCommands || len(x.reply) > turn) && x.s.l.ev.Post(func() { x.waits = false; x.next() }) {
			x.waits = true
			break
		}
		switch {
		case len(x.apart) > 0 && x.apart[0].after == x.taken:
			next := x.apart[0]
			x.apart = x.apart[1:]
			if next.reply != nil {
				x.add(next.reply)
				continue
			}
			if x.s.l.node.Table.IsLongReply(len(x.reply)) {
				x.add(request.ErrorReply(command.ErrLongTransaction))
				continue
			}
			if next.subscribes || next.unsubscribes {
				x.changeInTurn(&next)
			} else {
				x.run(next.raw)
			}
		case x.taken < x.count:
			n, ok, err := resp.ReplyLen(x.theirs)
			if !ok || err != nil {
				x.reply = x.reply[:0]
				x.add(request.ErrorReply(resp.ErrInternal))
				x.end()
				return
			}
			x.add(x.theirs[:n])
			x.theirs = x.theirs[n:]
			x.taken++
		default:
			x.end()
			return
		}
	}
	x.running = false
}

// run runs one local command.
func (x *mixed) run(raw []byte) {
	s, l := x.s, x.s.l
	args, _ := l.req.Parse(raw)
	row := l.req.Lookup(args)
	if request.SeesKeys(row) || row.IsSlow(args) {
		x.waits = true
		x.dispatch(request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, Sink: x, Tag: mixedOwn})
		return
	}
	c := &l.own.Ctx
	c.Load(s.caller, s, args, 0, x.reply)
	start, before := len(x.reply), s.modeSet
	s.modeSet = false
	l.own.Execute(row, 0)
	if a := c.TakeReplicaWait(); a != nil {
		c.Out.B = a.AppendReply(c.Out.B, int(s.caller.Proto), s.surelyAcked())
	}
	if s.modeSet && s.mode != command.ReplySkip { // SKIP applies to the command after EXEC
		x.mute = s.mode == command.ReplyOff
	}
	s.modeSet = !x.late && (s.modeSet || before) // if async, afterCommand has already run for EXEC
	if x.reply = c.Out.B; x.mute {
		x.reply = x.reply[:start]
	}
}

func (x *mixed) Gone() bool { return x.s.closed }

func (x *mixed) Requester(uint32) request.ID { return request.ID{Sink: x.s, Tag: x.tag} }

// WorkerConn and the next methods let a mixedExec stand in for its session.
func (x *mixed) WorkerConn() command.Conn { return x.s.WorkerConn() }

// Serialize does nothing, because the session already waits for EXEC.
func (x *mixed) Serialize() {}

func (x *mixed) IsLast(uint32) bool { return x.s.IsLast(x.tag) }

func (x *mixed) On() *netloop.Loop { return x.s.l.ev }
