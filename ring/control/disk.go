package control

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

const (
	// A write has stalled after NodeTimeout/stallDivisor, but at least minStall. A busy disk can take hundreds of
	// milliseconds, and replacing a blocked leader costs an election.
	stallDivisor = 2
	minStall     = 250 * time.Millisecond
	// A write hangs after NodeTimeout, but at least minHang, so that a stray slow one does not change the status. On a
	// slow disk it must also take hangFactor times as long as the write before.
	minHang    = 2 * time.Second
	hangFactor = 3
	// maxLatencyTimeouts caps, in NodeTimeouts, the latency from which timeouts are derived.
	maxLatencyTimeouts = 3

	diskRetry       = 50 * time.Millisecond
	diskLogInterval = 10 * time.Second
	// diskReserve is the preallocated size of the Raft log in bytes, so that map changes continue on a full disk.
	diskReserve = 1 << 20
)

// raftStore is Raft's persistent state, excluding snapshots.
type raftStore interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

// disk wraps a raftStore to time its writes and retry failed ones.
//
// Retrying makes a full disk look like a hung one. Otherwise Raft would panic when it cannot save a term, and campaign
// repeatedly. A node with a hung disk keeps serving, with leases and maps from a leader on another node.
type disk struct {
	raftStore
	log     *slog.Logger
	stopped chan struct{} // closed by stopRetrying
	writing slowLock      // the store takes one write at a time, and the wait for a turn is not the disk's latency

	slowAfter, stallAfter, hangAfter time.Duration // thresholds for the duration of a write
	maxLatency, probeEvery           time.Duration

	snapshot   uint64                    // last index in the snapshot that Raft started from, or 0
	raft       atomic.Pointer[raft.Raft] // nil until Raft has started
	onDiverged func() error              // called before applied entries are truncated

	mu struct {
		sync.Mutex
		current    *diskWrite    // nil if no write is in flight
		lastTook   time.Duration // duration of the last write that ended
		lastEnded  time.Duration // Mono time
		speed      diskSpeed
		probed     chan struct{} // closed when the probe in flight ends, or nil
		lastLogged time.Duration // Mono time of the last logged problem; 0 after recovery
	}
}

type diskWrite struct {
	began     time.Duration // Mono time of the first attempt
	hangAfter time.Duration
	failed    error // the latest error, if any attempt has failed
}

func newDisk(s raftStore, nodeTimeout time.Duration, log *slog.Logger) *disk {
	return &disk{
		raftStore: s, log: log, stopped: make(chan struct{}), writing: make(slowLock, 1),
		slowAfter: max(nodeTimeout/slowWriteDivisor, minSlowWrite), stallAfter: max(nodeTimeout/stallDivisor, minStall),
		hangAfter: max(nodeTimeout, minHang), maxLatency: maxLatencyTimeouts * nodeTimeout, probeEvery: max(nodeTimeout, minProbeInterval),
	}
}

// problem describes a failing or hung write, or returns "" if there is none.
func (d *disk) problem() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch w := d.mu.current; {
	case w == nil:
	case w.failed != nil:
		return diskErrorText(w.failed)
	case Mono()-w.began > w.hangAfter:
		return fmt.Sprintf("a write has been pending for %v", (Mono() - w.began).Round(time.Second/10))
	}
	return ""
}

// stalled reports whether the write in flight has failed, or has kept Raft waiting for long.
func (d *disk) stalled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.mu.current
	return w != nil && (w.failed != nil || Mono()-w.began > d.stallAfter)
}

// busy reports whether a write is in flight.
func (d *disk) busy() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.current != nil
}

// latency returns how long the next write may take, judging by the last one and the one in flight.
func (d *disk) latency() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	took := d.mu.lastTook
	if w := d.mu.current; w != nil {
		took = max(took, Mono()-w.began)
	}
	return min(took, d.maxLatency)
}

// lagging reports whether the disk is slow at this moment. Unlike isSlow, one write changes the result.
func (d *disk) lagging() bool { return d.latency() > d.slowAfter }

// isSlow reports whether writes have been slow for a while.
func (d *disk) isSlow() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.speed.slow
}

// write retries fn until it succeeds or the node stops.
func (d *disk) write(fn func() error) error {
	d.writing.Lock()
	defer d.writing.Unlock()
	w := d.beginWrite()
	defer d.finishWrite(w)
	hung := time.AfterFunc(w.hangAfter, func() { d.reportProblem(w, nil) })
	defer hung.Stop()
	err := fn()
	for ; err != nil && !errors.Is(err, bolterrors.ErrDatabaseNotOpen); err = fn() {
		d.reportProblem(w, err)
		select {
		case <-d.stopped:
			return err
		case <-time.After(diskRetry):
		}
	}
	return err
}

