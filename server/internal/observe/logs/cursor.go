package logs

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
)

const (
	// Start is the cursor of a reader who has seen no line yet.
	Start = "start"
	// maxCursorRuns bounds a cursor. A run takes about 20 bytes in it, and the query of a view has room for all of them.
	maxCursorRuns = 4096
)

var errCursor = errors.New(`"after" must be the cursor of an earlier answer, or "` + Start + `"`)

// cursor says how far a reader has come in each run. It holds no times, because clocks differ and lines arrive late. It means the same
// at every node, so a reader can go on at another one.
type cursor map[uint64]place

// String encodes the cursor: for each run, its name in eight bytes and its place as varints.
func (c cursor) String() string {
	if len(c) == 0 {
		return Start
	}
	var b []byte
	for _, run := range slices.Sorted(maps.Keys(c)) {
		b = binary.LittleEndian.AppendUint64(b, run)
		for _, n := range c[run] {
			b = binary.AppendUvarint(b, n)
		}
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// parseCursor decodes what String has made.
func parseCursor(text string) (cursor, error) {
	const runBytes = 8
	c := cursor{}
	if text == Start {
		return c, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return nil, errCursor
	}
	for len(b) > 0 {
		if len(b) < runBytes || len(c) == maxCursorRuns {
			return nil, errCursor
		}
		run, at := binary.LittleEndian.Uint64(b), place{}
		b = b[runBytes:]
		for i := range at {
			n, size := binary.Uvarint(b)
			if size <= 0 {
				return nil, errCursor
			}
			at[i], b = n, b[size:]
		}
		c[run] = at
	}
	return c, nil
}

// trim keeps the cursor within its bound. It first forgets runs that no node has named. As long as there is room they stay, because a
// node that hangs comes back with the same run.
func (c cursor) trim(named map[uint64]*gathered) {
	maps.DeleteFunc(c, func(run uint64, _ place) bool { return len(c) > maxCursorRuns && named[run] == nil })
	maps.DeleteFunc(c, func(uint64, place) bool { return len(c) > maxCursorRuns })
}
