package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// pointDiscount is how many times less a key weighs if a command uses only the elements that it names. The worst case
// is then one huge element, and copying bytes is that much faster than visiting small elements.
const pointDiscount = 64

// TouchesAtMost reports whether the commands of a transaction visit at most about limit bytes of stored data. It takes
// the latches itself, so the result holds only for slots that the caller has locked.
func TouchesAtMost(c *Ctx, args [][]byte, limit int) bool {
	var buf [8]int
	for p := readPlan(args); limit >= 0 && p.next(); {
		if p.watched() {
			continue
		}
		row := c.Table.plannedRow(&p)
		if row == nil || row.Keys != nil { // such as SORT, which may read keys that it does not name
			return false
		}
		pos, _ := row.KeyPositions(p.args, buf[:0]) // only row.Keys can fail
		size := 0
		for _, at := range pos {
			size += keySize(c, int(p.info&planDB), p.args[at])
		}
		if isPointAccess(row, p.args) {
			size /= pointDiscount
		}
		limit -= size
	}
	return limit >= 0
}

func keySize(c *Ctx, db int, key []byte) int {
	slot := c.SlotOf(key)
	c.KS.LockSlot(slot)
	defer c.KS.UnlockSlot(slot)
	if it := c.KS.Lookup(c.KS.Ref(slot, db, key), 0, store.Expired); it.Exists() {
		return it.Size()
	}
	return 0
}

// isPointAccess reports whether a call uses only a few elements of its keys.
func isPointAccess(row *Row, args [][]byte) bool {
	switch row.Name {
	case "lindex", "lmove", "rpoplpush":
		return true
	case "hmget", "hgetex", "xclaim", "xautoclaim", "move", "renamenx": // fast, but may return or move much
		return false
	}
	return row.Has(Fast) && (!row.Has(sliced) || len(args) == 2)
}
