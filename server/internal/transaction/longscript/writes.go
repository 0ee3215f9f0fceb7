package longscript

import (
	"slices"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

// As in Redis, a script may exceed maxmemory if it has allow-oom or has already written. Load decides whether a script
// runs here or on an event loop, so the same rule must apply. But here it has a minute, enough to exhaust any memory,
// so the exemption covers only its first writes.

// Write limits per attempt, in bytes.
const (
	// maxWritten limits all writes. Primaries buffer each one until the end, outside maxmemory.
	maxWritten = 256 << 20
	// maxExempt ends the exemption from maxmemory. On an event loop, only a script with long values gets that far.
	maxBeyond = 8 << 20
	// minCharge is the least that a write counts toward maxExempt, since a new key takes more than its arguments.
	leastCharge = 1 << 10
)

const errWritten = "ERR the script has written more than 256 MB, and all that it has done was taken back"

// caller says who has called a command.
type caller uint8

const (
	byTransaction     caller = iota // a command queued by MULTI
	byScript                        // a script without flags
	byScriptWithFlags               // a script with flags, but not allow-oom
	byScriptWithOOM                 // a script with allow-oom
)

// writes accounts for an attempt's writes.
type writes struct {
	bytes   int   // total size of the scripts' write steps
	charged int   // see maxExempt
	wrote   bool  // a completed command may have written
	owners  []int // primaries that have passed a maxmemory check
	dirty   []int // primaries where the current, flagless script wrote without such a check

	// The remaining fields describe the current command.
	row    *command.Row
	by     caller
	beyond bool  // the earlier commands stayed within maxExempt
	asked  []int // primaries that were sent a write
}

func (w *writes) beginCall(row *command.Row, by caller) {
	w.row, w.by, w.beyond, w.asked = row, by, w.charged < maxBeyond, w.asked[:0]
}

// admit accounts for write steps, and marks those exempt from maxmemory. It returns false beyond maxWritten.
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
				s.Command = command.WithoutDenyOOM(s.Command)
			}
		}
		w.asked = with(w.asked, owner)
	}
	return true
}

// skipsOOMCheck reports whether Redis, in this primary's position, would skip the maxmemory check.
func (w *writes) needNotLook(owner int) bool {
	return w.by == byScriptWithOOM || slices.Contains(w.owners, owner) || slices.Contains(w.dirty, owner)
}

func (w *writes) charge(bytes int) {
	w.bytes += bytes
	w.charged += max(bytes, leastCharge)
	if w.row.AllocatesUnbounded() {
		w.charged += maxBeyond
	}
}

// endCall finishes the current command. done is false if it was refused.
func (w *writes) endCall(done bool) {
	if !done {
		return
	}
	w.wrote = w.wrote || len(w.asked) > 0
	for _, owner := range w.asked {
		switch {
		case w.by == byScriptWithOOM: // maxmemory was not checked
		case w.row.Has(command.DenyOOM) && !slices.Contains(w.dirty, owner):
			w.owners = with(w.owners, owner)
		case w.by == byScript && w.row.Has(command.Write):
			w.dirty = with(w.dirty, owner)
		}
	}
}

// endScript ends a script's exemption, which does not extend to the transaction's next command.
func (w *writes) endScript() { w.dirty = w.dirty[:0] }

func (w *writes) any() bool { return w.wrote }

func with(owners []int, owner int) []int {
	if slices.Contains(owners, owner) {
		return owners
	}
	return append(owners, owner)
}
