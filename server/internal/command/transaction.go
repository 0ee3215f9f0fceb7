package command

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// MULTI/EXEC on the primary.
//
// The client's node encodes the queued commands as one internal request:
//
//	name | arguments of the first command | arguments of the second | ... | plan
//
// The plan gives each command's argument count and database. Watched keys come first, each encoded like a command with
// two arguments: the key and its mark. All keys are thus ordinary arguments, so routing, latching, replication and
// deduplication work as for any command. The name says whether the transaction writes and whether it may allocate.

// internalKind identifies a node-to-node command. Clients cannot call these.
type internalKind int

const (
	execReads  internalKind = iota // a transaction in which no command writes
	execWrites                     // a transaction that writes, but has no DenyOOM command
	execAllocates
	execAllSlots   // a transaction with a keyspace-wide command, such as FLUSHALL
	execReadsOwned // a keyspace-wide read of one node's slots, which are already locked
	watchStart     // starts watching keys, and returns their versions
	watchEnd       // stops watching keys
	execImage      // returns effects that recreate a key; only inside a transaction
	execResult     // returns effects that store a command's result; only inside a transaction
	execEvents     // emits a key's keyspace events; only inside a transaction
	execPeek       // copies keys for a script; only inside a transaction
	execCheck      // finds the error of a write without running it; only inside a transaction
)

var internalNames = [...]string{execReads: "exec-reads", execWrites: "exec-writes", execAllocates: "exec-fills", execAllSlots: "exec-all", execReadsOwned: "exec-own", watchStart: "watch-marks", watchEnd: "watch-ends", execImage: "exec-image", execResult: "exec-result", execEvents: "exec-events", execPeek: "exec-peek", execCheck: "exec-check"}

// The bits of a plan entry's info byte.
const (
	planDB             = 0x0f // mask of the database number
	planProto3         = 0x10 // the reply is written in RESP3
	planWatched        = 0x20 // the entry is a watched key
	planGenerated      = 0x40 // the planner derived the command from a client's: see image.go
	planUndeclaredKeys = 0x80 // on the first entry: some command is a SORT or a script, and may use undeclared keys
)

// internalRows returns the node-to-node commands. Statistics count them as their client-facing equivalents.
func (t *Table) internalRows() []*Row {
	keys := func(args [][]byte, dst []int) ([]int, error) { return t.transactionKeys(args, dst, false) }
	wideKeys := func(args [][]byte, dst []int) ([]int, error) { return t.transactionKeys(args, dst, true) }
	resultKeys := func(args [][]byte, dst []int) ([]int, error) {
		row := t.Lookup(args[1:])
		if row == nil || !row.ArityOK(len(args)-1) || row.Route != ByKey {
			return dst, errPlan
		}
		pos, _, err := row.sourcesAndDestination(args[1:], dst)
		for i := len(dst); i < len(pos); i++ {
			pos[i]++
		}
		return pos, err
	}
	rows := []*Row{
		execReads:  {Arity: -2, Flags: ReadOnly | MovableKeys, Keys: keys, Fn: runTransaction},
		execWrites: {Arity: -2, Flags: Write | FreesMemory | MovableKeys, Keys: keys, Fn: runTransaction, Block: Block{consumes: t.transactionConsumes}},
		// Each queued command checks shard capacity itself.
		execAllocates:  {Arity: -2, Flags: Write | FreesMemory | DenyOOM | MovableKeys, Keys: keys, Fn: runTransaction, Block: Block{consumes: t.transactionConsumes}},
		execAllSlots:   {Arity: -2, Flags: Write | FreesMemory | MovableKeys | allSlots, Keys: wideKeys, Fn: runTransaction},
		execReadsOwned: {Arity: -2, Flags: ReadOnly | MovableKeys | allSlots, Keys: wideKeys, Fn: runTransaction},
		watchStart:     {Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, Fanout: Fanout{Split: SplitKeys, Join: JoinKeys}, Fn: watchKeys},
		watchEnd:       {Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, Fanout: Fanout{Split: SplitKeys, Join: JoinOK}, Fn: unwatchKeys},
		execImage:      {Arity: -2, Flags: ReadOnly | NotifiesMiss, FirstKey: 1, LastKey: 1, KeyStep: 1, Fn: replyImage},
		execResult:     {Arity: -3, Flags: ReadOnly | MovableKeys, Keys: resultKeys, Fn: replyResultImage},
		execEvents:     {Arity: 4, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, Fn: emitRequestedEvents},
		execPeek:       {Arity: -3, Flags: ReadOnly, FirstKey: 2, LastKey: -1, KeyStep: 1, Fn: replyPeek},
		execCheck:      {Arity: -3, Flags: ReadOnly, FirstKey: 2, LastKey: -1, KeyStep: checkedKeyStep, Fn: replyCheck},
	}
	for kind, r := range rows {
		same := t.index.find([]byte([...]string{
			execReads: "exec", execWrites: "exec", execAllocates: "exec", execAllSlots: "exec", execReadsOwned: "exec", watchStart: "watch", watchEnd: "unwatch", execImage: "dump", execResult: "dump", execEvents: "dump", execPeek: "dump", execCheck: "dump",
		}[kind]))
		r.Name, r.fullName, r.number, r.Group, r.keyed = internalNames[kind], same.fullName, same.number, same.Group, keyMany
	}
	rows[execImage].keyed, rows[execEvents].keyed = keyOne, keyOne
	return rows
}

