package command

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Lists that change during a chunked transfer.
//
// A long list is usually a busy queue. The replica has a prefix of the list and receives all effects. Changes at the
// head apply correctly. Pushes at the tail land directly after the prefix, so they are counted as surplus and popped
// before the next chunk. Pops at the tail remove the surplus first, and then elements that must be resent.

// Follow accounts for an effect on the key that the replica also receives. If it returns false, the caller must
// Restart.
func (p *Pieces) Follows(row *Row, args [][]byte) bool {
	if p.of == nil || p.of.Type() != store.TypeList {
		// These edits change each member independently, so they can interleave with chunks in hash order.
		return p.loose && (row.Edit == editMembers || row.Edit == editDeleteFields || row.Edit == editExpiry)
	}
	n := 1 // count of a pop
	if len(args) == 3 {
		if count, ok := store.ParseInt(args[2]); ok {
			n = int(count)
		}
	}
	switch row.Edit {
	case editExpiry:
	case editPushHead:
		p.at += len(args) - 2
	case editPushTail:
		p.strays += len(args) - 2
	case editPopHead:
		p.at -= n
	case editPopTail:
		strays := min(n, p.strays)
		p.at, p.strays = p.at-(n-strays), p.strays-strays
	case editTrim:
		return p.trimmed(args[2], args[3])
	default:
		return false
	}
	return p.at > 0 // otherwise the replica may have lost the key, or too many elements
}

// RolledBack must be called when effects passed to Follow may have been rolled back.
func (p *Pieces) Undone() {
	if p.of != nil && p.of.Type() == store.TypeList {
		p.Restart()
	}
}

// followTrim is Follow for LTRIM. Negative indexes, except an end of -1, select other elements on the replica.
func (p *Pieces) trimmed(from, to []byte) bool {
	first, ok := store.ParseInt(from)
	last, ok2 := store.ParseInt(to)
	if !ok || !ok2 || first < 0 || last < -1 || first >= int64(p.at) {
		return false
	}
	if has := p.at + p.strays; last >= 0 && last < int64(has) {
		has = int(last) + 1
		p.at, p.strays = min(p.at, has), max(0, has-p.at)
	}
	p.at -= int(first)
	return p.at > 0
}

// popSurplus emits an RPOP that removes the replica's surplus elements.
func (p *Pieces) popStrays(it store.Item, emit func(args [][]byte)) {
	if p.strays > 0 {
		emit(append(p.args[:0], popName(false), it.Key(), strconv.AppendInt(p.num[:0], int64(p.strays), 10)))
		p.strays = 0
	}
}
