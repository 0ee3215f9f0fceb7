package command

import (
	"fmt"
	"strings"
	"testing"
)

// benchWithUndoLog runs a command on each key in turn. It commits the undo log, if any, every ten commands.
func benchWithUndoLog(b *testing.B, c *Ctx, line string, keys [][]byte) {
	c.Args = words(line)
	row := testTable.Lookup(c.Args)
	var had [10]uint16
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		c.Args[1] = keys[i%len(keys)]
		c.Out.B = c.Out.B[:0]
		c.Slot = testSlot(c.Args[1])
		c.Execute(row)
		had[i%len(had)] = c.Slot
		if c.UndoLog != nil && i%len(had) == len(had)-1 {
			for _, slot := range had {
				c.KS.LockSlot(slot)
				c.UndoLog.Commit(slot)
				c.KS.UnlockSlot(slot)
			}
		}
	}
}

// BenchmarkNotes measures small commands on hot keys, with and without an undo log.
func BenchmarkNotes(b *testing.B) {
	for _, line := range []string{"GET k", "SET k a-value-of-thirty-two-bytes-yes-", "SETRANGE k 3 x", "EXPIRE k 1000"} {
		for _, logged := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/notes=%v", strings.Fields(line)[0], logged), func(b *testing.B) {
				c, keys := benchCtx(b, hotKeys)
				if logged {
					c.UndoLog = new(UndoLog)
				}
				benchWithUndoLog(b, c, line, keys)
			})
		}
	}
}

// BenchmarkNotesOfList shows that the undo log's cost for LMOVE does not depend on the list's length.
func BenchmarkNotesOfList(b *testing.B) {
	for _, elements := range []int{10, 1000, 1_000_000} {
		for _, logged := range []bool{false, true} {
			b.Run(fmt.Sprintf("elements=%d/notes=%v", elements, logged), func(b *testing.B) {
				c, _ := benchCtx(b, 0)
				key := []byte("list")
				args := [][]byte{[]byte("RPUSH"), key}
				for range min(elements, 1000) {
					args = append(args, []byte("an element"))
				}
				for range max(elements/1000, 1) {
					c.Args, c.Slot, c.Out.B = args, testSlot(key), nil
					c.Execute(testTable.LookupName("rpush"))
				}
				if logged {
					c.UndoLog = new(UndoLog)
				}
				benchWithUndoLog(b, c, "LMOVE k list LEFT RIGHT", [][]byte{key})
			})
		}
	}
}
