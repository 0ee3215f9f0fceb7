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
	// maxCursorRuns keeps a cursor, at about 20 bytes per run, within the size limit of a view query.
	maxCursorRuns = 4096
)

var errCursor = errors.New(`"after" must be the cursor of an earlier answer, or "` + Start + `"`)

// cursor is a reader's position in each process's log, by run ID. It holds no timestamps, because clocks differ and
// lines arrive late. It is valid on every node, so a reader can switch nodes.
type cursor map[uint64]position

// String encodes each run as an 8-byte ID followed by its position as varints, in base64.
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

// parseCursor is the inverse of cursor.String.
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
		run, at := binary.LittleEndian.Uint64(b), position{}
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

// trim enforces maxCursorRuns, first dropping the runs that no node reported. Below the limit such runs are kept,
// because a hung node comes back with the same run.
func (c cursor) trim(named map[uint64]*mergedRun) {
	maps.DeleteFunc(c, func(run uint64, _ position) bool { return len(c) > maxCursorRuns && named[run] == nil })
	maps.DeleteFunc(c, func(uint64, position) bool { return len(c) > maxCursorRuns })
}
