package persistence

import (
	"context"
	"sync"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// DataSize describes keys that a node is going to load.
type DataSize struct {
	Keys       int64
	PlainBytes int64 // of the names and values, without compression
	FileBytes  int64 // of the same keys in an RDB file
}

const (
	// entryBytes is what a key takes in a compressed snapshot, beyond its size in an RDB file.
	entryBytes = 4
	// A journal's compression may miss one part in missedSavings of what that of an RDB file saves.
	missedSavings = 32
	// Writes get one part in headroomDivisor of a snapshot's size between two compactions.
	headroomDivisor = 4
)

// SpaceNeeded returns the free bytes with which a single node can load the keys, accept overwrites without end, and
// SAVE repeatedly, on a disk of total bytes. The files that the keys come from stay, and do not count as free.
func SpaceNeeded(d DataSize, total int64) int64 {
	snapshot := d.FileBytes + entryBytes*d.Keys + max(0, d.PlainBytes-d.FileBytes)/missedSavings + snapshotOverhead
	scratch := withMargin(snapshot) // for a compaction or a save, which take turns
	return d.FileBytes + snapshot + scratch + snapshot/headroomDivisor + (writeReserves+1)*journal.ReserveOf(total)
}

const (
	// The bytes of a DUMP payload's version and checksum, and of an expiry time in an RDB file.
	payloadFooter, expiryBytes = 10, 9
	// maxCompressedString is the longest string that a node compresses in an RDB file.
	maxCompressedString = 1 << 20
)

// Sizer is a [transfer.Inspector] that adds up the DataSize of a dry run.
type Sizer struct {
	mu   sync.Mutex
	size DataSize
}

// Size returns the size of the keys so far.
func (s *Sizer) Size() DataSize {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size
}

// Key implements transfer.Inspector.
func (s *Sizer) Key(_ context.Context, e *transfer.Entry, estimate int64) (memory int64, err error) {
	name, stored := int64(len(e.Key)), int64(e.Payload.Len())-payloadFooter
	if e.Type == "string" && e.Size > maxCompressedString {
		stored = e.Size
	}
	if e.ExpireAt != 0 {
		stored += expiryBytes
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.size.Keys++
	s.size.PlainBytes += name + e.Size
	s.size.FileBytes += 1 + name + stored // 1 is the name's length
	return estimate, nil
}

// Library implements transfer.Inspector. Functions are part of the cluster's state, for which the reserve is.
func (s *Sizer) Library(context.Context, string) error { return nil }
