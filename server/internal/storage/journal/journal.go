package journal

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

// State is the state of a [Journal].
type State uint32

// The states; see the package comment.
const (
	Off      State = iota
	Starting       // the first snapshot is being written; nothing is durable, and only backpressure applies
	OK
	Failed // an operation has failed, or hangs
)

// Policy says when a journal is synced. Its values are those of appendfsync.
type Policy uint32

// The policies.
const (
	EverySecond Policy = iota
	Always
	Never // except by Require, for snapshots, and after maxSyncBytes
)

// Options configure a [Journal].
type Options struct {
	FS          FS
	Node        string // the journal of another node is set aside
	FormerNode  string // the ID that the node had until its removal, or ""; see DiscardFormer
	NewMember   bool   // the node is in no cluster yet, so any journal is set aside
	Incarnation uint64
	MaxBuffered int           // bytes that may wait for the disk, besides the longest record; more fail the journal
	HangAfter   time.Duration // how long one call of FS may take before the journal counts as failed
	// SegmentBytes is the size from which a new segment begins. 0 means 64 MB.
	SegmentBytes int64
	// OnChange is called when the state or the pressure has changed, or an offset has advanced for a waiter. It must
	// not block, and may be called under the journal's lock.
	OnChange func()
	// OnQuota, if not nil, is called in the same way when the quota of SetPressure is due for renewal.
	OnQuota func()
	// OnSetAside, if not nil, is told where a journal has been set aside.
	OnSetAside func(path string, why Reason)
}

// Journal is a node's log on disk. It is safe for concurrent use. Its offsets count appended bytes, never decrease, and
// mean nothing in the files.
type Journal struct {
	opt    Options
	disk   progressFS
	files  files // see mu.filesBusy
	stored *Stored
	damage error // why the stored manifest is unreadable

	state            atomic.Uint32
	policy           atomic.Uint32
	needed, released atomic.Uint64
	mayBeFull        atomic.Bool // see Full
	pressure         atomic.Uint32

	syncNeeded, writeNeeded atomic.Uint64 // offsets up to which replies wait for Released, or only for a write
	replyReleased           atomic.Uint64

	filesFreed sync.Cond // wakes the writer; uses mu
	appended   round     // of appendBlocks; it belongs to the files

	wake      chan struct{} // wakes the writer; capacity 1
	timer     *time.Timer   // wakes it for records that nobody waits for
	exited    chan struct{}
	stopWatch func()

	mu struct {
		sync.Mutex // leaf lock
		buffer
		mode      State  // the state, unless the disk hangs
		recording bool   // records are kept
		waits     bool   // Needed advances, even if the disk does not lag
		epoch     uint64 // advances when records are dropped, which voids the writer's operations in progress
		problem   error
		failedAt  time.Duration
		closed    bool

		end, synced uint64 // offsets
		wantSynced  uint64
		timerSet    bool
		lagging     bool          // replies wait for the disk until it has caught up
		dirtySince  time.Duration // when the oldest unsynced record was appended, if synced < end
		busySince   time.Duration // when the current operation on the files began, or 0
		syncSince   time.Duration // when the writer began the sync during which it leaves the files free, or 0
		sealed      bool          // a block follows the last sync

		filesBusy    bool   // a goroutine is using the files
		writerWaits  bool   // and the writer is next
		appenderDue  bool   // runAppender is about to run
		writeThrough bool   // see SetWriteThrough
		slow         bool   // the last write took longer than slowWrite
		writtenTo    uint64 // offset
		requested    uint64 // offset; see RequestWrite

		quota, checkAt uint64        // values of counters.Appended; see checkQuota
		pressureAt     time.Duration // when the pressure last changed

		counters Counters
	}
}

// Open returns a journal that is off. It changes nothing if it fails with [ErrNewerFormat].
func Open(opt Options) (*Journal, error) {
	j := &Journal{opt: opt, disk: progressFS{FS: opt.FS}, wake: make(chan struct{}, 1), exited: make(chan struct{})}
	j.files = files{dir: &j.disk, node: opt.Node, incarnation: opt.Incarnation, segmentBytes: cmp.Or(opt.SegmentBytes, 64<<20)}
	j.files.onSetAside = opt.OnSetAside
	var err error
	if j.stored, j.damage, err = j.files.open(opt.NewMember, opt.FormerNode); err != nil {
		return nil, err
	}
	j.filesFreed.L = &j.mu
	j.timer = time.AfterFunc(time.Hour, j.wakeWriter)
	j.timer.Stop()
	j.mu.sealed, j.mu.quota, j.mu.checkAt = true, NoQuota, NoQuota
	go j.runWriter()
	return j, nil
}

