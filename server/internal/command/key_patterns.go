package command

import "github.com/ringcache/ringcache/server/internal/command/acl"

// KeyPatterns describes a command that reads keys which its options name by patterns, as SORT does with BY and GET.
// The arguments of its functions may be malformed.
type KeyPatterns struct {
	// FirstLookup returns the first option that reads other keys, or "".
	FirstLookup func(args [][]byte) string
	// LeaveSlot reports whether a pattern may name keys outside the slot of the command's first key.
	LeaveSlot func(args [][]byte, slotOf func(key []byte) uint16) bool
	// FromScript returns arguments that make a call behave as if a script had made it.
	FromScript func(args [][]byte) [][]byte
}

// SortRefusal returns the error for a SORT that looks up keys by a BY or GET pattern, unless user may read all keys. It
// returns "" for all other calls. As in Redis, this is an error of the command, which ACL DRYRUN and ACL LOG ignore.
func SortRefusal(user *acl.User, row *Row, args [][]byte) string {
	if !row.Has(readsPatterns) {
		return ""
	}
	option := row.Patterns.FirstLookup(args)
	if option == "" || MayReadAnyKey(user, row, args) {
		return ""
	}
	return "ERR " + option + " option of SORT denied due to insufficient ACL permissions."
}

// NeedsUndeclaredKeys reports whether a command or transaction has a SORT whose BY or GET pattern may name keys outside
// the sorted key's slot.
func (t *Table) NeedsUndeclaredKeys(row *Row, args [][]byte, slotOf func(key []byte) uint16) bool {
	switch {
	case !row.Has(MovableKeys):
		return false
	case row.IsTransaction():
		p := readPlan(args)
		if len(p.plan) == 0 || p.plan[0]&planUndeclaredKeys == 0 {
			return false
		}
		for p.next() {
			if row := t.plannedRow(&p); !p.watched() && row != nil && row.Has(readsPatterns) && t.NeedsUndeclaredKeys(row, p.args, slotOf) {
				return true
			}
		}
		return false
	case !row.Has(readsPatterns):
		return false
	}
	return row.Patterns.LeaveSlot(args, slotOf)
}

// ArgsFromScript adapts a script's command for a distributed transaction, whose participants are not in script mode.
func (r *Row) ArgsFromScript(args [][]byte) [][]byte {
	if !r.Has(readsPatterns) || !r.ArityOK(len(args)) {
		return args
	}
	return r.Patterns.FromScript(args)
}
