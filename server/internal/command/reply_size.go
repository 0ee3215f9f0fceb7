package command

import (
	"bytes"
	"slices"
)

// Returns says whether a reply may hold stored values, and so be of any size.
type Returns uint8

// The kinds of replies.
const (
	ReturnsDefault     Returns = iota // a read may return values, and so may a write that has a key spec with KeyAccess
	ReturnsNumbers                    // only numbers, whatever the key specs say
	ReturnsValues                     // for a write: values, whatever the key specs say
	ReturnsValuesIfGet                // for a write: values only with the option GET, from argument 3 on
)

// resolveReturns applies ReturnsDefault to a write, so that no call has to read the key specs.
func (r *Row) resolveReturns() {
	accesses := slices.ContainsFunc(r.Specs, func(s KeySpec) bool { return s.Flags&KeyAccess != 0 })
	if r.Returns == ReturnsDefault && r.Has(Write) && accesses {
		r.Returns = ReturnsValues
	}
}

// mayReturnData reports whether ReturnsData is true for any call.
func (r *Row) mayReturnData() bool {
	return r.Returns == ReturnsValues || r.Returns == ReturnsValuesIfGet
}

// ReturnsData reports whether the call is a write whose reply may hold stored values.
func (r *Row) ReturnsData(args [][]byte) bool {
	if r.Returns == ReturnsValuesIfGet {
		return len(args) > 3 && slices.ContainsFunc(args[3:], isGetOption)
	}
	return r.Returns == ReturnsValues
}

// isGetOption compares only a prefix, because an option ends at a NUL.
func isGetOption(arg []byte) bool { return len(arg) >= 3 && bytes.EqualFold(arg[:3], []byte("get")) }

// HasBoundedReply reports whether the size of a request limits that of its reply, whatever is stored. That is known of
// publishes, of writes that return no data, and of transactions that consist of those.
func (t *Table) HasBoundedReply(row *Row, args [][]byte) bool {
	if !row.IsTransaction() {
		return row.hasBoundedReply(args)
	}
	p := readPlan(args)
	for p.next() {
		if p.watched() {
			continue
		}
		if called := t.Lookup(p.args); called == nil || !called.hasBoundedReply(p.args) {
			return false
		}
	}
	return !p.malformed
}

func (r *Row) hasBoundedReply(args [][]byte) bool {
	plainWrite := r.Flags&(Write|scripted) == Write && len(r.Specs) > 0
	return plainWrite && !r.ReturnsData(args) || r.Has(publishes)
}
