package bloom

import (
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
)

// A scan copies a large filter as a client would, with BF.LOADCHUNK. The first chunk creates a copy with the right
// counts and without any bit set. No later chunk can change the counts, so the patch for a new item is BF.MADD.
//
// The receiver also finds that item new, because the copy never has a bit set that the filter lacked at that point: all
// patches precede the next chunk. So it sets the same bits, counts alike, and adds the same sub-filters. Clients' own
// commands would not do, since they also name items that the filter contains and the copy does not yet.

const loadChunkName = "BF.LOADCHUNK"

var _ command.ChunkedType = Type{}

// CanChunk implements [command.ChunkedType]. Unlike RESTORE, BF.LOADCHUNK refuses counts that do not add up.
func (Type) CanChunk(value []byte) bool {
	_, _, err := parseFirstChunk(filter(value).firstChunk())
	return err == nil
}

// Chunk implements [command.ChunkedType]. A position is an iterator of BF.SCANDUMP.
func (Type) Chunk(value []byte, position int64, limit int) (name string, args [][]byte, next int64) {
	chunk, next := filter(value).chunkAfter(position, limit)
	args = [][]byte{strconv.AppendInt(nil, next, 10), chunk}
	if from, to := filter(value).locate(next); from == to {
		next = 0
	}
	return loadChunkName, args, next
}

// patchItem reports a new item. A patch has few enough items for the limits of any filter.
func patchItem(v *command.Value, item []byte) { v.Patch("BF.MADD", fewItems, item) }

// patchBits reports that bits were loaded from a position on. That includes bits that the scan has not reached, since
// the copy may have some of them set.
func patchBits(v *command.Value, position int64, bits []byte) {
	const patchBytes = 64 << 10
	var digits [20]byte
	for part := range slices.Chunk(bits, patchBytes) {
		position += int64(len(part))
		v.Patch(loadChunkName, 2, strconv.AppendInt(digits[:0], position, 10), part)
	}
}
