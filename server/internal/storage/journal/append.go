package journal

import (
	"context"
	"errors"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

const (
	// blockBytes is the capacity of a block in memory. A longer record gets a block of its own.
	blockBytes = 256 << 10
	// spareBlocks is how many written blocks are kept for reuse.
	spareBlocks = 8
	// writeDelay is how long a record that nobody waits for stays in memory, to share a write with others.
	writeDelay = 5 * time.Millisecond
	// writeThroughDelay replaces it in write-through mode, where the writer rarely finds anything left to write.
	writeThroughDelay = spaceInterval
	// lagBytes is how many bytes may wait for the writer before replies wait too, whatever the policy.
	lagBytes = 16 << 20
)

var errOverflow = errors.New("the disk is too slow for the writes, which have exceeded replica-buffer")

// operation is the writer's next piece of work: a block to write, or a function to run.
type operation struct {
	block []byte // starts with space for its header
	run   func() error
	done  chan error // receives the result of run
}

// buffer holds the work that the writer has not taken yet.
type buffer struct {
	queue   []operation
	block   []byte // being filled; it follows queue
	spare   [][]byte
	bytes   int // of all records that are not written yet
	longest int // of those records
	held    int // capacity of the blocks that are not written yet
}

// enqueue ends the current block, and then adds op, if any.
func (b *buffer) enqueue(op ...operation) {
	if b.block != nil {
		b.queue, b.block = append(b.queue, operation{block: b.block}), nil
	}
	for i := range op {
		b.held += cap(op[i].block)
	}
	b.queue = append(b.queue, op...)
}

func (b *buffer) startBlock(space int) {
	if last := len(b.spare) - 1; last >= 0 && blockHeaderSize+space <= blockBytes {
		b.block, b.spare = b.spare[last], b.spare[:last]
	} else {
		b.block = make([]byte, blockHeaderSize, max(blockBytes, blockHeaderSize+space))
	}
	b.held += cap(b.block)
}

// written accounts for a block that has left memory.
func (b *buffer) written(block []byte) {
	b.held -= cap(block)
	if b.bytes -= len(block) - blockHeaderSize; cap(block) > b.longest {
		b.longest = 0
	}
	if cap(block) == blockBytes && len(b.spare) < spareBlocks {
		b.spare = append(b.spare, block[:blockHeaderSize])
	}
}

func (b *buffer) drop() {
	for _, op := range b.queue {
		op.finish(errInterrupted)
	}
	*b = buffer{}
}

func (op operation) isFunction() bool { return op.run != nil }

func (op *operation) finish(err error) {
	if op.done != nil {
		op.done <- err
	}
}

// Reserve takes the journal's lock, and returns an empty slice with space for at least n bytes of records, or nil if
// the journal drops them. Commit must follow in either case. The records survive a crash together, or not at all.
func (j *Journal) Reserve(n int) []byte {
	j.mu.Lock()
	b := &j.mu.buffer
	if b.longest = max(b.longest, n); j.mu.recording && b.bytes+n-b.longest > j.opt.MaxBuffered {
		j.fail(errOverflow)
	}
	if !j.mu.recording {
		return nil
	}
	if cap(b.block)-len(b.block) < n {
		if b.block != nil {
			b.enqueue()
			j.wakeWriter()
		}
		b.startBlock(n)
	}
	return b.block[len(b.block):]
}

// Commit appends the first n bytes of the result of Reserve, and releases the lock.
func (j *Journal) Commit(n int) {
	mu := &j.mu
	if mu.recording {
		if mu.synced == mu.end {
			mu.dirtySince = clock.Mono()
		}
		if !mu.timerSet {
			j.startTimer()
		}
		mu.block, mu.bytes = mu.block[:len(mu.block)+n], mu.bytes+n
		mu.counters.Appended += uint64(n)
		if mu.counters.Appended >= mu.checkAt {
			j.checkQuota()
		}
		if mu.bytes > min(lagBytes, j.opt.MaxBuffered/4) {
			j.beginLag()
			j.mayBeFull.Store(mu.bytes > j.opt.MaxBuffered/2)
		}
	}
	mu.end += uint64(max(n, 1))
	if (mu.lagging || j.Policy() == Always || mu.mode == Failed) && j.want(false) {
		j.syncNeeded.Store(mu.end)
	} else if mu.writeThrough && mu.waits {
		j.writeNeeded.Store(mu.end)
	}
	mu.Unlock()
}

func (j *Journal) startTimer() {
	if j.mu.timerSet = true; j.mu.writeThrough {
		j.timer.Reset(writeThroughDelay)
	} else {
		j.timer.Reset(writeDelay)
	}
}

// Full reports whether new writes must wait, because half of Options.MaxBuffered is in use. Delayed replies do not stop
// a client that sends without waiting for them. Full takes the lock only after that limit was reached.
func (j *Journal) Full() bool { return j.mayBeFull.Load() && j.checkFull() }

// Buffered returns the memory of the records that are not written yet.
func (j *Journal) Buffered() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.held
}

func (j *Journal) checkFull() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	full := j.mu.bytes > j.opt.MaxBuffered/2
	j.mayBeFull.Store(full)
	return full
}

func (j *Journal) beginLag() {
	if !j.mu.lagging && j.mu.mode != Failed {
		j.mu.lagging = true
		j.mu.counters.Delays++
	}
}

// want makes Needed cover all records so far, and reports whether the state lets anything wait.
func (j *Journal) want(sync bool) bool {
	if !j.mu.waits && !j.mu.lagging {
		return false
	}
	if sync || j.Policy() != Never {
		j.mu.wantSynced = j.mu.end
	}
	j.needed.Store(j.mu.end)
	return true
}

// Want raises Needed to all records so far. They are synced without delay or, with the policy Never, only written.
func (j *Journal) Want() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.want(false)
}

// Require is like Want, but syncs with any policy. It returns Needed.
func (j *Journal) Require() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.synced < j.mu.end && j.mu.wantSynced < j.mu.end {
		j.mu.end++ // with the policy Never, the old end may be released already
	}
	j.want(true)
	return j.needed.Load()
}

// Sync waits until all records so far are synced, and reports whether they are. It gives up unless the state is OK.
func (j *Journal) Sync(ctx context.Context) bool {
	needed := j.Require()
	j.Flush()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for j.State() == OK && j.Released() < needed && ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	return j.State() == OK && j.Released() >= needed
}

// Needed returns the offset that Released must reach, so that the records which need the disk are on it: all of them
// with the policy Always, and otherwise those before the last Want or Require. It takes no lock.
func (j *Journal) Needed() uint64 { return j.needed.Load() }

// ReplyNeeded returns the offset that ReplyReleased must reach for the reply to a plain command. That waits like Needed
// with the policy Always, while the disk lags, or if the journal has failed. Otherwise it waits only in write-through
// mode, and the caller must see to the write: see RepliesAwaitWrite. It takes no lock.
func (j *Journal) ReplyNeeded() uint64 { return max(j.syncNeeded.Load(), j.writeNeeded.Load()) }

// ReplyReleased returns the offset up to which no reply to a plain command waits. It takes no lock.
func (j *Journal) ReplyReleased() uint64 { return j.replyReleased.Load() }

// Released returns the offset up to which nothing waits for the disk. It takes no lock.
func (j *Journal) Released() uint64 { return j.released.Load() }

// Flush starts to write, if something waits for that. A caller that appends in batches calls it after each.
func (j *Journal) Flush() {
	if j.Needed() > j.Released() {
		j.wakeWriter()
	}
}
