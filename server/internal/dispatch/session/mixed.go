package session

import (
	"bytes"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/resp"
)

// Transactions with commands that have no keys.
//
// PING, SELECT, CLIENT or CONFIG are about the session, or the node that the client has asked. So that node runs them, after the owner of the keys has done its part. Which database and
// which version of RESP a command finds is known before: they follow from the SELECT and HELLO that are queued before it.

// apartCommand is a queued command that the client's node runs itself.
type apartCommand struct {
	after int    // commands for the owner that come before it
	raw   []byte // the command, or nil
	reply []byte // its reply, if that is known already

	db, proto                uint8 // that it finds
	subscribes, unsubscribes bool
}

// setApart queues a command that this node runs itself.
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

// setAnswered queues a command whose reply is known.
func (m *multi) setAnswered(reply []byte) *apartCommand {
	m.apart = append(m.apart, apartCommand{after: m.queue.Len(), reply: reply, db: m.db})
	m.apartSize += len(reply) + watchedBytes
	return &m.apart[len(m.apart)-1]
}

// mixed makes the reply to a transaction of which this node runs some commands itself.
type mixed struct {
	s     *Session
	tag   uint32
	apart []apartCommand
	early []earlyName

	count   int    // commands of the owner
	theirs  []byte // their replies that have not been taken yet
	taken   int
	reply   []byte
	running bool // next is under way
	waits   bool // for the reply to a command of this node, or for its turn
	mute    bool // the client gets no replies now
	late    bool // the session is through with EXEC, but for the reply
}

// The tags of what a mixed transaction waits for.
const (
	mixedTheirs = iota // the owner's part
	mixedOwn           // a command that this node does not finish at once
)

// executeMixed is EXEC for such a transaction, for one with commands about all keys, and for any while somebody monitors. The client's next command waits for it.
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

// request is the owners' part of the transaction.
func (x *mixed) request() request.Request {
	s := x.s
	r := s.txn.transactionRequest(s.txn.multi)
	r.To, r.Tag = x, mixedTheirs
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

// dispatch sends a request on its way, or has it held. The session cannot park it: it is through with EXEC.
func (x *mixed) dispatch(r request.Request) {
	if l := x.s.l; l.router.Dispatch(&r) != request.Finished {
		l.router.Hold(&r, l.view.HoldFor(l.ev.Mono(), 0))
	}
}

// add appends a reply, unless the client gets none. Like Redis, a transaction with CLIENT REPLY then has fewer replies than its array should.
func (x *mixed) add(reply []byte) {
	if !x.mute {
		x.reply = append(x.reply, reply...)
	}
}

// Complete implements request.Taker.
func (x *mixed) Complete(tag uint32, reply []byte) {
	if tag == mixedOwn {
		x.add(reply)
		x.waits = false
		x.next()
		return
	}
	_, body, ok := resp.ParseArray(reply)
	if !ok || len(body) == 0 && x.count > 0 || reply[0] == '_' || bytes.HasPrefix(reply, nullArray) { // an error, or a watched key has changed: nothing has been done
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

// end gives the client its reply.
func (x *mixed) end() {
	s := x.s
	if s.txn.multi != nil && s.l.monitored() {
		s.monitor.showExec(s.txn.multi)
	}
	if s.txn.multi != nil && s.txn.multi.subscribes && s.caller.Proto == 2 && !s.subs.subscribed() { // it would take a message for the next reply
		s.pushes.dropPushes()
	}
	s.txn.endMulti()
	s.Complete(x.tag, x.reply)
}

var nullArray = []byte("*-1")

// After so many commands, or bytes of their replies, a transaction lets others have their turn.
const (
	turnCommands = 256
	turnBytes    = 64 << 10
)

// next goes on with the commands in their order, until one is not answered at once.
func (x *mixed) next() {
	if x.running {
		return // it goes on by itself
	}
	x.running = true
	turn := len(x.reply) + turnBytes
	for n := 0; !x.waits && !x.s.closed; n++ {
		if (n == turnCommands || len(x.reply) > turn) && x.s.l.ev.Post(func() { x.waits = false; x.next() }) {
			x.waits = true // others get their turn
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

// run has a command done that this node got.
func (x *mixed) run(raw []byte) {
	s, l := x.s, x.s.l
	args, _ := l.req.Parse(raw)
	row := l.req.Lookup(args)
	if request.SeesKeys(row) || row.IsSlow(args) {
		x.waits = true
		x.dispatch(request.Request{Row: row, Args: args, Raw: raw, Caller: s.caller, To: x, Tag: mixedOwn})
		return
	}
	c := &l.own.Ctx
	c.Load(s.caller, s, args, 0, x.reply)
	start, before := len(x.reply), s.modeSet
	s.modeSet = false
	l.own.Execute(row, 0)
	if a := c.Awaiting(); a != nil {
		c.Out.B = a.AppendReply(c.Out.B, int(s.caller.Proto), s.surelyAcked())
	}
	if s.modeSet && s.mode != command.ReplySkip { // which is about the command behind EXEC
		x.mute = s.mode == command.ReplyOff
	}
	s.modeSet = !x.late && (s.modeSet || before) // see ran, which has followed EXEC if that is late
	if x.reply = c.Out.B; x.mute {
		x.reply = x.reply[:start]
	}
}

// Gone implements request.Taker.
func (x *mixed) Gone() bool { return x.s.closed }

// By implements request.Taker.
func (x *mixed) By(uint32) request.ID { return request.ID{To: x.s, Tag: x.tag} }

// FarConn is what a command that runs beside the loop may know and change of the session.
func (x *mixed) FarConn() command.Conn { return x.s.FarConn() }

// Stop has the next command of the session wait, as it does anyway.
func (x *mixed) Stop() {}

// IsLast reports whether the client has asked for nothing behind the transaction.
func (x *mixed) IsLast(uint32) bool { return x.s.IsLast(x.tag) }

// On is the event loop of the session.
func (x *mixed) On() *netloop.Loop { return x.s.l.ev }
