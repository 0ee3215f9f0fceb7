package replication

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/ringcache/ringcache/ring"
)

// MaxRecord is the size in bytes of the longest record that a [Splitter] accepts.
const MaxRecord = math.MaxInt32

// Splitter divides the records of a [Recorder] with one snapshot into partitions of adjacent slots. A [Loader] that
// wants only slots of one partition needs only the records of that partition.
type Splitter struct {
	txn    []byte // the last recordTxn
	hasTxn []bool // by partition: it has received that record
}

// NewSplitter returns a splitter for a number of partitions that divides ring.Slots.
func NewSplitter(partitions int) *Splitter { return &Splitter{hasTxn: make([]bool, partitions)} }

// Split passes the whole records at the start of p to emit, and returns their total size. end is the index in p from
// which the record counts as written. emit must not retain the record. Split's own errors wrap ErrRecord.
func (s *Splitter) Split(p []byte, emit func(partition int, record []byte, end int) error) (used int, err error) {
	for {
		size, err := recordSize(p[used:])
		if err != nil || size == 0 || size > len(p)-used {
			return used, err
		}
		raw := p[used : used+size]
		rec, _, err := parseRecord(raw)
		if err != nil {
			return used, err
		}
		used += size
		switch partition := int(rec.slot) * len(s.hasTxn) / ring.Slots; rec.kind {
		case recordSnapshotEnd: // it only hides later snapshots
		case recordTxn:
			s.txn = append(s.txn[:0], raw...)
			clear(s.hasTxn)
		default:
			if len(s.txn) > 0 && !s.hasTxn[partition] && rec.isEntry() {
				s.hasTxn[partition], err = true, emit(partition, s.txn, used)
			}
			if err == nil {
				err = emit(partition, raw, used)
			}
		}
		if err != nil {
			return used, err
		}
	}
}

// isEntry reports whether the record may refer to the last recordTxn.
func (r *logRecord) isEntry() bool {
	return r.kind == recordChange && len(r.frames) >= headerSize && frameType(r.frames[4]) != frameEffect
}

// recordSize returns the size of the first record in p, or 0 if its header is incomplete.
func recordSize(p []byte) (int, error) {
	header, length := 3, uint64(0)
	for range 3 { // term, seq, length
		if header >= len(p) {
			return 0, nil
		}
		var n int
		if length, n = binary.Uvarint(p[header:]); n == 0 {
			return 0, nil
		} else if n < 0 {
			return 0, fmt.Errorf("%w: overlong number", ErrRecord)
		}
		header += n
	}
	if length > MaxRecord-maxRecordHeader {
		return 0, fmt.Errorf("%w: a length of %d bytes", ErrRecord, length)
	}
	return header + int(length), nil
}
