package command

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// pointDiscount is how many times less a key weighs if a command uses only the elements that it names. The worst case
// is then one huge element, and copying bytes is that much faster than visiting small elements.
const pointDiscount = 64

// TouchesAtMost reports whether the commands of a transaction visit at most about limit bytes of stored data. It takes
// the latches itself, so the result holds only for slots that the caller has locked.
func TouchesAtMost(c *Ctx, args [][]byte, limit int) bool {
	for p := readPlan(args); limit >= 0 && p.next(); {
		if !p.watched() {
			limit -= TouchedBytes(c, c.Table.plannedRow(&p), p.args, int(p.info&planDB))
		}
	}
	return limit >= 0
}

// TouchedBytes is the estimate of [TouchesAtMost] for one command, or math.MaxInt if there is none.
func TouchedBytes(c *Ctx, row *Row, args [][]byte, db int) (size int) {
	if row == nil || !row.namesAllKeys(args) {
		return math.MaxInt
	}
	var buf [8]int
	pos, _ := row.KeyPositions(args, buf[:0]) // a call whose keys cannot be parsed visits nothing
	for _, at := range pos {
		size += keySize(c, db, args[at])
	}
	if IsPointAccess(row, args) {
		size /= pointDiscount
	}
	return size
}

// namesAllKeys reports whether a call is known to use no other keys than its arguments, as a script or SORT may.
func (r *Row) namesAllKeys(args [][]byte) bool {
	looksUp := r.Has(readsPatterns) && r.Patterns.FirstLookup(args) != ""
	return r.Keys == nil || r.movesValues() && r.ArityOK(len(args)) && !looksUp
}

func keySize(c *Ctx, db int, key []byte) int {
	slot := c.SlotOf(key)
	c.KS.LockSlot(slot)
	defer c.KS.UnlockSlot(slot)
	if it := c.KS.Lookup(c.KS.Ref(slot, db, key), 0, store.Expired); it.Exists() {
		return it.PlainSize()
	}
	return 0
}

// Access says how much of its keys a command uses.
type Access uint8

// The kinds of access.
const (
	DefaultAccess Access = iota // PointAccess for a Fast command, unless it is Sliced and has a count
	PointAccess                 // only a few elements, although the command is not Fast
	BulkAccess                  // any amount, although the command is Fast: it may copy much
)

// IsPointAccess reports whether a call uses only a few elements of its keys.
func IsPointAccess(row *Row, args [][]byte) bool {
	if row.Access != DefaultAccess {
		return row.Access == PointAccess
	}
	return row.Has(Fast) && (!row.Has(Sliced) || len(args) == 2)
}
