package control

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

const (
	// A write counts as hung after NodeTimeout/diskHangDivisor, but at least minDiskHang. A busy disk can take hundreds
	// of milliseconds, and replacing a blocked leader costs an election.
	diskHangDivisor = 2
	minDiskHang     = 250 * time.Millisecond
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

// disk wraps a raftStore to detect hung writes and retry failed ones.
//
// Retrying makes a full disk look like a hung one. Otherwise Raft would panic when it cannot save a term, and campaign
// repeatedly. A node with a hung disk keeps serving, with leases and maps from a leader on another node.
type disk struct {
	raftStore
	log         *slog.Logger
	hangTimeout time.Duration
	stopped     chan struct{} // closed by stopRetrying

	snapshot   uint64                    // last index in the snapshot that Raft started from, or 0
	raft       atomic.Pointer[raft.Raft] // nil until Raft has started
	onDiverged func() error              // called before applied entries are truncated

	mu struct {
		sync.Mutex
		writes     []*diskWrite  // in flight, oldest first
		lastLogged time.Duration // Mono time of the last logged problem; 0 after recovery
	}
}

type diskWrite struct {
	began  time.Duration // Mono time of the first attempt
	failed error         // the latest error, if any attempt has failed
}

func newDisk(s raftStore, nodeTimeout time.Duration, log *slog.Logger) *disk {
	return &disk{raftStore: s, log: log, hangTimeout: max(nodeTimeout/diskHangDivisor, minDiskHang), stopped: make(chan struct{})}
}

// problem describes a failing or hung write, or returns "" if there is none.
func (d *disk) problem() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, w := range d.mu.writes {
		if w.failed != nil {
			return diskErrorText(w.failed)
		}
		if took := Mono() - w.began; took > d.hangTimeout {
			return fmt.Sprintf("a write has been pending for %v", took.Round(time.Second/10))
		}
	}
	return ""
}

// write retries fn until it succeeds or the node stops.
func (d *disk) write(fn func() error) error {
	w := &diskWrite{began: Mono()}
	d.mu.Lock()
	d.mu.writes = append(d.mu.writes, w)
	d.mu.Unlock()
	defer d.finishWrite(w)
	slow := time.AfterFunc(d.hangTimeout, func() { d.reportProblem(w, nil) })
	defer slow.Stop()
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

func (d *disk) finishWrite(w *diskWrite) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.writes = slices.DeleteFunc(d.mu.writes, func(x *diskWrite) bool { return x == w })
	if d.mu.lastLogged != 0 && len(d.mu.writes) == 0 {
		d.mu.lastLogged = 0
		d.log.Info("the data directory can be written again")
	}
}

// reportProblem records and logs a write error, with rate limiting. A nil err means that the write hangs.
func (d *disk) reportProblem(w *diskWrite, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		w.failed = err
	}
	if now := Mono(); d.mu.lastLogged == 0 || now-d.mu.lastLogged > diskLogInterval {
		d.mu.lastLogged = now
		if err == nil {
			err = errors.New("the disk is not responding")
		}
		d.log.Error("the data directory cannot be written: this node does not participate in Raft", "err", err)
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
func (d *disk) SetUint64(k []byte, v uint64) error {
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
