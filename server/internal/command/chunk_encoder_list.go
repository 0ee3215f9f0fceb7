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

// Follow accounts for an effect on the key that the replica also receives. If it returns false, call Restart.
func (ce *ChunkEncoder) Follow(row *Row, args [][]byte) bool {
	if ce.object == nil || ce.object.Type() != store.TypeList {
		// These edits change each member independently, so they can interleave with chunks in hash order.
		return ce.hashOrder && (row.Edit == editMembers || row.Edit == editDeleteFields || row.Edit == editExpiry)
	}
	n := 1 // the number of elements removed, if the effect is a pop
	if len(args) == 3 {
		if count, ok := store.ParseInt(args[2]); ok {
			n = int(count)
		}
	}
	switch row.Edit {
	case editExpiry:
	case editPushHead:
		ce.sent += len(args) - 2
	case editPushTail:
		ce.surplus += len(args) - 2
	case editPopHead:
		ce.sent -= n
	case editPopTail:
		surplus := min(n, ce.surplus)
		ce.sent, ce.surplus = ce.sent-(n-surplus), ce.surplus-surplus
	case editTrim:
		return ce.followTrim(args[2], args[3])
	default:
		return false
	}
	return ce.sent > 0 // if nothing sent remains, the replica's list may be gone or wrong
}

// RolledBack must be called when effects passed to Follow may have been rolled back.
func (ce *ChunkEncoder) RolledBack() {
	if ce.object != nil && ce.object.Type() == store.TypeList {
		ce.Restart()
	}
}

// followTrim is Follow for LTRIM. Negative indexes, except an end of -1, select other elements on the replica.
func (ce *ChunkEncoder) followTrim(from, to []byte) bool {
	first, ok := store.ParseInt(from)
	last, ok2 := store.ParseInt(to)
	if !ok || !ok2 || first < 0 || last < -1 || first >= int64(ce.sent) {
		return false
	}
	if has := ce.sent + ce.surplus; last >= 0 && last < int64(has) {
		has = int(last) + 1
		ce.sent, ce.surplus = min(ce.sent, has), max(0, has-ce.sent)
	}
	ce.sent -= int(first)
	return ce.sent > 0
}

// popSurplus emits an RPOP that removes the replica's surplus elements.
func (ce *ChunkEncoder) popSurplus(it store.Item, emit func(args [][]byte)) {
	if ce.surplus > 0 {
		emit(append(ce.args[:0], popName(false), it.Key(), strconv.AppendInt(ce.num[:0], int64(ce.surplus), 10)))
		ce.surplus = 0
	}
}
