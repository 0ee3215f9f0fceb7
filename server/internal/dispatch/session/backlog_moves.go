package session

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
)

// A group commit runs consecutive identical list moves between nodes in two rounds, whichever clients sent them. A
// batch that mixes such moves with other commands on their slots takes a round for each move. So with more backlogs
// than this, whose clients may share a queue, a batch ends before it would mix them.
const maxBacklogsMixingMoves = 8

// mixesMoves reports whether two different requests share a slot, and one of them is a list move between nodes.
func mixesMoves(a, b *backlogEntry, spansNodes func(slots []uint16) bool) bool {
	isMove := func(e *backlogEntry) bool {
		return e.Request.row.Strategy == command.MoveElement && spansNodes(e.Slots)
	}
	if !isMove(a) && !isMove(b) || bytes.Equal(a.Request.raw, b.Request.raw) {
		return false
	}
	return slices.ContainsFunc(a.Slots, func(slot uint16) bool { return slices.Contains(b.Slots, slot) })
}