// IsInternal reports whether the row is a node-to-node transaction command.
func (r *Row) IsInternal() bool { return r.Fn != nil && r.Group == "transactions" }

// IsTransaction reports whether the row is an encoded MULTI/EXEC transaction.
func (r *Row) IsTransaction() bool { return r.IsInternal() && r.Keys != nil }

// planReader iterates over the commands of an encoded transaction.
type planReader struct {
	all  [][]byte
	plan []byte
	end  int // where args ends in all

	info      uint8
	at        int      // where args begins in all
	args      [][]byte // the current command
	malformed bool
}

func readPlan(args [][]byte) planReader {
	last := len(args) - 1
	plan, _ := cutTrailer(args[last])
	return planReader{all: args[:last], plan: plan, end: 1}
}

// next advances to the next command. It returns false at the end, or if the plan is malformed.
func (p *planReader) next() bool {
	if len(p.plan) == 0 {
		p.malformed = p.malformed || p.end != len(p.all)
		return false
	}
	n, size := binary.Uvarint(p.plan[1:])
	if size <= 0 || n == 0 || n > uint64(len(p.all)-p.end) {
		p.malformed = true
		return false
	}
	p.info, p.plan = p.plan[0], p.plan[1+size:]
	p.at, p.end = p.end, p.end+int(n)
	p.args = p.all[p.at:p.end:p.end]
	return true
}

func (p *planReader) watched() bool { return p.info&planWatched != 0 }

func (p *planReader) generated() bool { return p.info&planGenerated != 0 }

func (t *Table) plannedRow(p *planReader) *Row {
	if p.generated() && slices.Contains(internalNames[execImage:], string(p.args[0])) {
		return t.internal.find(p.args[0])
	}
	return t.Lookup(p.args)
}

var errPlan = errors.New("ERR malformed transaction request")

// transactionKeys appends the positions of all keys, including watched ones, with the coordinator's first. wide permits
// keyspace-wide commands.
func (t *Table) transactionKeys(args [][]byte, dst []int, wide bool) ([]int, error) {
	p, first := readPlan(args), len(dst)
	for p.next() {
		if p.watched() {
			dst = append(dst, p.at)
			continue
		}
		row := t.plannedRow(&p)
		if row == nil || !row.Queueable() && (!wide || row.Route != AllPrimaries) || !row.ArityOK(len(p.args)) {
			return dst, errPlan
		}
		from := len(dst)
		keys, err := row.KeyPositions(p.args, dst)
		if err != nil {
			continue // execution reports the error
		}
		for i := from; i < len(keys); i++ {
			keys[i] += p.at
		}
		dst = keys
	}
	if p.malformed {
		return dst, errPlan
	}
	if named := first + CoordinatorKey(args); named > first {
		if named >= len(dst) {
			return dst, errPlan
		}
		dst[first], dst[named] = dst[named], dst[first]
	}
	return dst, nil
}

