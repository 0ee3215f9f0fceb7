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
)

const (
	// diskHangs is the part of NodeTimeout after which a write that has not come to its end hangs, and minDiskHangs the least time. A write takes
	// milliseconds, on a busy disk some hundred. A leader that waits for one cannot lead, but another costs an election.
	diskHangs    = 2
	minDiskHangs = 250 * time.Millisecond
	// diskRetry is the wait before a write that has failed is tried again.
	diskRetry = 50 * time.Millisecond
	// diskComplains is the least time between two lines of the log about it.
	diskComplains = 10 * time.Second
	// diskReserve in bytes is what the file with Raft's log has at least, so that changes of the map can be written for long when the disk is full.
	diskReserve = 1 << 20
	// maxDiskText bounds in bytes what a node tells of its disk.
	maxDiskText = 200
)

// raftStore is what Raft has on the disk, but for its snapshots.
type raftStore interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

// disk is Raft's log and its votes, and knows how long a write has been under way.
//
// A write that fails is tried again until it succeeds, so Raft sees a full disk as one that hangs. Otherwise Raft would
// panic if it can't save a term, and stand for election again and again. A node whose disk hangs goes on serving, with
// leases and maps from a leader on another node.
type disk struct {
	raftStore
	log   *slog.Logger
	hangs time.Duration // a write that takes longer hangs
	over  chan struct{} // closed by giveUp

	snapshot uint64                    // the last entry that was in the snapshot which Raft began with; 0 none
	raft     atomic.Pointer[raft.Raft] // knows which entries are in the map by now; nil until it has started
	foreign  func() error              // called before entries that are in the map, or in the snapshot, are taken out of the log

	mu struct {
		sync.Mutex
		writes     []*diskWrite  // under way, the oldest first
		complained time.Duration // Mono at the last line of the log; 0 none since all was well
	}
}

// diskWrite is a write under way.
type diskWrite struct {
	began  time.Duration // on Mono
	failed error         // of the last try; nil = none has failed
}

func newDisk(s raftStore, nodeTimeout time.Duration, log *slog.Logger) *disk {
	return &disk{raftStore: s, log: log, hangs: max(nodeTimeout/diskHangs, minDiskHangs), over: make(chan struct{})}
}

// trouble says what is wrong with the disk; "" for nothing.
func (d *disk) trouble() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, w := range d.mu.writes {
		if w.failed != nil {
			return clipDisk(w.failed)
		}
		if took := Mono() - w.began; took > d.hangs {
			return fmt.Sprintf("a write has taken %v so far", took.Round(time.Second/10))
		}
	}
	return ""
}

// write does one write, again until it succeeds or the node stops.
func (d *disk) write(fn func() error) error {
	w := &diskWrite{began: Mono()}
	d.mu.Lock()
	d.mu.writes = append(d.mu.writes, w)
	d.mu.Unlock()
	defer d.written(w)
	slow := time.AfterFunc(d.hangs, func() { d.complain(w, nil) })
	defer slow.Stop()
	err := fn()
	for ; err != nil && !errors.Is(err, bolterrors.ErrDatabaseNotOpen); err = fn() {
		d.complain(w, err)
		select {
		case <-d.over:
			return err
		case <-time.After(diskRetry):
		}
	}
	return err
}

// written notes the end of a write.
func (d *disk) written(w *diskWrite) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.writes = slices.DeleteFunc(d.mu.writes, func(x *diskWrite) bool { return x == w })
	if d.mu.complained != 0 && len(d.mu.writes) == 0 {
		d.mu.complained = 0
		d.log.Info("the data directory can be written again")
	}
}

// complain notes why a write has failed, and logs that, or with nil that it hangs.
func (d *disk) complain(w *diskWrite, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		w.failed = err
	}
	if now := Mono(); d.mu.complained == 0 || now-d.mu.complained > diskComplains {
		d.mu.complained = now
		if err == nil {
			err = errors.New("the disk does not answer")
		}
		d.log.Error("the data directory cannot be written: this node takes no part in decisions of the cluster", "err", err)
	}
}

// giveUp makes all writes fail from now on that can't be made at once. Nothing that Raft says may leave the node after
// that.
func (d *disk) giveUp() { close(d.over) }

func (d *disk) StoreLog(l *raft.Log) error {
	return d.write(func() error { return d.raftStore.StoreLog(l) })
}

func (d *disk) StoreLogs(l []*raft.Log) error {
	return d.write(func() error { return d.raftStore.StoreLogs(l) })
}

// DeleteRange removes entries: the oldest ones, which a snapshot has, or the newest ones, which a leader does not have.
func (d *disk) DeleteRange(from, to uint64) error {
	return d.write(func() error {
		if last, err := d.LastIndex(); err == nil && to >= last && from <= d.inMap() {
			if err := d.foreign(); err != nil {
				return err
			}
		}
		return d.raftStore.DeleteRange(from, to)
	})
}

// inMap is the last entry that the map has, or the snapshot that it began with.
func (d *disk) inMap() uint64 {
	if r := d.raft.Load(); r != nil {
		return max(d.snapshot, r.AppliedIndex())
	}
	return d.snapshot
}

func (d *disk) Set(k, v []byte) error { return d.write(func() error { return d.raftStore.Set(k, v) }) }

// SetUint64 saves a term, or the term of a vote. Raft panics if it can't save a term. So a node that is about to end
// pretends that it was saved, and says nothing in that term.
func (d *disk) SetUint64(k []byte, v uint64) error {
	err := d.write(func() error { return d.raftStore.SetUint64(k, v) })
	select {
	case <-d.over:
		return nil
	default:
		return err
	}
}

// clipDisk is an error in the words that a node tells of its disk.
func clipDisk(err error) string {
	text := err.Error()
	return text[:min(len(text), maxDiskText)]
}

// reserve allocates the first diskReserve bytes of the file on the disk, so that a full disk does not stop the log.
// The database must be closed. It grows by truncation, which leaves holes, and it ignores what follows its last page.
func reserve(path string) error {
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
