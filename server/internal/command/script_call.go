package command

import (
	"slices"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// What a script is told of a call that it must not make. The words are Redis's.
const (
	errScriptUnknown = "ERR Unknown Redis command called from script"
	errScriptArity   = "ERR Wrong number of args calling Redis command from script"
	errScriptDenied  = "ERR This Redis command is not allowed from script"
	errScriptReads   = "ERR Write commands are not allowed from read-only scripts."
)

// errNoBlock refuses a script to wait for streams.
func errNoBlock(name []byte) string {
	return OneLine("ERR " + cstring(name) + " command is not allowed with BLOCK option from scripts")
}

// Call implements script.Caller: it runs a command that the script calls.
func (r *scriptRun) Call(args [][]byte, proto int) []byte {
	c := r.c
	c.Out = resp.Writer{B: r.out[:0], Proto: proto}
	c.Args, c.DB = args, r.db
	row := c.Table.Lookup(args)
	if text := r.refuse(row); text != "" {
		c.Out.Error(text)
		if c.Stats != nil {
			c.Stats.Reject(row, c.Out.B)
		}
	} else {
		r.showCall(row)
		r.run(row)
	}
	r.out = c.Out.B
	return r.out
}

// Allowed implements script.Caller.
func (r *scriptRun) Allowed(args [][]byte) (allowed, known bool) {
	known = r.c.Table.Lookup(args) != nil
	return known, known
}

// refuse says why the script must not call a command, or "".
func (r *scriptRun) refuse(row *Row) string {
	c := r.c
	switch {
	case row == nil:
		return errScriptUnknown
	case !row.ArityOK(len(c.Args)) && !row.LacksPair(len(c.Args)):
		return errScriptArity
	case row.Has(NoScript), row.Has(Unqueued), row.Fn == nil && row.PartFn == nil:
		return errScriptDenied
	case r.readOnly && row.Flags&(Write|MayReplicate) != 0:
		return errScriptReads
	case row.Has(publishes) && !c.Node.News().Possible():
		return ErrOldNodes
	case r.wrote || row.Flags&Write == 0:
		return ""
	case r.compat && !scriptGood(c), !callGood(c, row):
		return resp.ErrNoReplicas
	case row.Has(DenyOOM) && !r.allowOOM && r.lacksMemory():
		return resp.ErrOOM
	}
	return ""
}

// callGood reports whether the slots of a command that a script calls have enough replicas. The script need not have declared its keys.
func callGood(c *Ctx, row *Row) bool {
	if c.Good == nil {
		return true
	}
	if row.Route == Everywhere {
		for slot := range uint16(store.Slots) {
			if !c.Good(slot) {
				return false
			}
		}
		return true
	}
	var room [8]int
	pos, err := row.KeyPositions(c.Args, room[:0])
	return err != nil || !slices.ContainsFunc(pos, func(i int) bool { return !c.Good(c.SlotOf(c.Args[i])) })
}

// run runs a command that the script may call.
func (r *scriptRun) run(row *Row) {
	c := r.c
	if row.LacksPair(len(c.Args)) {
		c.Out.Error(c.Table.CheckError(c.Args))
		return
	}
	if row.Route == Here {
		r.runHere(row)
		return
	}
	r.wrote = r.wrote || row.Has(Write)
	switch {
	case r.apart != nil && row.Has(TimeoutMillis) && row.TimeoutAt(c.Args) > 0:
		parseReadArgs(c, row.Has(Write)) // it refuses BLOCK, or a mistake before it
	case r.apart != nil && (row.Route == Everywhere || hasKeys(row, c.Args)):
		c.Out.B = append(c.Out.B, r.apart(row, c.Args, c.DB, c.Out.Proto)...)
	case r.apart != nil: // the handler says what is wrong
		c.runQueued(row)
	case !r.reach(row):
		r.request.Over = true // it begins again beside the loops
	default:
		c.runQueued(row)
	}
}

// runHere runs a command that has no keys.
func (r *scriptRun) runHere(row *Row) {
	c := r.c
	switch {
	case row.Op == OpSelect:
		db, ok := SelectedDB(c.Args)
		if c.runQueued(row); ok {
			r.db = int(db)
		}
	case row.Has(Awaits): // it would not wait, and the script's connection has written nothing before
		c.Out.Int(0)
	case row.SlotArg != nil:
		c.Out.Error(errScriptDenied)
	case row.IsSlow(c.Args) && r.apart == nil:
		r.request.Over = true
	default:
		c.runQueued(row)
	}
}

// hasKeys reports whether keys can be told from the arguments.
func hasKeys(row *Row, args [][]byte) bool {
	var room [8]int
	pos, err := row.KeyPositions(args, room[:0])
	return err == nil && len(pos) > 0
}

// maxWideKeys is how many keys there may be if a script on an event loop calls a command that looks at all of them.
const maxWideKeys = 1000

// reach sees to it that the run has the locks of a command's keys. It answers false if it cannot have them now.
func (r *scriptRun) reach(row *Row) bool {
	c := r.c
	if row.Route == Everywhere {
		return r.reachAll(row)
	}
	pos, err := row.KeyPositions(c.Args, c.pos[:0])
	if cap(pos) <= keepPositions {
		c.pos = pos[:0]
	}
	if err != nil {
		return true // the run says what is wrong
	}
	for _, i := range pos {
		if !r.reachSlot(c.SlotOf(c.Args[i])) {
			return false
		}
	}
	return !c.Table.NeedsOthers(row, c.Args, c.SlotOf)
}

func (r *scriptRun) reachSlot(slot uint16) bool {
	c := r.c
	if slices.Contains(c.locked, slot) {
		return true
	}
	if c.Serves != nil && !c.Serves(slot) {
		return false
	}
	if set := c.KS.SetOf(slot); c.held&set == 0 && !lockMore(c, set) {
		return false
	}
	if c.KS.AnyTaken() && c.KS.IsTaken(slot) {
		return false
	}
	c.more.set.Add(slot)
	c.more.any = true
	return true
}

// reachAll is reach for all keys.
func (r *scriptRun) reachAll(row *Row) bool {
	c := r.c
	// If the request may come twice, such a write would take the locks again, and be remembered with its own reply in place of that of the script: see eachSlot.
	if c.Request.Origin != 0 && row.Has(Write) {
		return false
	}
	keys, slow := 0, row.IsSlow(c.Args)
	for slot := range uint16(store.Slots) {
		if keys += c.KS.SlotLen(slot, c.DB); slow && keys > maxWideKeys || !r.reachSlot(slot) {
			return false
		}
	}
	return true
}

// maxLockTries is how often a run tries to get a lock that it needs besides those that it has. Others have it for microseconds.
const maxLockTries = 1000

// lockMore takes locks besides those that the run has. It never waits for somebody who might wait for those, so it may fail.
func lockMore(c *Ctx, set store.LockSet) bool {
	for range maxLockTries {
		if c.KS.TryLock(set) {
			c.held |= set
			keepBack(c, set)
			return true
		}
	}
	return false
}

// keepBack has the effects in some shards go to replicas with the rest of the run.
func keepBack(c *Ctx, set store.LockSet) {
	if c.Once == nil || set == 0 {
		return
	}
	if c.Request.Origin == 0 {
		c.eff.heldBack |= set
	}
	c.Once.HoldBack(set)
}

// moreSlots are those that a script has touched besides those of its keys.
type moreSlots struct {
	set slots.Set
	any bool
}

func (m *moreSlots) reset() {
	if m.any {
		*m = moreSlots{}
	}
}

// More returns the slots that the last run has touched besides those of its keys, or nil. It is valid until the next run.
func (c *Ctx) More() *slots.Set {
	if !c.more.any {
		return nil
	}
	return &c.more.set
}
