package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Convoys.
//
// A write in several slots has its slots for one exchange with the replicas, and the next one of the same pipeline would wait for that. So writes that follow each other and
// have the same slots travel as one request, a *convoy*:
//
//	name | the keys of the first member | the requests of all members, one after the other
//
// The owner runs as many members as it likes, from the first one on. It replies with an array of their replies, and the client's node sends the others again. Only a batch of
// server/internal/transaction/driver runs any. Everybody else answers [NoneRun], so a convoy needs no care of its own when a slot moves or a node dies.

const convoyName = "exec-convoy"

// NoneRun is the reply to a convoy of which no member has run.
var NoneRun = []byte("*0\r\n")

func (t *Table) convoyRow() *Row {
	return &Row{
		Name: convoyName, entry: entry{full: convoyName, keyed: keyMany, number: t.Len()}, Arity: -3, Flags: Write | Frees | DenyOOM | convoy, FirstKey: 1, LastKey: -2, KeyStep: 1, Group: "generic",
		Fn: func(c *Ctx) { c.Out.Raw(NoneRun) },
	}
}

// IsConvoy reports whether the row is that of a convoy.
func (r *Row) IsConvoy() bool { return r.Has(convoy) }

// AppendConvoy appends, as RESP, the convoy of some requests. The first of them has these arguments, with keys at these positions.
func AppendConvoy(dst []byte, args [][]byte, keys []int, members []byte) []byte {
	w := resp.Writer{B: dst}
	w.Array(len(keys) + 2)
	w.BulkString(convoyName)
	for _, i := range keys {
		w.Bulk(args[i])
	}
	w.Bulk(members)
	return w.B
}

// FitsConvoy reports whether a member of a convoy may be, or have, a call of the row. Such a call needs nothing but its keys.
func (r *Row) FitsConvoy() bool {
	return r.Queueable() && r.Flags&(NoMulti|Guarded|PubSub|Blocking|Stores|scripted|sorts|convoy) == 0 && !r.IsInner()
}

// IsMember reports whether a request may be a member of a convoy: a transaction or a command that writes, and needs nothing but its keys.
func (t *Table) IsMember(row *Row, args [][]byte) bool {
	if row == nil || !row.ArityOK(len(args)) || !row.Has(Write) || row.Has(allSlots) {
		return false
	}
	if !row.IsTransaction() {
		return row.FitsConvoy() && row.Split == NoSplit && !row.Reads(args) && !row.IsSlow(args)
	}
	p := readPlan(args)
	for p.next() {
		if called := t.Lookup(p.args); p.watched() || called == nil || !called.FitsConvoy() {
			return false
		}
	}
	return !p.bad
}

// MeetsWaiters says what a member does with keys that commands wait for: whether it adds elements to one, and whether it does anything else with one. No lock may be held.
func (c *Ctx) MeetsWaiters(row *Row, args [][]byte, db int) (feeds, uses bool) {
	if c.Waiters == nil || c.Waiters.Len() == 0 {
		return false, false
	}
	if row.IsTransaction() {
		for p := readPlan(args); p.next(); {
			f, u := c.MeetsWaiters(c.Table.Lookup(p.args), p.args, int(p.info&planDB))
			feeds, uses = feeds || f, uses || u
		}
		return feeds, uses
	}
	pos, _ := row.KeyPositions(args, c.pos[:0]) // after an error, the call does nothing
	for _, i := range pos {
		if isAwaited(c, db, args[i]) {
			adds := i == int(row.addsAt)
			feeds, uses = feeds || adds, uses || !adds
		}
	}
	return feeds, uses
}

// isAwaited reports whether a command waits for a key.
func isAwaited(c *Ctx, db int, key []byte) bool {
	slot := c.SlotOf(key)
	c.KS.LockSlot(slot)
	defer c.KS.UnlockSlot(slot)
	q := c.Waiters.shards[slot%store.Shards].queues[waitKey{db, string(key)}]
	return q != nil && q.head != nil
}
