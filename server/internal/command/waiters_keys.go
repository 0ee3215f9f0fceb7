package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// UsesBlockedKeys reports whether a command or transaction does anything but add elements to a key that has blocked
// commands. The call must have valid keys, and the caller must hold no latch.
func (c *Ctx) UsesBlockedKeys(row *Row, args [][]byte, db int) bool {
	if row.IsTransaction() && row.Name != internalNames[execResult] {
		for p := readPlan(args); p.next(); {
			if !p.watched() && c.UsesBlockedKeys(c.Table.plannedRow(&p), p.args, int(p.info&planDB)) {
				return true
			}
		}
		return false
	}
	pos, _ := row.KeyPositions(args, c.pos[:0]) // a queued command with invalid keys uses none
	for _, i := range pos {
		if hasWaiters(c, db, args[i]) && (i != int(row.addsAt) || mayDisplace(c, row, args, db)) {
			return true
		}
	}
	return false
}

// mayDisplace reports whether a command that adds elements may also update or remove a recently added one.
func mayDisplace(c *Ctx, row *Row, args [][]byte, db int) bool {
	switch row.Name {
	case "zadd", "zincrby":
		return namesExistingMember(c, args, db)
	case "xadd":
		return mayTrimRecent(args)
	}
	return false
}

// namesExistingMember reports whether a ZADD or ZINCRBY names a member that its key has. An option may count as one.
func namesExistingMember(c *Ctx, args [][]byte, db int) bool {
	slot := c.SlotOf(args[1])
	c.KS.LockSlot(slot)
	defer c.KS.UnlockSlot(slot)
	it := c.KS.Lookup(c.KS.Ref(slot, db, args[1]), 0, store.Expired)
	if !it.Exists() || it.Type() != store.TypeZset {
		return false
	}
	scores := store.ScoresOf(it)
	for i := len(args) - 1; i > 2; i -= 2 {
		if _, found := scores.Score(args[i]); found {
			return true
		}
	}
	return false
}

// mayTrimRecent reports whether an XADD may trim entries of its own batch. A field may count as an option.
func mayTrimRecent(args [][]byte) bool {
	for rest := args[2:]; len(rest) > 2; rest = rest[1:] {
		if IsWord(rest[0], "maxlen") {
			n, ok := store.ParseInt(rest[1])
			if !ok { // the length follows "~" or "="
				n, _ = store.ParseInt(rest[2])
			}
			return n < MaxBatchMembers
		}
		if IsWord(rest[0], "minid") {
			return true
		}
	}
	return false
}

func hasWaiters(c *Ctx, db int, key []byte) bool {
	slot := c.SlotOf(key)
	c.KS.LockSlot(slot)
	defer c.KS.UnlockSlot(slot)
	q := c.Waiters.shards[slot%store.Shards].queues[waitKey{db, string(key)}]
	return q != nil && q.head != nil
}
