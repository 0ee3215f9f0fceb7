package command

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Lists that change while they are sent in pieces.
//
// A long list is mostly a queue, and changes all the time at its ends. The copy has the first elements of the list, and gets all effects. Those at the left
// end do to it what they do to the list. What is pushed at the right end lands behind what the copy has, where it does not belong. So it is counted, and popped
// before the next piece. A pop at the right end takes these elements first, and then some that have to be sent again.

// Follows reports whether the pieces can go on after an effect on their key, which the copy gets too. Otherwise the caller must call Restart.
func (p *Pieces) Follows(row *Row, args [][]byte) bool {
	if p.of == nil || p.of.Type() != store.TypeList {
		// These edits change each member independently, so they may come between pieces that are sent in hash order.
		return p.loose && (row.Edit == editMembers || row.Edit == editDeleteFields || row.Edit == editExpiry)
	}
	n := 1 // of a pop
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
	return p.at > 0 // else the copy may have lost its key, or more than it should
}

// Undone says that effects may have been taken back for which Follows was called.
func (p *Pieces) Undone() {
	if p.of != nil && p.of.Type() == store.TypeList {
		p.Restart()
	}
}

// trimmed is Follows for LTRIM. A position that counts from the right end means something else at the copy, unless it is that of the last element.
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

// popStrays emits the effect that takes from the copy of a list what does not belong there.
func (p *Pieces) popStrays(it store.Item, emit func(args [][]byte)) {
	if p.strays > 0 {
		emit(append(p.args[:0], popName(false), it.Key(), strconv.AppendInt(p.num[:0], int64(p.strays), 10)))
		p.strays = 0
	}
}
