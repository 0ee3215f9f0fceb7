package longscript

import (
	"slices"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

// What a script may write.
//
// A script that runs on an event loop may write beyond maxmemory if it has the flag allow-oom, or has written already, as in Redis. Whether a script runs there depends
// on how busy the machine is. So the same must hold beside the loops. Here a script has a minute, which is enough to fill any memory. So it holds only for its first writes.

// Bounds of what the scripts of one attempt write, in bytes.
const (
	// maxWritten is after how much they may begin no further write. Owners keep each write until the end, also if the next one replaces its value, and maxmemory
	// does not count that.
	maxWritten = 256 << 20
	// maxBeyond is after how much owners look at maxmemory for each write. No script writes as much in its time on an event loop, unless its values are long.
	maxBeyond = 8 << 20
	// leastCharge is what a write counts for that at least: a new key takes more than its arguments.
	leastCharge = 1 << 10
)

const errWritten = "ERR the script has written more than 256 MB, and all that it has done was taken back"

// caller says who has called a command.
type caller uint8

const (
	byTransaction     caller = iota // it is a command of the transaction itself
	byScript                        // which has no flags
	byScriptWithFlags               // which has flags, but not allow-oom
	byScriptWithOOM                 // which has the flag allow-oom
)

// writes is the account of what an attempt has written.
type writes struct {
	bytes   int   // of the steps by which scripts have written
	charged int   // see maxBeyond
	wrote   bool  // a call that is over may have changed something
	owners  []int // that had memory for a write
	dirty   []int // where the running script, which has no flags, has written although they may have no memory

	// Of the call that is under way.
	row    *command.Row
	by     caller
	beyond bool  // the earlier calls are within maxBeyond
	asked  []int // the owners that have got a write
}

func (w *writes) beginCall(row *command.Row, by caller) {
	w.row, w.by, w.beyond, w.asked = row, by, w.charged < maxBeyond, w.asked[:0]
}

// admit counts the steps of the call that write, and changes those that may go beyond maxmemory. It answers false if the call must not write.
func (w *writes) admit(steps []txn.Step, ownerOf func(slot uint16) int) bool {
	for i := range steps {
		s := &steps[i]
		if len(s.Slots) == 0 || s.Reads {
			continue
		}
		owner := ownerOf(s.Slots[0])
		if w.by != byTransaction {
			if len(w.asked) == 0 && w.bytes > maxWritten {
				return false
			}
			w.charge(len(s.Command))
			if w.beyond && len(s.Command) < maxBeyond && w.needNotLook(owner) {
				s.Command = command.DespiteMaxMemory(s.Command)
			}
		}
		w.asked = with(w.asked, owner)
	}
	return true
}

// needNotLook reports whether an owner would do the call without a look at maxmemory, if it were Redis.
func (w *writes) needNotLook(owner int) bool {
	return w.by == byScriptWithOOM || slices.Contains(w.owners, owner) || slices.Contains(w.dirty, owner)
}

func (w *writes) charge(bytes int) {
	w.bytes += bytes
	w.charged += max(bytes, leastCharge)
	if w.row.OutgrowsArgs() {
		w.charged += maxBeyond
	}
}

// endCall ends a call, which was done or refused.
func (w *writes) endCall(done bool) {
	if !done {
		return
	}
	w.wrote = w.wrote || len(w.asked) > 0
	for _, owner := range w.asked {
		switch {
		case w.by == byScriptWithOOM: // nobody has looked
		case w.row.Has(command.DenyOOM) && !slices.Contains(w.dirty, owner):
			w.owners = with(w.owners, owner)
		case w.by == byScript && w.row.Has(command.Write):
			w.dirty = with(w.dirty, owner)
		}
	}
}

// endScript forgets where a script has written. That says nothing about the next command of its transaction.
func (w *writes) endScript() { w.dirty = w.dirty[:0] }

// any reports whether a call that is over may have changed something.
func (w *writes) any() bool { return w.wrote }

func with(owners []int, owner int) []int {
	if slices.Contains(owners, owner) {
		return owners
	}
	return append(owners, owner)
}
