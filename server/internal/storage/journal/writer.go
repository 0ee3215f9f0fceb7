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

// round is the work that the writer has taken at once.
type round struct {
	queue []operation
	epoch uint64
	end   uint64        // the offset that follows the records in queue
	at    time.Duration // when it was taken
	sync  bool
	last  bool // the journal is closed
	yield clock.Yielder
}

func (j *Journal) runWriter() {
	defer close(j.exited)
	defer j.files.closeSegment()
	var r round
	for !r.last {
		<-j.wake
		j.take(&r)
		j.runRound(&r)
	}
	if j.State() == OK && j.files.write(make([]byte, blockHeaderSize)) == nil {
		_ = j.files.sync() // only the seal is at stake; see watch
	}
}

func (j *Journal) take(r *round) {
	mu := &j.mu
	mu.Lock()
	defer mu.Unlock()
	mu.enqueue()
	clear(r.queue)
	r.queue, mu.queue = mu.queue, r.queue[:0]
	r.epoch, r.end, r.at, r.last = mu.epoch, mu.end, clock.Mono(), mu.closed
	due := mu.wantSynced > mu.synced || r.last || j.Policy() != Never && r.at-mu.dirtySince >= syncInterval
	r.sync = mu.recording && mu.synced < mu.end && due
	mu.timerSet = false
}

func (j *Journal) runRound(r *round) {
	if r.at >= j.files.space.freeDue && !r.last {
		_ = j.onDisk(r, j.files.measure, func() {})
	}
	for i := range r.queue {
		op := &r.queue[i]
		if op.run != nil {
			op.finish(j.onDisk(r, op.run, func() {}))
			continue
		}
		_ = j.onDisk(r, func() error { return j.files.write(op.block) }, func() { j.mu.written(op.block) })
		if len(op.block) > blockBytes/2 { // bulk data, as of a snapshot
			r.yield.After(len(op.block))
		}
		op.block = nil // the sync may take long
	}
	if r.sync || j.Policy() != Never && j.files.unsynced() >= syncBytes {
		began := clock.Mono()
		_ = j.onDisk(r, j.files.sync, func() {
			j.mu.synced, j.mu.dirtySince, j.mu.sealed = r.end, r.at, false
			j.mu.counters.Syncs++
			j.mu.counters.SyncTime += clock.Mono() - began
		})
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	// The segments of a journal that is not attached would not be read after a crash. Before its first commit,
	// waiters expect no durability: they only wait for a disk that lags.
	if j.mu.epoch != r.epoch || !j.mu.recording || !j.files.attached && j.mu.waits || j.mu.synced < r.end && j.Policy() != Never {
		return
	}
	j.mu.lagging = j.mu.lagging && j.mu.bytes > blockBytes
	if before := j.released.Swap(r.end); before < j.Needed() {
		j.opt.OnChange()
	}
}

// onDisk runs a disk operation, and then calls succeeded under the lock, or fails the journal. It does nothing once the
// round's records have been dropped.
func (j *Journal) onDisk(r *round, run func() error, succeeded func()) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.epoch != r.epoch {
		return errInterrupted
	}
	j.mu.busySince = max(1, clock.Mono())
	j.mu.Unlock()
	err := run()
	j.mu.Lock()
	j.mu.busySince = 0
	switch {
	case j.mu.epoch != r.epoch:
		err = errInterrupted
	case err == nil:
		succeeded()
	case j.mu.mode != Off:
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
