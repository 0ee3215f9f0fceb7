package command

import (
	"iter"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// WriteGuard returns the error for a write to a slot, or "". It enforces min-replicas-to-write, and stops writes while
// the disk has failed or is full. row is nil for a script as a whole. A nil guard allows all writes.
type WriteGuard func(row *Row, slot uint16) (refusal string)

// Refusal returns the error of the first slot that has one.
func (g WriteGuard) Refusal(row *Row, slots iter.Seq[uint16]) string {
	if g == nil {
		return ""
	}
	for slot := range slots {
		if refusal := g(row, slot); refusal != "" {
			return refusal
		}
	}
	return ""
}

// writeRefusal returns the guard's error for the loaded call, if it writes.
func (c *Ctx) writeRefusal(row *Row) string {
	// Scripts are checked when they write, and a batch is declined instead.
	if c.WriteGuard == nil || row.Flags&(Write|scripted|batch) != Write || c.Table.IsReadOnlyTransaction(row, c.Args) {
		return ""
	}
	return c.keysRefusal(row)
}

// keysRefusal returns the guard's error for the keys of the loaded call, or for all slots if it is keyspace-wide.
func (c *Ctx) keysRefusal(row *Row) string {
	switch {
	case c.WriteGuard == nil:
		return ""
	case row.Route == AllPrimaries:
		return c.slotsRefusal(row, func(uint16) bool { return true })
	}
	var buf [8]int
	pos, _ := row.KeyPositions(c.Args, buf[:0]) // execution reports an error
	for _, i := range pos {
		if refusal := c.WriteGuard(row, c.SlotOf(c.Args[i])); refusal != "" {
			return refusal
		}
	}
	return ""
}

func (c *Ctx) slotsRefusal(row *Row, selected func(slot uint16) bool) string {
	for slot := range uint16(store.Slots) {
		if selected(slot) && c.WriteGuard(row, slot) != "" {
			return c.WriteGuard(row, slot)
		}
	}
	return ""
}

// scriptRefusal returns the guard's error for the declared keys of a script.
func scriptRefusal(c *Ctx) string {
	if c.WriteGuard == nil {
		return ""
	}
	return c.WriteGuard.Refusal(nil, slices.Values(c.latchedSlots))
}
