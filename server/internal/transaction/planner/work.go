package planner

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Planner creates the txn.Work of requests. A node has one.
type Planner struct {
	Table    *command.Table
	Keyspace *store.Keyspace // supplies the hash function, encoding thresholds and notification settings

	Stats *stats.CommandStats // counts the commands that run as several other commands; may be nil

	LargestReply func(otherBytes int) int // see command.Ctx.LargestReply; nil for no limit

	// Go starts a slow computation, and Resume reports its end to the driver. If Go is nil, computations run inline.
	Go     func(func())
	Resume func(id writeid.ID)

	scratchPool sync.Pool
	scratches   keyspaceList
	long        sync.Mutex
}

// work implements txn.Work for one request.
type work struct {
	planner   *Planner
	primary   func(slot uint16) int
	exec      bool        // the request is an EXEC, so its reply is an array
	allLocked bool        // the transaction had locked all slots before this work began
	shares    *[][]uint16 // see SetAllLocked
	caller    command.Caller
	known     []uint16 // the slots of all keys, the coordinator's first
	watched   []command.Planned
	calls     []call

	speculative bool // see SetSpeculative

	first   int // index of the first unfinished call
	replied int // reply bytes of calls[:first]
	seen    keyspaceInfo

	begun     bool
	listedAll bool   // a keyspace-wide call of this attempt has locked all slots
	steps     []step // steps whose results are outstanding
	round     *round // the memory of steps
	aborted   bool
	reply     []byte // the reply if aborted

	id  writeid.ID // the transaction's ID, for Planner.Resume
	now int64      // the time of the attempt, in Unix milliseconds

	dirty  bool // Next has modified the calls, so Begin must reset them
	inline struct {
		known [4]uint16
		pos   [2]int
	}
}

// call is one command of a request.
type call struct {
	command.Planned
	slots []uint16 // one per key
	wide  bool     // the call may access any slot

	begun     bool
	began     clock.Ticks
	composed  bool            // composed of other commands, which do not count in statistics
	offloaded *offloadedStage // set while the next stage is computed in the background
	stage     stage
	sent      int      // ops of the stage already sent
	left      int      // ops of the stage without a reply
	replies   [][]byte // one per op
	moves     int      // for LMOVE, its position from 1 in a run of identical moves; see Follow
}

// stage is a set of ops that a command issues together, and the continuation for their replies.
type stage struct {
	ops    []op
	atomic bool                         // if any op fails, the whole transaction is rolled back
	last   bool                         // no further ops follow
	then   func(replies [][]byte) stage // nil if the command has finished
	reply  []byte                       // the command's reply if then is nil
}

// op is a command for one primary.
type op struct {
	slots         []uint16
	flags         command.Flag
	args          [][]byte
	db, proto     uint8
	allOwnedSlots bool // the op reads all slots of its primary; see forShare
}

// step is the sequence of ops that one primary gets in a round.
type step struct {
	primary int
	queue   command.Queue
	slots   []uint16
	ops     []opRef
}

// opRef names an op of a call's stage.
type opRef struct{ call, op int32 }

// wholeCall is the opRef.op of a call that was sent unchanged. It has no stages.
const wholeCall = -1

// round holds the memory of a typical round in one allocation. It cannot be reused, because package txn retains steps.
type round struct {
	steps [2]step
	ops   [2][4]opRef
	slots [2][4]uint16
	list  [2]txn.Step
}

// finished returns a stage that ends a command with a reply.
func finished(reply []byte) stage { return stage{reply: reply} }

// New plans a single command, or a transaction as encoded by [command.Queue], and retains args. primary returns the
// node index of a slot's primary in the newest map. The error is meant for the client.
//
// The request must not call a script: package longscript runs those, and calls New for each of their commands.
func (p *Planner) New(row *command.Row, args [][]byte, caller command.Caller, primary func(slot uint16) int) (txn.Work, error) {
	w := &work{planner: p, primary: primary, exec: row.IsTransaction(), caller: caller}
	var inline [8]command.Planned
	list := append(inline[:0], command.Planned{Row: row, Args: args, DB: uint8(caller.DB), Proto: caller.Proto})
	if w.exec {
		var ok bool
		if list, ok = p.Table.Plan(inline[:0], args); !ok {
			return nil, errors.New(resp.ErrInternal)
		}
	}
	w.known, w.calls = w.inline.known[:0], make([]call, 0, len(list))
	for _, next := range list {
		if next.Row == nil {
			w.watched = append(w.watched, next)
			w.known = append(w.known, ring.SlotOf(next.Args[0]))
			continue
		}
		pos, err := next.Row.KeyPositions(next.Args, w.inline.pos[:0])
		if err != nil {
			if !w.exec {
				return nil, err
			}
			pos = nil // running the command reports the error
		}
		from := len(w.known)
		for _, i := range pos {
			w.known = append(w.known, ring.SlotOf(next.Args[i]))
		}
		wide := next.Row.Route == command.AllPrimaries || p.Table.NeedsUndeclaredKeys(next.Row, next.Args, ring.SlotOf)
		w.calls = append(w.calls, call{Planned: next, slots: w.known[from:len(w.known):len(w.known)], wide: wide})
	}
	if w.exec {
		w.leadWith(command.CoordinatorKey(args))
	}
	if row.AllSlots() {
		w.known = slices.AppendSeq(slices.Clip(w.known), ring.EverySlot().All()) // known[0] remains the coordinator
	}
	if len(w.known) == 0 && w.exec { // outside EXEC, a command without keys reports its own error when it runs
		return nil, errors.New(resp.ErrInternal)
	}
	return w, nil
}

