package planner

import (
	"bytes"
	"errors"
	"strings"
	"sync"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Maker makes the work of requests. A node has one.
type Maker struct {
	Table *command.Table
	Like  *store.Keyspace // values are made as this keyspace would

	Stats *stats.CommandStats // counts commands that are made of others; nil = nobody does

	// Go runs what takes long, and GoOn then says that a work can tell more. nil = it is done at once.
	Go   func(func())
	GoOn func(id writeid.ID)

	desks sync.Pool
	long  sync.Mutex
}

// work is what a request consists of. It is a txn.Work.
type work struct {
	m      *Maker
	owner  func(slot uint16) int
	exec   bool // it is a transaction: the reply is an array
	all    bool // see HasAll
	caller command.Caller
	known  []uint16 // the slots of all keys, in their order
	marks  []mark
	calls  []call

	first   int // the calls before it are over
	replied int // bytes of their replies
	seen    seen

	begun bool
	named bool   // a call of this attempt has named all slots, and has its results
	steps []step // that are under way
	ended bool   // nothing remains of it
	reply []byte // then

	id writeid.ID // see Maker.GoOn

	asked bool // Next has been called, and the calls are not as New has made them
	room  struct {
		known [4]uint16
		pos   [2]int
	}
}

// mark is a watched key.
type mark struct {
	args [][]byte
	db   uint8
	slot uint16
}

// call is one command of a request.
type call struct {
	command.Planned
	slots []uint16 // of its keys, in their order
	wide  bool     // it may need any slot

	begun   bool
	began   clock.Ticks
	made    bool     // it is made of other commands, which do not count in statistics
	thought *thought // the next stage, while that is worked out beside
	stage   stage
	sent    int      // pieces of the stage that are under way or answered
	left    int      // pieces of the stage without a reply
	got     [][]byte // replies to the pieces
}

// stage is what a command asks owners at once, and what follows from their replies.
type stage struct {
	ask   []piece
	whole bool                         // the pieces change keys together: if one is refused, nothing of the work may remain
	last  bool                         // nothing is asked after it
	then  func(replies [][]byte) stage // nil: the command is over
	reply []byte                       // then
}

// piece is a command at one owner.
type piece struct {
	slots     []uint16
	flags     command.Flag
	args      [][]byte
	db, proto uint8
	made      bool // see [command.Queue.AddArgs]
	own       bool // see [command.Row.ReadsOwn]
}

// step is what one owner gets: pieces of calls, in their order.
type step struct {
	owner  int
	queue  command.Queue
	slots  []uint16
	pieces []place
}

// place says which piece of which call it is.
type place struct{ call, piece int }

// over is a stage that ends a command.
func over(reply []byte) stage { return stage{reply: reply} }

// New makes the work of a request whose keys have several owners: of a transaction as [command.Queue] makes it, or of one command. The work keeps args. owner says
// who has a slot, by the newest map. The error is for the client.
//
// The request must not call a script: package longscript runs those, and calls New for each of their commands.
func (m *Maker) New(row *command.Row, args [][]byte, caller command.Caller, owner func(slot uint16) int) (txn.Work, error) {
	w := &work{m: m, owner: owner, exec: row.IsTransaction(), caller: caller}
	var room [8]command.Planned
	list := append(room[:0], command.Planned{Row: row, Args: args, DB: uint8(caller.DB), Proto: caller.Proto})
	if w.exec {
		var ok bool
		if list, ok = m.Table.Plan(room[:0], args); !ok {
			return nil, errors.New(resp.ErrInternal)
		}
	}
	w.known, w.calls = w.room.known[:0], make([]call, 0, len(list))
	for _, next := range list {
		if next.Row == nil {
			slot := ring.SlotOf(next.Args[0])
			w.marks = append(w.marks, mark{args: next.Args, db: next.DB, slot: slot})
			w.known = append(w.known, slot)
			continue
		}
		pos, err := next.Row.KeyPositions(next.Args, w.room.pos[:0])
		if err != nil {
			if !w.exec {
				return nil, err
			}
			pos = nil // the run says what is wrong
		}
		from := len(w.known)
		for _, i := range pos {
			w.known = append(w.known, ring.SlotOf(next.Args[i]))
		}
		wide := next.Row.Route == command.Everywhere || m.Table.NeedsOthers(next.Row, next.Args, ring.SlotOf)
		w.calls = append(w.calls, call{Planned: next, slots: w.known[from:len(w.known):len(w.known)], wide: wide})
	}
	if row.AllSlots() {
		w.known = withAll(w.known)
	}
	if len(w.known) == 0 && w.exec { // one command without keys, which a script calls, only says what is wrong with it
		return nil, errors.New(resp.ErrInternal)
	}
	return w, nil
}

// Slots implements txn.Work.
func (w *work) Slots() []uint16 { return w.known }

// Begin implements txn.Work.
func (w *work) Begin() {
	w.first, w.begun, w.named, w.steps, w.ended, w.reply = 0, false, false, nil, false, nil
	w.replied, w.seen = 0, seen{}
	if !w.asked {
		return
	}
	old := w.calls // what is worked out beside may look at them still
	w.calls = make([]call, len(old))
	for i := range old {
		c := &old[i]
		w.calls[i] = call{Planned: c.Planned, slots: c.slots, wide: c.wide}
	}
}

// replyRoom is how many bytes the reply to a transaction has room for at first.
const replyRoom = 64

// Reply implements txn.Work.
func (w *work) Reply() (reply []byte, undo bool) {
	if w.ended {
		return w.reply, true
	}
	for i := range w.calls {
		if c := &w.calls[i]; c.made && w.m.Stats != nil {
			w.m.Stats.Begin(c.Row)
			if w.m.Stats.End(c.Row, c.stage.reply) {
				w.m.Stats.Time(c.Row, clock.Tick().Since(c.began))
			}
		}
	}
	if !w.exec {
		return w.calls[0].stage.reply, false
	}
	out := resp.Writer{B: make([]byte, 0, replyRoom)}
	out.Array(len(w.calls))
	for i := range w.calls {
		if reply := w.calls[i].stage.reply; w.m.Table.IsLongReply(len(out.B)) && w.calls[i].Row.Has(command.ReadOnly) {
			out.Error(command.ErrLongTransaction)
		} else {
			out.Raw(reply)
		}
	}
	return out.B, false
}

// end ends the work with a reply, so that nothing remains of it.
func (w *work) end(reply []byte) { w.ended, w.reply, w.steps = true, reply, nil }

// refuse ends the work because an owner has refused a part of it.
func (w *work) refuse(reply []byte) {
	text := strings.TrimPrefix(strings.TrimSuffix(string(reply[1:]), "\r\n"), command.ExecAborted)
	if w.exec {
		text = command.ExecAborted + text
	}
	out := resp.Writer{}
	out.Error(text)
	w.end(out.B)
}

// takeResult hands the result of a step to the calls that have asked. False: the work has ended.
func (w *work) takeResult(s *step, result []byte) bool {
	if resp.IsError(result) {
		w.refuse(result)
		return false
	}
	if bytes.HasPrefix(result, nullArray) || bytes.HasPrefix(result, null) { // a watched key has changed
		out := resp.Writer{Proto: int(w.caller.Proto)}
		out.NullArray()
		w.end(out.B)
		return false
	}
	n, rest, ok := resp.ParseArray(result)
	if !ok || n != len(s.pieces) {
		w.refuse(internal)
		return false
	}
	for _, at := range s.pieces {
		size, ok, err := resp.ReplyLen(rest)
		if !ok || err != nil {
			w.refuse(internal)
			return false
		}
		c := &w.calls[at.call]
		// A write that is made of other commands can't go on if its owner was not allowed to look, and the other writes must not stay without it.
		blind := w.exec && c.Row.Has(command.Write) && bytes.Equal(rest[:size], tooLong)
		if blind || c.stage.whole && resp.IsError(rest[:size]) {
			w.refuse(rest[:size])
			return false
		}
		c.got[at.piece] = rest[:size:size]
		c.left--
		w.named = w.named || c.left == 0 && c.isEverywhere()
		rest = rest[size:]
	}
	return true
}

var (
	nullArray = []byte("*-1")
	null      = []byte("_")
	internal  = []byte("-" + resp.ErrInternal + "\r\n")
)

// goOn takes a call to the next stage in which it asks anything, or to its end.
func (w *work) goOn(c *call) {
	if !c.begun {
		c.begun, c.began = true, clock.Tick()
		c.enter(w.start(c))
	}
	for !c.thinks() && c.stage.then != nil && c.left == 0 {
		if w.leaves(c) {
			return
		}
		c.enter(c.stage.then(c.got))
	}
}

func (c *call) enter(s stage) {
	c.stage, c.sent, c.left, c.got = s, 0, len(s.ask), nil
	if len(s.ask) > 0 {
		c.got = make([][]byte, len(s.ask))
	}
	for i := range s.ask {
		s.ask[i].made = s.ask[i].made || c.made
	}
}

func (c *call) over() bool { return c.begun && c.thought == nil && c.stage.then == nil }