// Stored returns the journal that Open has found, or nil.
func (j *Journal) Stored() *Stored { return j.stored }

// Replay passes the stored records to apply in order, with the number of bytes read so far. They are valid only during
// the call. It must return before the journal is turned on or off. torn is the size of an end that was never synced and
// is left out. After [ErrDamaged], apply has got a prefix of the records.
func (j *Journal) Replay(apply func(records []byte, read int64) error) (torn int64, err error) {
	if j.damage != nil {
		return 0, j.damage
	}
	return j.files.replay(apply)
}

// Resume turns the journal on, and continues the stored records. Replay must have succeeded.
func (j *Journal) Resume(ctx context.Context) error {
	return j.do(ctx, func() (func() error, error) {
		j.mu.recording, j.mu.waits = true, true
		j.setMode(OK)
		return func() error {
			f := &j.files
			f.segments, f.attached = append(f.segments, f.stored...), true
			if err := f.nextSegment(); err != nil {
				return err
			}
			return cmp.Or(f.removeGarbage(), f.measure())
		}, nil
	})
}

// BeginSnapshot turns the journal on, if it is off or has failed. The records that follow must restore all data, once
// CommitSnapshot is called.
func (j *Journal) BeginSnapshot(ctx context.Context) error {
	return j.do(ctx, func() (func() error, error) {
		gap := !j.mu.recording
		if j.mu.recording = true; j.mu.mode == Off {
			j.setMode(Starting)
		}
		return func() error { return cmp.Or(j.files.beginSnapshot(gap), j.files.measure()) }, nil
	})
}

// errInterrupted means that records were dropped during an operation.
var errInterrupted = errors.New("the journal was turned off, or has failed")

// CommitSnapshot makes the journal start at the last BeginSnapshot, and deletes the older records.
func (j *Journal) CommitSnapshot(ctx context.Context) error {
	var garbage []string
	var epoch uint64
	err := j.do(ctx, func() (func() error, error) {
		if epoch = j.mu.epoch; !j.mu.recording {
			return nil, cmp.Or(j.mu.problem, errInterrupted)
		}
		j.mu.waits = true // later records are not part of this commit
		return func() (err error) {
			if err = j.files.commitSnapshot(); err == nil {
				garbage, err = j.files.garbage()
			}
			return err
		}, nil
	})
	if err != nil {
		return err
	}
	j.mu.Lock()
	if j.mu.epoch == epoch {
		j.setMode(OK)
	}
	j.mu.Unlock()
	// Deleting large files takes long, so the writer does not do it. The next snapshot retries what fails.
	removed := make(chan struct{})
	go func() {
		defer close(removed)
		_ = removeAll(j.opt.FS, garbage)
	}()
	select {
	case <-removed:
		_ = j.Measure(ctx) // the next round does so too
	case <-ctx.Done(): // the disk may hang
	}
	return nil
}

// AbandonSnapshot deletes a snapshot that has failed, unless it shares its segments with stored records.
func (j *Journal) AbandonSnapshot(ctx context.Context) error {
	return j.do(ctx, func() (func() error, error) {
		if j.mu.recording {
			return func() error { return nil }, nil
		}
		return j.files.detach, nil
	})
}

// TurnOff releases all waiters, and deletes the journal. If that fails, the next BeginSnapshot deletes it first.
func (j *Journal) TurnOff(ctx context.Context) error {
	return j.do(ctx, func() (func() error, error) {
		j.dropRecords()
		j.mu.waits = false
		j.files.obsolete.Store(true)
		j.setMode(Off)
		j.released.Store(j.mu.end)
		j.releaseReplies()
		j.opt.OnChange()
		return j.files.remove, nil
	})
}