// leadWith makes the slot of the key with that index the coordinator's.
func (w *work) leadWith(key int) {
	if key > 0 && key < len(w.known) {
		w.known = slices.Clone(w.known) // the calls keep the original
		w.known[0], w.known[key] = w.known[key], w.known[0]
	}
}

func (w *work) Slots() []uint16 { return w.known }

func (w *work) SetTime(unixMillis int64) { w.now = unixMillis }

func (w *work) Begin() {
	w.first, w.begun, w.listedAll, w.steps, w.aborted, w.reply = 0, false, false, nil, false, nil
	w.replied, w.seen = 0, keyspaceInfo{}
	if !w.dirty {
		return
	}
	old := w.calls // a background computation may still use these
	w.calls = make([]call, len(old))
	for i := range old {
		c := &old[i]
		w.calls[i] = call{Planned: c.Planned, slots: c.slots, wide: c.wide}
	}
}

func (w *work) Reply() (reply []byte, undo bool) {
	size := 0
	if w.exec && !w.aborted {
		size = w.fitReplies()
	}
	if w.aborted {
		return w.reply, true
	}
	for i := range w.calls {
		if c := &w.calls[i]; c.composed && w.planner.Stats != nil {
			w.planner.Stats.Begin(c.Row)
			if w.planner.Stats.End(c.Row, c.stage.reply) {
				took := clock.Tick().Since(c.began)
				w.planner.Stats.AddLatency(c.Row, took)
				w.planner.Stats.ChargeKeys(c.Row, c.Args, len(c.stage.reply), took)
			}
		}
	}
	if !w.exec {
		return w.calls[0].stage.reply, false
	}
	out := resp.Writer{B: longcopy.Alloc(size + maxHeader)}
	out.Array(len(w.calls))
	for i := range w.calls {
		out.Raw(w.calls[i].stage.reply)
	}
	return out.B, false
}

// abort ends the work with a rollback.
func (w *work) abort(reply []byte) { w.aborted, w.reply, w.steps = true, reply, nil }

// refuse aborts the work with a primary's error.
func (w *work) refuse(reply []byte) {
	text := strings.TrimPrefix(strings.TrimSuffix(string(reply[1:]), "\r\n"), command.ExecAborted)
	if w.exec {
		text = command.ExecAborted + text
	}
	out := resp.Writer{}
	out.Error(text)
	w.abort(out.B)
}

// handleResult distributes a step's replies to their calls. It returns false if the work was aborted.
func (w *work) handleResult(s *step, result []byte) bool {
	if resp.IsError(result) {
		w.refuse(result)
		return false
	}
	if bytes.HasPrefix(result, nullArray) || bytes.HasPrefix(result, null) { // a watched key has changed
		out := resp.Writer{Proto: int(w.caller.Proto)}
		out.NullArray()
		w.abort(out.B)
		return false
	}
	n, rest, ok := resp.ParseArray(result)
	if !ok || n != len(s.ops) {
		w.refuse(internal)
		return false
	}
	for _, at := range s.ops {
		var reply []byte
		c := &w.calls[at.call]
		isLong := at.op == wholeCall && len(rest) >= offloadMin // finding its end would stall the driver
		joinParses := at.op != wholeCall && c.Row.Join == command.JoinCustom
		if n == 1 && (isLong || joinParses) {
			reply = rest
		} else if reply, rest = resp.CutReply(rest); reply == nil {
			w.refuse(internal)
			return false
		}
		// Abort if a write could not read its source or return its values within the limits: EXEC must stay atomic.
		blind := w.exec && c.Row.Has(command.Write) && (bytes.Equal(reply, tooLong) || bytes.Equal(reply, noMemory))
		if blind || c.stage.atomic && resp.IsError(reply) {
			w.refuse(reply)
			return false
		}
		if at.op == wholeCall {
			c.stage.reply = reply
		} else {
			c.replies[at.op] = reply
			c.left--
		}
		w.listedAll = w.listedAll || c.left == 0 && c.isKeyspaceWide()
	}
	return true
}

var (
	nullArray = []byte("*-1")
	null      = []byte("_")
	internal  = []byte("-" + resp.ErrInternal + "\r\n")
)

// advance moves a call to its next stage with ops, or to its end.
func (w *work) advance(c *call) {
	if !c.begun {
		c.begun, c.began = true, clock.Tick()
		c.enter(w.start(c))
	}
	for !c.pollOffloaded() && c.stage.then != nil && c.left == 0 {
		if w.offload(c) {
			return
		}
		c.enter(c.stage.then(c.replies))
	}
}

func (c *call) enter(s stage) {
	c.stage, c.sent, c.left, c.replies = s, 0, len(s.ops), nil
	if len(s.ops) > 0 {
		c.replies = make([][]byte, len(s.ops))
	}
}

// done reports whether the call needs no further round. A wholeCall gets its reply at the end of the current one.
func (c *call) done() bool { return c.begun && c.offloaded == nil && c.stage.then == nil }