// Planned is a command of a transaction, or a watched key. For a watched key, Args holds the key and its version.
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

// Plan decodes a transaction and appends its entries to list. It returns false if the plan is malformed.
func (t *Table) Plan(list []Planned, args [][]byte) (_ []Planned, ok bool) {
	p := readPlan(args)
	for p.next() {
		next := Planned{Args: p.args, DB: p.info & planDB, Proto: 2}
		if p.info&planProto3 != 0 {
			next.Proto = 3
		}
		if !p.watched() {
			if next.Row = t.Lookup(p.args); next.Row == nil || p.generated() {
				return nil, false
			}
		}
		list = append(list, next)
	}
	return list, !p.malformed
}

func (t *Table) transactionConsumes(args [][]byte) bool {
	for p := readPlan(args); p.next(); {
		if p.watched() {
			continue
		}
		if row := t.plannedRow(&p); row != nil && row.Consumes(p.args) {
			return true
		}
	}
	return false
}

// HasUnboundedWork reports whether [Row.HasUnboundedWork] is true of any command of a transaction.
func (t *Table) HasUnboundedWork(args [][]byte) bool {
	for p := readPlan(args); p.next(); {
		if row := t.plannedRow(&p); !p.watched() && row != nil && row.HasUnboundedWork(p.args) {
			return true
		}
	}
	return false
}

// Queueable reports whether, in a transaction, the command runs on the primary of its keys.
func (r *Row) Queueable() bool { return r.Route == ByKey && r.keyed != keyNone }

