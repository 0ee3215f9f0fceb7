package journal

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

const (
	// syncInterval is the age at which the policy EverySecond syncs a record.
	syncInterval = time.Second
	// maxLag is the age of an unsynced record at which replies wait for the disk. With watchInterval, it bounds what
	// the policy EverySecond can lose to two seconds of acknowledged writes.
	maxLag        = 1800 * time.Millisecond
	watchInterval = 100 * time.Millisecond
	// syncBytes is how much may be written without a sync, except with the policy Never. Longer syncs would stall the
	// writer, the Raft log on the same disk, and an event loop on the same CPU.
	syncBytes = 2 << 20
)

func (j *Journal) wakeWriter() {
	select {
	case j.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// round is the work that was taken from the buffer at once.
type round struct {
	queue []operation
	epoch uint64
	end   uint64 // the offset that follows the records in queue
	yield clock.Yielder
}

func (j *Journal) runWriter() {
	defer close(j.exited)
	defer j.files.closeSegment()
	var r round
	for last := false; !last; {
		<-j.wake
		last = j.runRound(&r)
	}
	if j.State() == OK && j.files.write(make([]byte, blockHeaderSize)) == nil {
		_ = j.files.sync() // only the seal is at stake; see watch
	}
}

// runRound does all work that is queued or due, and reports whether the journal is closed. Like the functions that it
// calls, it holds the lock except while it waits.
func (j *Journal) runRound(r *round) (last bool) {
	mu := &j.mu
	mu.Lock()
	defer mu.Unlock()
	j.takeFiles()
	defer j.freeFiles()
	j.take(r)
	at, last := clock.Mono(), mu.closed
	due := mu.wantSynced > mu.synced || last || j.Policy() != Never && at-mu.dirtySince >= syncInterval
	due = due && mu.recording && mu.synced < mu.end
	if mu.timerSet = false; at >= j.files.space.freeDue && !last {
		_ = j.onDisk(r, j.files.measure)
	}
	if j.runQueue(r); j.releaseReplies() {
		j.opt.OnChange()
	}
	if began := clock.Mono(); (due || j.muchUnsynced()) && j.syncSegment(r) == nil {
		mu.synced, mu.dirtySince, mu.sealed = r.end, at, false
		mu.counters.Syncs++
		mu.counters.SyncTime += clock.Mono() - began
	}
	j.release(r)
	return last
}

// release lets go what has waited for a round of the writer.
func (j *Journal) release(r *round) {
	mu := &j.mu
	// The segments of a journal that is not attached would not be read after a crash. Before its first commit,
	// waiters expect no durability: they only wait for a disk that lags.
	unreadable := !j.files.attached && mu.waits
	unsynced := mu.synced < r.end && j.Policy() != Never
	if mu.epoch != r.epoch || !mu.recording || unreadable || unsynced {
		return
	}
	mu.lagging = mu.lagging && mu.bytes > blockBytes
	before := j.released.Swap(r.end)
	if j.releaseReplies() || before < j.Needed() {
		j.opt.OnChange()
	}
}

// takeFiles waits until the writer has the files to itself.
func (j *Journal) takeFiles() {
	for j.mu.writerWaits = true; j.mu.filesBusy; {
		j.filesFreed.Wait()
	}
	j.mu.writerWaits, j.mu.filesBusy = false, true
}

func (j *Journal) freeFiles() {
	j.mu.filesBusy = false
	j.filesFreed.Signal()
	j.startRequestedWrite()
}

func (j *Journal) take(r *round) {
	mu := &j.mu
	mu.enqueue()
	clear(r.queue)
	r.queue, mu.queue = mu.queue, r.queue[:0]
	r.epoch, r.end = mu.epoch, mu.end
}

func (j *Journal) runQueue(r *round) {
	for i := range r.queue {
		if op := &r.queue[i]; op.isFunction() {
			op.finish(j.onDisk(r, op.run))
		} else {
			j.writeBlock(r, op.block)
			op.block = nil // the sync may take long
		}
	}
	if j.mu.epoch == r.epoch && j.mu.recording {
		j.mu.writtenTo = r.end
	}
}

func (j *Journal) writeBlock(r *round, block []byte) {
	began := clock.Mono()
	if j.onDisk(r, func() error { return j.files.write(block) }) != nil {
		return
	}
	j.mu.slow = clock.Mono()-began > slowWrite
	j.mu.written(block)
	if len(block) > blockBytes/2 && r != &j.appended { // bulk data, as of a snapshot
		j.mu.Unlock()
		r.yield.After(len(block))
		j.mu.Lock()
	}
}

func (j *Journal) muchUnsynced() bool { return j.Policy() != Never && j.files.unsynced() >= syncBytes }

// syncSegment is files.sync, but leaves the files to appendBlocks during the system call.
func (j *Journal) syncSegment(r *round) error {
	f := &j.files
	if j.mu.epoch != r.epoch {
		return errInterrupted
	}
	if f.unsynced() == 0 {
		return nil
	}
	if err := j.onDisk(r, func() error { f.preallocate(); return nil }); err != nil {
		return err
	}
	segment, size := f.current, f.written
	j.mu.syncSince = max(1, clock.Mono())
	j.freeFiles()
	err := j.unlocked(r, &j.mu.syncSince, segment.Sync)
	if j.takeFiles(); err == nil {
		f.head().Bytes = size
	}
	if j.mu.epoch != r.epoch {
		return errInterrupted
	}
	return err
}

// onDisk runs an operation on the files, and fails the journal if that fails. It does nothing once the round's records
// have been dropped.
func (j *Journal) onDisk(r *round, run func() error) error {
	if j.mu.epoch != r.epoch {
		return errInterrupted
	}
	j.mu.busySince = max(1, clock.Mono())
	return j.unlocked(r, &j.mu.busySince, run)
}

// unlocked calls run without the lock, and then clears since, by which updateState notices a hang.
func (j *Journal) unlocked(r *round, since *time.Duration, run func() error) error {
	j.mu.Unlock()
	err := run()
	j.mu.Lock()
	*since = 0
	switch {
	case j.mu.epoch != r.epoch:
		err = errInterrupted
	case err != nil && j.mu.mode != Off:
		j.fail(err)
	}
	j.updateState(clock.Mono())
	return err
}

// updateWatch runs watch periodically while the journal is on. The caller must hold the lock.
func (j *Journal) updateWatch() {
	switch on := j.mu.mode != Off && !j.mu.closed; {
	case on && j.stopWatch == nil:
		j.stopWatch = clock.Every(watchInterval, j.watch).Stop
	case !on && j.stopWatch != nil:
		go j.stopWatch() // it may wait for a call of watch
		j.stopWatch = nil
	}
}

// watch does what the writer cannot while it is idle or blocked.
func (j *Journal) watch() {
	mu, now := &j.mu, clock.Mono()
	mu.Lock()
	defer mu.Unlock()
	j.updateState(now)
	switch age := now - mu.dirtySince; {
	case !mu.recording || mu.closed:
	case mu.synced == mu.end && !mu.sealed:
		// An empty block says that the last ones were synced. Otherwise damage in them would pass for a torn end.
		mu.sealed = true
		mu.enqueue(operation{block: make([]byte, blockHeaderSize)})
		j.wakeWriter()
	case mu.wantSynced > mu.synced, mu.synced < mu.end && age >= syncInterval && j.Policy() != Never:
		if j.wakeWriter(); age >= maxLag && j.Policy() == EverySecond && mu.mode == OK {
			j.beginLag()
		}
	}
}
