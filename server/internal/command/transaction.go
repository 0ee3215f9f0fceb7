package command

import (
	"encoding/binary"
	"errors"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Transactions at the owner of their keys.
//
// A transaction comes as one request, which the node of the client has made of the queued commands:
//
//	name | the arguments of the first command | those of the second | ... | plan
//
// The plan says for each command how many arguments it has, and on which database it runs. A watched key stands there like a command, before all others, and has its mark as
// second argument. So the keys of a transaction are arguments like those of any other command, and all that is done with requests is done with transactions as well: routing,
// locks, waiting for replicas, and the reply that a repeated request gets.
//
// The name says what the transaction does: whether it writes, and whether it may take more memory. A client cannot call these rows.

// innerKind is a row that only nodes send each other.
type innerKind int

const (
	execReads  innerKind = iota // no command writes
	execWrites                  // none needs memory
	execFills
	execAll    // a command is about all keys: see transaction_wide.go
	execOwn    // a part of such a command that reads, for all slots of the node, which its transaction has already
	watchMarks // marks keys for WATCH
	watchEnds  // says that a client watches keys no longer
	imageOf    // gets the image of a key; only within a transaction
	resultFrom // gets the image of what a command would store; only within a transaction
	eventsOf   // tells the events of a key: see notify_across.go; only within a transaction
)

var innerNames = [...]string{execReads: "exec-reads", execWrites: "exec-writes", execFills: "exec-fills", execAll: "exec-all", execOwn: "exec-own", watchMarks: "watch-marks", watchEnds: "watch-ends", imageOf: "exec-image", resultFrom: "exec-result", eventsOf: "exec-events"}

// What the plan says of a command besides the number of its arguments.
const (
	planDB      = 0x0f // its database
	planProto3  = 0x10 // the reply is written in RESP3
	planWatched = 0x20 // it is a watched key
	planMade    = 0x40 // a node has made it of a client's command: see image.go
	planSorts   = 0x80 // of the first: a command may need keys that are not among its arguments: see NeedsOthers, and HasScripts
)

// innerRows are the rows that only nodes send each other. In statistics they count as the commands that clients call.
func (t *Table) innerRows() []*Row {
	keys := func(args [][]byte, dst []int) ([]int, error) { return t.transactionKeys(args, dst, false) }
	wideKeys := func(args [][]byte, dst []int) ([]int, error) { return t.transactionKeys(args, dst, true) }
	resultKeys := func(args [][]byte, dst []int) ([]int, error) {
		row := t.Lookup(args[1:])
		if row == nil || !row.ArityOK(len(args)-1) || row.Route != ByKey {
			return dst, errPlan
		}
		pos, _, err := row.sourcesAndTarget(args[1:], dst)
		for i := len(dst); i < len(pos); i++ {
			pos[i]++
		}
		return pos, err
	}
	rows := []*Row{
		execReads:  {Arity: -2, Flags: ReadOnly | MovableKeys, Keys: keys, Fn: transact},
		execWrites: {Arity: -2, Flags: Write | Frees | MovableKeys, Keys: keys, Fn: transact, Block: Block{takes: t.transactionTakes}},
		execFills:  {Arity: -2, Flags: Write | Frees | DenyOOM | MovableKeys, Keys: keys, Fn: transact, Block: Block{takes: t.transactionTakes}}, // each command looks for room by itself
		execAll:    {Arity: -2, Flags: Write | Frees | MovableKeys | allSlots, Keys: wideKeys, Fn: transact},
		execOwn:    {Arity: -2, Flags: ReadOnly | MovableKeys | allSlots, Keys: wideKeys, Fn: transact},
		watchMarks: {Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, Fanout: Fanout{Split: SplitKeys, Join: JoinKeys}, Fn: markKeys},
		watchEnds:  {Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, Fanout: Fanout{Split: SplitKeys, Join: JoinOK}, Fn: unwatchKeys},
		imageOf:    {Arity: -2, Flags: ReadOnly | notifiesMiss, FirstKey: 1, LastKey: 1, KeyStep: 1, Fn: imageKey},
		resultFrom: {Arity: -3, Flags: ReadOnly | MovableKeys, Keys: resultKeys, Fn: resultOf},
		eventsOf:   {Arity: 4, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, Fn: tellEvents},
	}
	for kind, r := range rows {
		same := t.index.find([]byte([...]string{
			execReads: "exec", execWrites: "exec", execFills: "exec", execAll: "exec", execOwn: "exec", watchMarks: "watch", watchEnds: "unwatch", imageOf: "dump", resultFrom: "dump", eventsOf: "dump",
		}[kind]))
		r.Name, r.full, r.number, r.Group, r.keyed = innerNames[kind], same.full, same.number, same.Group, keyMany
	}
	rows[imageOf].keyed, rows[eventsOf].keyed = keyOne, keyOne
	return rows
}

// IsInner reports whether only nodes send each other such requests.
func (r *Row) IsInner() bool { return r.Fn != nil && r.Group == "transactions" }

// IsTransaction reports whether the row is the request that EXEC has become.
func (r *Row) IsTransaction() bool { return r.IsInner() && r.Keys != nil }

// planReader goes through the commands of a transaction.
type planReader struct {
	all  [][]byte
	plan []byte
	end  int // of the arguments read so far

	info uint8
	at   int      // where args begins in all
	args [][]byte // of this command
	bad  bool
}

func readPlan(args [][]byte) planReader {
	last := len(args) - 1
	plan, _ := cutTrailer(args[last])
	return planReader{all: args[:last], plan: plan, end: 1}
}

// next goes to the next command. It answers false behind the last, and if the plan does not fit.
func (p *planReader) next() bool {
	if len(p.plan) == 0 {
		p.bad = p.bad || p.end != len(p.all)
		return false
	}
	n, size := binary.Uvarint(p.plan[1:])
	if size <= 0 || n == 0 || n > uint64(len(p.all)-p.end) {
		p.bad = true
		return false
	}
	p.info, p.plan = p.plan[0], p.plan[1+size:]
	p.at, p.end = p.end, p.end+int(n) //nolint:gosec // at most the number of arguments
	p.args = p.all[p.at:p.end:p.end]
	return true
}

func (p *planReader) watched() bool { return p.info&planWatched != 0 }

func (p *planReader) made() bool { return p.info&planMade != 0 }

// planned finds the row of a command in a plan.
func (t *Table) planned(p *planReader) *Row {
	if name := string(p.args[0]); p.made() && (name == innerNames[imageOf] || name == innerNames[resultFrom] || name == innerNames[eventsOf]) {
		return t.inner.find(p.args[0])
	}
	return t.Lookup(p.args)
}

var errPlan = errors.New("ERR this is no transaction")

// transactionKeys finds the keys of all commands of a transaction, and the watched ones. wide: there may be commands about all keys.
func (t *Table) transactionKeys(args [][]byte, dst []int, wide bool) ([]int, error) {
	p := readPlan(args)
	for p.next() {
		if p.watched() {
			dst = append(dst, p.at)
			continue
		}
		row := t.planned(&p)
		if row == nil || !row.Queueable() && (!wide || row.Route != Everywhere) || !row.ArityOK(len(p.args)) {
			return dst, errPlan
		}
		from := len(dst)
		keys, err := row.KeyPositions(p.args, dst)
		if err != nil {
			continue // the run says what is wrong
		}
		for i := from; i < len(keys); i++ {
			keys[i] += p.at
		}
		dst = keys
	}
	if p.bad {
		return dst, errPlan
	}
	return dst, nil
}

// Planned is one of the commands of a transaction, or a watched key: then Args are the key and its mark.
type Planned struct {
	Row       *Row // nil for a watched key
	Args      [][]byte
	DB, Proto uint8
}

// Caller returns the caller of the whole transaction, with the database and RESP version of this command.
func (p *Planned) Caller(of Caller) Caller {
	of.DB, of.Proto = int(p.DB), p.Proto
	return of
}

// Plan appends to a list what a transaction consists of, in its order. It answers false if its plan does not fit.
func (t *Table) Plan(list []Planned, args [][]byte) (_ []Planned, ok bool) {
	p := readPlan(args)
	for p.next() {
		next := Planned{Args: p.args, DB: p.info & planDB, Proto: 2}
		if p.info&planProto3 != 0 {
			next.Proto = 3
		}
		if !p.watched() {
			if next.Row = t.Lookup(p.args); next.Row == nil || p.made() {
				return nil, false
			}
		}
		list = append(list, next)
	}
	return list, !p.bad
}

// transactionTakes reports whether a command of a transaction replies with what it removes.
func (t *Table) transactionTakes(args [][]byte) bool {
	for p := readPlan(args); p.next(); {
		if p.watched() {
			continue
		}
		if row := t.planned(&p); row != nil && row.Takes(p.args) {
			return true
		}
	}
	return false
}

// Queueable reports whether calls of the row run at the owner of their keys, as a part of a transaction.
func (r *Row) Queueable() bool { return r.Route == ByKey && r.keyed != keyNone }

// transact runs a transaction. All of its keys are locked.
func transact(c *Ctx) {
	whole := c.Row
	p := readPlan(c.Args)
	if len(p.plan) > 0 && p.plan[0]&planWatched != 0 && c.Notes == nil && c.Table.HasScripts(c.Args) {
		defer watchOn(c, p)()
	}
	count, changed := 0, false
	for q := p; q.next(); {
		if q.watched() {
			changed = !isUnchanged(c, q.args, int(q.info&planDB)) || changed
		} else {
			count++
		}
	}
	if changed {
		c.Out.NullArray()
		return
	}
	if whole.Has(Write) && c.Once != nil && c.Request.Origin == 0 {
		var set store.LockSet
		for _, slot := range c.locked {
			set |= c.KS.SetOf(slot)
		}
		if whole.Has(allSlots) {
			set = everyLock
		}
		c.eff.heldBack |= set
		c.Once.HoldBack(set)
	}
	args, db, slot, proto := c.Args, c.DB, c.Slot, c.Out.Proto
	c.mode = modeTransaction
	start := len(c.Out.B)
	c.Out.Array(count)
	noted := noteScripts(c, &p)
	for !c.needsTxn && p.next() {
		if p.watched() {
			continue
		}
		c.DB, c.Args, c.Out.Proto = int(p.info&planDB), p.args, 2
		if p.info&planProto3 != 0 {
			c.Out.Proto = 3
		}
		row := c.Table.planned(&p)
		if row.Has(ReadOnly) && c.Table.IsLongReply(len(c.Out.B)-start) {
			c.Out.Error(ErrLongTransaction)
			continue
		}
		c.eff.made = p.made()
		c.runQueued(row)
	}
	c.eff.made = false
	c.Row, c.Args, c.DB, c.Slot, c.Out.Proto = whole, args, db, slot, proto
	c.eff.changed, c.eff.values, c.mode = false, true, modeNormal
	if noted {
		settleScripts(c, start)
	}
}

// ErrLongTransaction answers a read in a transaction whose reply has grown so long that the node might run out of memory.
const ErrLongTransaction = "ERR the reply to the transaction would be too long"

// IsLongReply reports whether the reply to a transaction has grown so long that it gets no more reads.
func (t *Table) IsLongReply(n int) bool { return n > t.Limits.LongReply }

// runQueued runs one command of a transaction. Its arguments and its database are set, and its keys are locked.
func (c *Ctx) runQueued(row *Row) {
	c.Row = row
	c.begin(row)
	if row.Route == Everywhere {
		c.runWide(row)
		return
	}
	var set store.LockSet
	if row.keyed == keyOne {
		c.Slot = c.SlotOf(c.Args[row.FirstKey])
		set = c.KS.SetOf(c.Slot)
	} else {
		pos, err := row.KeyPositions(c.Args, c.pos[:0])
		if cap(pos) <= keepPositions {
			c.pos = pos[:0]
		}
		if err != nil {
			c.Out.Error(err.Error())
			return
		}
		for n, i := range pos {
			slot := c.SlotOf(c.Args[i])
			set |= c.KS.SetOf(slot)
			if n == 0 {
				c.Slot = slot
			}
		}
	}
	if c.Stats == nil || c.eff.made {
		c.runLocked(row, set)
		return
	}
	start, args := len(c.Out.B), c.Args
	c.Stats.Begin(row)
	began := clock.Tick()
	c.runLocked(row, set)
	c.Stats.Ran(row, args, c.Out.B[start:], clock.Tick().Since(began))
}

// runLocked runs one command of a transaction whose keys are in the shards of a set.
func (c *Ctx) runLocked(row *Row, set store.LockSet) {
	if row.Flags&Write == 0 || hasRoom(c, row, set) {
		c.runHandler(row)
	}
}

// replyRefusal answers a command that cannot run.
func replyRefusal(c *Ctx, row *Row, text string) { c.Out.Error(row.Refusal(text)) }

// Refusal is the error for a call of the row that cannot run, for a reason. For EXEC, Redis says so in other words. The row may be nil.
func (r *Row) Refusal(reason string) string {
	if r != nil && r.IsTransaction() {
		return ExecAborted + reason
	}
	return reason
}

// ExecAborted begins the error for a transaction that cannot run. The reason follows.
const ExecAborted = "EXECABORT Transaction discarded because of: "