// runTransaction executes an encoded transaction under the latches of all its keys.
func runTransaction(c *Ctx) {
	outer := c.Row
	p := readPlan(c.Args)
	needsTurn := c.UndoLog == nil && c.ReserveOffload != nil && mayReadLong(c, p)
	var rollback rollbackPlan
	if c.UndoLog == nil { // the coordinator decides for a step
		rollback = planRollback(c, p)
	}
	undoable, abort, skipsWrites := needsTurn || rollback.needsLog, "", false
	if undoable && p.plan[0]&planWatched != 0 {
		defer retainWatches(c, p)()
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
	if outer.Has(Write) && c.Dedup != nil && c.Request.Origin == 0 {
		var set store.LockSet
		for _, slot := range c.latchedSlots {
			set |= c.KS.SetOf(slot)
		}
		if outer.Has(allSlots) {
			set = allLatches
		}
		c.eff.buffered |= set
		c.Dedup.BufferEffects(set)
	}
	args, db, slot, proto := c.Args, c.DB, c.Slot, c.Out.Proto
	c.mode, c.eff.guessed = modeTransaction, c.OwnsSlotLocks && c.UndoLog != nil && isSpeculative(args)
	start := len(c.Out.B)
	c.Out.Array(count)
	if undoable {
		beginTxnUndo(c, needsTurn, rollback.lastScript > 0)
	}
	for !c.needsTxn && abort == "" && p.next() {
		if p.watched() {
			continue
		}
		mayAbort := p.at <= rollback.last
		if undoable && !mayAbort && c.txnScripts.active && !c.txnScripts.needsTurn {
			commitTxnUndo(c)
		}
		c.txnScripts.required = p.at <= rollback.lastScript
		c.DB, c.Args, c.Out.Proto = int(p.info&planDB), p.args, 2
		if p.info&planProto3 != 0 {
			c.Out.Proto = 3
		}
		row := c.Table.plannedRow(&p)
		if row.Has(ReadOnly) && c.Table.IsLongReply(len(c.Out.B)-start) {
			c.Out.Error(ErrLongTransaction)
			continue
		}
		if skipsWrites && row.Has(Write) {
			c.Out.Error(ErrWriteSkipped)
			continue
		}
		c.eff.generated = p.generated()
		at := len(c.Out.B)
		c.runQueued(row)
		switch {
		case !mayAbort || c.needsTxn:
		case c.txnScripts.overflowed:
			abort = ErrNoMemoryForUndo
		case p.at < rollback.lastWrite && string(c.Out.B[min(at, len(c.Out.B)):]) == NoMemoryReply:
			if skipsWrites = rollback.needsLog && !c.txnScripts.active; !skipsWrites {
				abort = ErrNoMemoryForReply
			}
		}
	}
	c.eff.generated, c.eff.guessed = false, false
	c.Row, c.Args, c.DB, c.Slot, c.Out.Proto = outer, args, db, slot, proto
	c.eff.changed, c.eff.byValue, c.mode = false, true, modeNormal
	switch logged := undoable && c.txnScripts.active; {
	case logged && (c.needsTxn || abort != ""):
		rollBackTxn(c)
		c.Out.B = c.Out.B[:start]
	case logged:
		commitTxnUndo(c)
	}
	if abort != "" {
		c.Out.B = c.Out.B[:start]
		c.Out.Error(ExecAborted + abort)
	}
}

// ErrLongTransaction replaces the result of a read once the transaction's reply is large enough to endanger memory.
const ErrLongTransaction = "ERR transaction reply too large; read less data in one transaction"

// IsLongReply reports whether a transaction's reply of n bytes is too long to allow further reads.
func (t *Table) IsLongReply(n int) bool { return n > t.Limits.LongReply }

// runQueued runs one command of a transaction or script. c.Args and c.DB must be set, and the keys latched.
func (c *Ctx) runQueued(row *Row) {
	c.Row = row
	c.resetEffects(row)
	if row.Route == AllPrimaries {
		c.runKeyspaceWide(row)
		return
	}
	var set store.LockSet
	if row.keyed == keyOne {
		c.Slot = c.SlotOf(c.Args[row.FirstKey])
		set = c.KS.SetOf(c.Slot)
	} else {
		pos, err := row.KeyPositions(c.Args, c.pos[:0])
		if cap(pos) <= MaxScratchLen {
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
	if c.Stats == nil || c.eff.generated {
		c.runLatched(row, set)
		return
	}
	if c.eff.guessed {
		c.UndoLog.stats.run(c, row, set)
		return
	}
	start, args := len(c.Out.B), c.Args
	c.Stats.Begin(row)
	began := clock.Tick()
	c.runLatched(row, set)
	took := clock.Tick().Since(began)
	c.Stats.Ran(row, args, c.Out.B[start:], took)
	if c.txnScripts.active && !resp.IsError(c.Out.B[start:]) {
		c.txnScripts.counted = append(c.txnScripts.counted, row)
	}
	if c.mode != modeScript { // a script is charged as a whole
		c.Stats.ChargeKeys(row, args, len(c.Out.B)-start, took)
	}
}

// runLatched runs the handler, unless it is a write for which the shards in set lack capacity.
func (c *Ctx) runLatched(row *Row, set store.LockSet) {
	if row.Flags&Write == 0 || checkCapacity(c, row, set) {
		c.runHandler(row)
	}
}

func replyRefusal(c *Ctx, row *Row, text string) { c.Out.Error(row.Refusal(text)) }

// Refusal returns the error text for a rejected call, with Redis's EXECABORT prefix for a transaction. r may be nil.
func (r *Row) Refusal(reason string) string {
	if r != nil && r.IsTransaction() {
		return ExecAborted + reason
	}
	return reason
}

// ExecAborted is the prefix of the error for a rejected transaction.
const ExecAborted = "EXECABORT Transaction discarded because of: "
