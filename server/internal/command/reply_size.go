package command

import (
	"bytes"
	"slices"
)

// replyData says when the reply to a write may hold stored values.
type replyData uint8

const (
	dataNever replyData = iota
	dataWithGet
	dataAlways
)

func replyDataOf(r *Row) replyData {
	switch r.Name {
	case "incr", "incrby", "incrbyfloat", "increx", "decr", "decrby", "hincrby", "hincrbyfloat", "zincrby", "setbit", "bitfield":
		return dataNever // only numbers
	case "set":
		return dataWithGet
	case "xclaim", "xautoclaim": // their key specs do not say so
		return dataAlways
	}
	if r.Has(Write) && slices.ContainsFunc(r.Specs, func(s KeySpec) bool { return s.Flags&KeyAccess != 0 }) {
		return dataAlways
	}
	return dataNever
}

// ReturnsData reports whether the call is a write whose reply may hold stored values.
func (r *Row) ReturnsData(args [][]byte) bool {
	if r.replyData == dataWithGet {
		return len(args) > 3 && slices.ContainsFunc(args[3:], isGetOption)
	}
	return r.replyData == dataAlways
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
