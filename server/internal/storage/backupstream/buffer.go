package backupstream

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// blockBytes is the usual size of a block. A longer record gets a block of its own.
	blockBytes = 256 << 10
	// maxReadBytes limits the result of a read. Even in base64, for an older node, it must fit rpc.MaxReplySize.
	maxReadBytes = 1 << 20
	// stallTimeout is how long writes wait for a reader that acknowledges nothing. It may have been killed.
	stallTimeout = time.Second
	// minReadRate is the number of bytes that a reader must acknowledge for each further second that writes wait. A
	// slower reader loses its stream, instead of imposing its pace on all clients.
	minReadRate = 4 << 20
)

var errOverflow = errors.New("the backup has fallen too far behind the writes")

// buffer holds the records that the reader has not acknowledged. It implements replication.Sink, and never waits for
// the reader. Blocks are not reused, so the result of a read stays valid without a copy.
//
// While it is half full, it holds new writes, so that they slow down to the pace of the reader: see minReadRate.
type buffer struct {
	limit      int           // bytes of blocks, not counting the longest, so that a value of any size fits
	filled     chan struct{} // a block is full, or the buffer has failed; capacity 1
	holdWrites func(bool)

	mu struct {
		sync.Mutex // precedes only the queues of event loops
		blocks     [][]byte
		allocated  int   // capacity of the blocks
		longest    int   // capacity of the longest block when the last was added
		base       int64 // offset of the first block
		acked, end int64
		err        error
		holding    bool
		holdBudget time.Duration // how much longer writes may wait, as of updatedAt
		updatedAt  time.Time
	}
}

func newBuffer(limit int, holdWrites func(bool)) *buffer {
	b := &buffer{limit: limit, filled: make(chan struct{}, 1), holdWrites: holdWrites}
	b.mu.holdBudget = stallTimeout
	return b
}

// updateHold starts or stops holding writes. The caller must hold the lock.
func (b *buffer) updateHold() {
	now := time.Now()
	if b.mu.holding {
		b.mu.holdBudget -= now.Sub(b.mu.updatedAt)
	}
	b.mu.holdBudget, b.mu.updatedAt = min(b.mu.holdBudget, stallTimeout), now
	if hold := b.mu.allocated-b.mu.longest > b.limit/2 && b.mu.holdBudget > 0; hold != b.mu.holding {
		b.mu.holding = hold
		b.holdWrites(hold)
	}
}

// nearlyFull reports whether the remaining space must be left to the writes that are under way.
func (b *buffer) nearlyFull() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.allocated > b.limit-maxUnreadBytes
}

// Reserve implements replication.Sink.
func (b *buffer) Reserve(n int) []byte {
	b.mu.Lock()
	if last := len(b.mu.blocks) - 1; last >= 0 {
		if block := b.mu.blocks[last]; n <= cap(block)-len(block) {
			return block[len(block):]
		}
		b.signal()
	}
	size := max(n, blockBytes)
	longest := size
	for _, block := range b.mu.blocks {
		longest = max(longest, cap(block))
	}
	if b.mu.allocated+size-longest > b.limit {
		b.failLocked(errOverflow)
	}
	if b.mu.err != nil {
		return nil
	}
	block := make([]byte, 0, size)
	b.mu.blocks, b.mu.allocated = append(b.mu.blocks, block), b.mu.allocated+size
	b.mu.longest = longest
	b.updateHold()
	return block
}

// Commit implements replication.Sink.
func (b *buffer) Commit(n int) {
	if n > 0 {
		last := &b.mu.blocks[len(b.mu.blocks)-1]
		*last, b.mu.end = (*last)[:len(*last)+n], b.mu.end+int64(n)
	}
	b.mu.Unlock()
}

// Fail implements replication.Sink. It frees all blocks.
func (b *buffer) Fail(why error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failLocked(why)
}

func (b *buffer) failLocked(why error) {
	if b.mu.err == nil {
		b.mu.err, b.mu.blocks, b.mu.allocated = why, nil, 0
		b.updateHold()
		b.signal()
	}
}

func (b *buffer) signal() {
	select {
	case b.filled <- struct{}{}:
	default:
	}
}

// state returns the offset after the last record, and how many bytes before it are unacknowledged. It also notices a
// stalled reader, so it must be called regularly.
func (b *buffer) state() (end, unread int64, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.updateHold()
	return b.mu.end, b.mu.end - b.mu.acked, b.mu.err
}

// read acknowledges the bytes before offset, and returns those that follow. They may end inside a record.
func (b *buffer) read(offset int64) (pieces [][]byte, size int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.mu.err != nil:
		return nil, 0, b.mu.err
	case offset < b.mu.acked || offset > b.mu.end:
		return nil, 0, fmt.Errorf("offset %d is not between %d and %d", offset, b.mu.acked, b.mu.end)
	}
	b.mu.holdBudget += time.Duration(offset-b.mu.acked) * (time.Second / minReadRate)
	b.mu.acked = offset
	for len(b.mu.blocks) > 0 {
		first := b.mu.blocks[0]
		if offset < b.mu.base+int64(len(first)) || len(b.mu.blocks) == 1 && cap(first) == blockBytes {
			break
		}
		b.mu.base, b.mu.allocated = b.mu.base+int64(len(first)), b.mu.allocated-cap(first)
		b.mu.blocks[0], b.mu.blocks = nil, b.mu.blocks[1:]
	}
	b.updateHold()
	skip := int(offset - b.mu.base)
	for _, block := range b.mu.blocks {
		if piece := block[skip:min(len(block), skip+maxReadBytes-size)]; len(piece) > 0 {
			pieces, size = append(pieces, piece), size+len(piece)
		}
		skip = 0
	}
	return pieces, size, nil
}