func (d *disk) beginWrite() *diskWrite {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := &diskWrite{began: Mono(), hangAfter: d.hangAfter}
	if d.mu.speed.slow {
		w.hangAfter = max(w.hangAfter, hangFactor*min(d.mu.lastTook, d.maxLatency))
	}
	d.mu.current = w
	return w
}

func (d *disk) finishWrite(w *diskWrite) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := Mono()
	d.mu.current, d.mu.lastTook, d.mu.lastEnded = nil, now-w.began, now
	if d.mu.lastLogged != 0 {
		d.mu.lastLogged = 0
		d.log.Info("the data directory can be written again")
	}
	switch changed := d.mu.speed.record(d.mu.lastTook > d.slowAfter, now); {
	case changed && d.mu.speed.slow:
		d.log.Warn("the disk is slow, which delays elections and failovers: move the data directory to a faster disk, or reduce the disk's load",
			"write", d.mu.lastTook.Round(time.Millisecond), "limit", d.slowAfter)
	case changed:
		d.log.Info("the disk is no longer slow")
	}
}

// reportProblem records and logs a write error, with rate limiting. A nil err means that the write hangs.
func (d *disk) reportProblem(w *diskWrite, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.current != w {
		return // the write has ended just in time
	}
	if err != nil {
		w.failed = err
	}
	if now := Mono(); d.mu.lastLogged == 0 || now-d.mu.lastLogged > diskLogInterval {
		d.mu.lastLogged = now
		if err == nil {
			err = errors.New("the disk is not responding")
		}
		d.log.Error("the data directory cannot be written: this node does not participate in Raft. Free up space on the disk, or repair it.", "err", err)
	}
}

// stopRetrying makes failed writes return their error. No Raft message may leave the node afterwards.
func (d *disk) stopRetrying() { close(d.stopped) }

func (d *disk) StoreLog(l *raft.Log) error {
	return d.write(func() error { return d.raftStore.StoreLog(l) })
}

func (d *disk) StoreLogs(l []*raft.Log) error {
	return d.write(func() error { return d.raftStore.StoreLogs(l) })
}

// DeleteRange compacts the log, or truncates a conflicting suffix. Truncating applied entries means divergence.
func (d *disk) DeleteRange(from, to uint64) error {
	return d.write(func() error {
		if last, err := d.LastIndex(); err == nil && to >= last && from <= d.appliedIndex() {
			if err := d.onDiverged(); err != nil {
				return err
			}
		}
		return d.raftStore.DeleteRange(from, to)
	})
}

func (d *disk) appliedIndex() uint64 {
	if r := d.raft.Load(); r != nil {
		return max(d.snapshot, r.AppliedIndex())
	}
	return d.snapshot
}

func (d *disk) Set(k, v []byte) error { return d.write(func() error { return d.raftStore.Set(k, v) }) }

// SetUint64 saves a term. Raft panics if that fails, so a stopping node ignores the error; its transport is muted.
//
// The current term is not saved again. A heartbeat asks for that if its follower has become a candidate since
// ackTransport.savesTerm, and the write could end after that of the next term.
func (d *disk) SetUint64(k []byte, v uint64) error {
	if r := d.raft.Load(); r != nil && bytes.Equal(k, termKey) && v <= r.CurrentTerm() {
		return nil
	}
	err := d.write(func() error { return d.raftStore.SetUint64(k, v) })
	select {
	case <-d.stopped:
		return nil
	default:
		return err
	}
}

func diskErrorText(err error) string {
	text := err.Error()
	return text[:min(len(text), controller.MaxDiskText)]
}

// preallocate allocates the file's first diskReserve bytes, so that a full disk does not stop the log. The database
// must be closed. It grows by truncation, which leaves holes, and ignores whatever follows its last page.
func preallocate(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(fillHoles(f), f.Close())
}

// fillHoles overwrites with zeros each block below diskReserve that reads as zeros. It never rewrites data.
func fillHoles(f *os.File) error {
	const blockBytes = 4 << 10
	content, zeros := make([]byte, diskReserve), make([]byte, blockBytes)
	if _, err := f.ReadAt(content, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for at := 0; at < diskReserve; at += blockBytes {
		if !bytes.Equal(content[at:at+blockBytes], zeros) {
			continue
		}
		if _, err := f.WriteAt(zeros, int64(at)); err != nil {
			return err
		}
	}
	return f.Sync()
}