// do calls prepare under the lock, and has the writer run its result after the records that were appended until then.
func (j *Journal) do(ctx context.Context, prepare func() (func() error, error)) error {
	done := make(chan error, 1)
	j.mu.Lock()
	run, err := prepare()
	if err == nil {
		j.mu.enqueue(operation{done: done, run: j.files.afterSetAside(run)})
	}
	j.mu.Unlock()
	if err != nil {
		return err
	}
	j.wakeWriter()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close writes and syncs the remaining records. It gives up when ctx ends. No other call may follow.
func (j *Journal) Close(ctx context.Context) error {
	j.mu.Lock()
	j.mu.closed = true
	j.updateWatch()
	j.mu.Unlock()
	j.timer.Stop()
	j.wakeWriter()
	select {
	case <-j.exited:
		return j.Status().Problem
	case <-ctx.Done():
		return errHangs
	}
}

// Fail drops all further records until the next snapshot, because one is missing.
func (j *Journal) Fail(why error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.fail(why)
}

// fail is Fail with the lock held.
func (j *Journal) fail(why error) {
	j.mu.counters.Failures++
	j.dropRecords()
	j.mu.problem, j.mu.waits = why, true
	j.mu.end++ // stands for the missing records
	j.needed.Store(j.mu.end)
	j.syncNeeded.Store(j.mu.end)
	j.setMode(Failed)
}

func (j *Journal) dropRecords() {
	j.mu.epoch++
	j.mu.recording, j.mu.lagging, j.mu.sealed = false, false, true
	j.mu.synced = j.mu.end
	j.mu.drop()
}

var errHangs = errors.New("the disk does not respond")

func (j *Journal) setMode(mode State) {
	if j.mu.mode = mode; mode != Failed {
		j.mu.problem = nil
	}
	j.updateWatch()
	j.updateState(clock.Mono())
}

func (j *Journal) updateState(now time.Duration) {
	state := j.mu.mode
	operationHangs := j.mu.busySince != 0 && now-max(j.mu.busySince, time.Duration(j.disk.at.Load())) >= j.opt.HangAfter
	syncHangs := j.mu.syncSince != 0 && now-j.mu.syncSince >= j.opt.HangAfter
	if state != Off && (operationHangs || syncHangs) {
		state = Failed
	}
	if state == j.State() {
		return
	}
	if j.state.Store(uint32(state)); state == Failed {
		j.mu.failedAt = now
	}
	j.opt.OnChange()
}

// State returns the current state. It takes no lock.
func (j *Journal) State() State { return State(j.state.Load()) }

// SetPolicy changes when the journal is synced.
func (j *Journal) SetPolicy(p Policy) {
	if Policy(j.policy.Swap(uint32(p))) != p && p == Always {
		j.Require()
	}
}

// Policy returns the current policy. It takes no lock.
func (j *Journal) Policy() Policy { return Policy(j.policy.Load()) }

// Counters count what a journal has done since it was opened.
type Counters struct {
	Appended  uint64        // bytes
	Syncs     uint64        // of segments
	SyncTime  time.Duration // total
	Delays    uint64        // how often replies began to wait for a slow disk
	Failures  uint64
	Throttled time.Duration // total time under HoldWrites
}

// Status describes a journal.
type Status struct {
	Counters
	Space

	State      State
	Problem    error         // why the state is Failed
	FailedFor  time.Duration // and for how long
	Incomplete bool          // records were dropped, so only a snapshot ends the state Failed
	Bytes      int64         // on disk
	Buffered   int           // bytes in memory
	Unsynced   time.Duration // age of the oldest record that is not synced, or 0
	Pressure   Pressure
	Checkpoint uint16 // progress of an unfinished compaction, or 0
	Unfinished int64  // the part of Bytes that was written since that began
	Compressed bool   // it may have compressed blocks
}

// Status returns the current status.
func (j *Journal) Status() Status {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := clock.Mono()
	s := Status{Counters: j.mu.counters, State: j.State(), Incomplete: j.mu.mode == Failed, Bytes: j.files.total.Load(), Buffered: j.mu.bytes}
	s.Space, s.Pressure, s.Checkpoint = j.files.space.load(), j.Pressure(), uint16(j.files.progress.Load())
	s.Unfinished, s.Compressed = j.files.unfinished(), j.files.compressed.Load()
	if s.Pressure&HoldWrites != 0 {
		s.Throttled += now - j.mu.pressureAt
	}
	if s.State == Failed {
		s.Problem, s.FailedFor = cmp.Or(j.mu.problem, errHangs), now-j.mu.failedAt
	}
	if j.mu.recording && j.mu.synced < j.mu.end {
		s.Unsynced = now - j.mu.dirtySince
	}
	return s
}
