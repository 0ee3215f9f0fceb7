package longscript

import (
	"slices"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

// As in Redis, a script may exceed maxmemory if it has allow-oom or has already written. The same script may run in
// this package or on an event loop, depending on load, so both must apply that rule. But here it can run for a minute,
// enough to exhaust any memory, so the exemption covers only its first writes.

// Write limits per attempt, in bytes.
const (
	// maxWritten limits all writes. Primaries buffer each one until the end, outside maxmemory.
	maxWritten = 256 << 20
	// maxExempt is how much a script may write while exempt from maxmemory. Few scripts on an event loop get that far.
	maxExempt = 8 << 20
	// minCharge is the least that a write counts toward maxExempt, since a new key takes more than its arguments.
	minCharge = 1 << 10
)

const errWritten = "ERR the script wrote more than 256 MB and was rolled back"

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
	bytes      int   // total size of the scripts' write steps
	charged    int   // bytes counted toward maxExempt
	wrote      bool  // a completed command may have written
	oomChecked []int // primaries that have passed a maxmemory check
	dirty      []int // primaries where the current script, which has no flags, wrote without a maxmemory check

	// The remaining fields describe the current command.
	row       *command.Row
	by        caller
	amplifies bool  // see command.Row.AllocatesUnbounded
	exempt    bool  // the earlier commands stayed within maxExempt
	targets   []int // primaries that were sent a write
}

func (w *writes) beginCall(row *command.Row, by caller, amplifies bool) {
	w.row, w.by, w.amplifies = row, by, amplifies
	w.exempt, w.targets = w.charged < maxExempt, w.targets[:0]
}

// admit accounts for write steps, and marks those exempt from maxmemory. It returns false beyond maxWritten.
func (w *writes) admit(steps []txn.Step, primaryOf func(slot uint16) int) bool {
	for i := range steps {
		s := &steps[i]
		if len(s.Slots) == 0 || s.Reads {
			continue
		}
		exempt, ok := w.admitWrite(primaryOf(s.Slots[0]), len(s.Command))
		if !ok {
			return false
		}
		if exempt {
			s.Command = command.WithoutDenyOOM(s.Command)
		}
	}
	return true
}

// admitWrite is admit for the part of the current command that one primary gets.
func (w *writes) admitWrite(primary, bytes int) (exempt, ok bool) {
	if w.by != byTransaction {
		if len(w.targets) == 0 && w.bytes > maxWritten {
			return false, false
		}
		w.charge(bytes)
		exempt = w.exempt && bytes < maxExempt && w.skipsOOMCheck(primary)
	}
	w.targets = appendUnique(w.targets, primary)
	return exempt, true
}

// skipsOOMCheck reports whether Redis, in this primary's position, would skip the maxmemory check.
func (w *writes) skipsOOMCheck(primary int) bool {
	return w.by == byScriptWithOOM || slices.Contains(w.oomChecked, primary) || slices.Contains(w.dirty, primary)
}

func (w *writes) charge(bytes int) {
	w.bytes += bytes
	w.charged += max(bytes, minCharge)
	if w.amplifies {
		w.charged += maxExempt
	}
}

// endCall finishes the current command. done is false if it was refused.
func (w *writes) endCall(done bool) {
	if !done {
		return
	}
	w.wrote = w.wrote || len(w.targets) > 0
	for _, primary := range w.targets {
		switch {
		case w.by == byScriptWithOOM: // maxmemory was not checked
		case w.row.Has(command.DenyOOM) && !slices.Contains(w.dirty, primary):
			w.oomChecked = appendUnique(w.oomChecked, primary)
		case w.by == byScript && w.row.Has(command.Write):
			w.dirty = appendUnique(w.dirty, primary)
		}
	}
}

// endScript ends a script's exemption, which does not extend to the transaction's next command.
func (w *writes) endScript() { w.dirty = w.dirty[:0] }

func (w *writes) any() bool { return w.wrote }

func appendUnique(primaries []int, primary int) []int {
	if slices.Contains(primaries, primary) {
		return primaries
	}
	return append(primaries, primary)
}
