// Package faultfs is an in-memory disk for tests of the journal. At a power cut it drops, zeroes and reorders whatever
// was not synced. It can also be full or slow, hang, fail a sync, and flip a bit.
package faultfs

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// ErrPowerCut is the error of every operation on a mount from before a power cut.
var ErrPowerCut = errors.New("the disk has lost power")

// sectorBytes is the unit in which unsynced bytes are lost. It is small, so that short tests have holes too.
const sectorBytes = 64

type inode struct {
	data   []byte
	synced int
	padTo  int // the file has preallocated zeros from the end of data to this size
}

// content returns the bytes that a reader sees, which must not be modified.
func (f *inode) content() []byte {
	return append(slices.Clip(f.data), make([]byte, max(0, f.padTo-len(f.data)))...)
}

// dirChange is an unsynced Create, Rename or Remove. It survives a power cut as a whole, or not at all.
type dirChange struct {
	remove, add string
	file        *inode
}

func (c dirChange) apply(dir map[string]*inode) {
	if delete(dir, c.remove); c.file != nil {
		dir[c.add] = c.file
	}
}

// Disk holds one directory. It is safe for concurrent use.
type Disk struct {
	mu           sync.Mutex // guards what follows, and all inodes
	rng          *rand.Rand
	dir, durable map[string]*inode
	unsynced     []dirChange
	aside        map[journal.Reason]map[string][]byte
	cuts         int // mounts from before the last power cut fail

	cutIn        int // operations until a power cut; 0 means none
	full         bool
	capacity     int // bytes; 0 means unlimited
	readOnly     bool
	failSync     bool
	syncTime     time.Duration
	readTime     time.Duration
	byteTime     time.Duration // of a write
	syncByteTime time.Duration // per unsynced byte of a file
	hanging      chan struct{} // nil unless the disk hangs
	hangAt       []byte        // see HangAt
}

// New returns an empty disk. The seed decides what power cuts lose.
func New(seed uint64) *Disk {
	return &Disk{rng: rand.New(rand.NewPCG(seed, 0)), dir: map[string]*inode{}, durable: map[string]*inode{}}
}

func (d *Disk) locked(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
}

// Mount returns the directory for one process, which can use it until the next power cut.
func (d *Disk) Mount() journal.FS { return mount{d, d.Cuts()} }

// Cuts returns the number of power cuts so far.
func (d *Disk) Cuts() (n int) {
	d.locked(func() { n = d.cuts })
	return n
}

// PowerCut loses some or all of what is not synced, and ends a hang.
func (d *Disk) PowerCut() { d.locked(d.powerCut) }

// LoseUnsynced drops all unsynced bytes of files, which is the worst that a power cut can do. One must follow.
func (d *Disk) LoseUnsynced() {
	d.locked(func() {
		for _, f := range d.dir {
			f.data = f.data[:f.synced]
		}
	})
}

// PowerCutAt cuts the power just before the nth operation from now that changes or syncs something.
func (d *Disk) PowerCutAt(n int) { d.locked(func() { d.cutIn = n }) }

func (d *Disk) powerCut() {
	d.cuts, d.cutIn, d.failSync = d.cuts+1, 0, false
	d.resume()
	for _, c := range d.unsynced {
		if d.rng.IntN(2) == 0 {
			c.apply(d.durable)
		}
	}
	d.dir, d.unsynced = maps.Clone(d.durable), nil
	for _, name := range slices.Sorted(maps.Keys(d.dir)) {
		f := d.dir[name]
		switch d.rng.IntN(4) {
		case 0, 1:
			f.data = f.data[:f.synced]
		case 2:
			f.data = f.data[:f.synced+d.rng.IntN(len(f.data)-f.synced+1)]
		default: // later sectors were written before earlier ones
			for at := f.synced; at < len(f.data); at += sectorBytes - at%sectorBytes {
				if d.rng.IntN(4) == 0 {
					clear(f.data[at:min(len(f.data), at+sectorBytes-at%sectorBytes)])
				}
			}
		}
		f.synced = len(f.data)
	}
}

// SetFull makes writes fail with ENOSPC after half of their bytes, or work again.
func (d *Disk) SetFull(full bool) { d.locked(func() { d.full = full }) }

// SetCapacity makes the disk full for writes that would take its files beyond that many bytes.
func (d *Disk) SetCapacity(bytes int) { d.locked(func() { d.capacity = bytes }) }

func (d *Disk) used() (n int) {
	for _, f := range d.dir {
		n += len(f.data)
	}
	return n
}

func (d *Disk) fits(n int) bool { return !d.full && (d.capacity == 0 || d.used()+n <= d.capacity) }

// SetReadOnly makes all changes and syncs fail with EROFS, or work again.
func (d *Disk) SetReadOnly(readOnly bool) { d.locked(func() { d.readOnly = readOnly }) }

// SetSyncRate limits syncs to that many bytes per second, as if writes only reached the page cache.
func (d *Disk) SetSyncRate(rate int) {
	d.locked(func() { d.syncByteTime = time.Second / time.Duration(rate) })
}

// SetSyncTime sets how long each sync takes.
func (d *Disk) SetSyncTime(took time.Duration) { d.locked(func() { d.syncTime = took }) }

// SetReadTime sets how long each read takes.
func (d *Disk) SetReadTime(took time.Duration) { d.locked(func() { d.readTime = took }) }

// SetWriteRate limits writes to that many bytes per second.
func (d *Disk) SetWriteRate(rate int) {
	d.locked(func() { d.byteTime = time.Second / time.Duration(rate) })
}

// FailNextSync makes the next sync of a file fail. As on Linux, its unsynced bytes are lost, and later syncs succeed.
func (d *Disk) FailNextSync() { d.locked(func() { d.failSync = true }) }

// Hang blocks all changes and syncs until Resume or a power cut.
func (d *Disk) Hang() { d.locked(d.hang) }

func (d *Disk) hang() {
	if d.hangAt = nil; d.hanging == nil {
		d.hanging = make(chan struct{})
	}
}

// HangAt calls Hang just before the next write that contains text.
func (d *Disk) HangAt(text string) { d.locked(func() { d.hangAt = []byte(text) }) }

// Hangs reports whether the disk hangs.
func (d *Disk) Hangs() (hangs bool) {
	d.locked(func() { hangs = d.hanging != nil })
	return hangs
}

// Resume ends a hang.
func (d *Disk) Resume() { d.locked(d.resume) }

func (d *Disk) resume() {
	if d.hanging != nil {
		close(d.hanging)
		d.hanging = nil
	}
}

// FlipBit inverts a bit of the byte at an offset of a file.
func (d *Disk) FlipBit(name string, offset int) {
	d.locked(func() { d.dir[name].data[offset] ^= 1 << d.rng.IntN(8) })
}

// Files returns a copy of all files, as a running process sees them.
func (d *Disk) Files() map[string][]byte {
	files := map[string][]byte{}
	d.locked(func() {
		for name, f := range d.dir {
			files[name] = bytes.Clone(f.content())
		}
	})
	return files
}

// Aside returns the files that were last set aside for a reason, or nil. They must not be modified.
func (d *Disk) Aside(why journal.Reason) (files map[string][]byte) {
	d.locked(func() { files = d.aside[why] })
	return files
}

// SetFiles durably replaces all files. No process may be using the disk.
func (d *Disk) SetFiles(files map[string][]byte) {
	d.locked(func() {
		clear(d.dir)
		for name, data := range files {
			d.dir[name] = &inode{data: bytes.Clone(data), synced: len(data)}
		}
		d.durable, d.unsynced = maps.Clone(d.dir), nil
	})
}

type mount struct {
	*Disk
	cuts int
}

// read runs op under the lock, unless the power was cut.
func (m mount) read(op func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cuts != m.Disk.cuts {
		return ErrPowerCut
	}
	return op()
}

// change is like read, for an operation that can hang, and that PowerCutAt counts.
func (m mount) change(op func() error) error {
	var hanging chan struct{}
	if err := m.read(func() error { hanging = m.hanging; return nil }); err == nil && hanging != nil {
		<-hanging
	}
	return m.read(func() error {
		if m.cutIn == 1 {
			m.powerCut()
			return ErrPowerCut
		}
		if m.cutIn = max(0, m.cutIn-1); m.readOnly {
			return syscall.EROFS
		}
		return op()
	})
}

func (m mount) delay(setting *time.Duration, times int) {
	var took time.Duration
	_ = m.read(func() error { took = *setting; return nil }) // the operation reports the error
	time.Sleep(took * time.Duration(times))
}

func (m mount) sync(op func() error) error {
	m.delay(&m.syncTime, 1)
	return m.change(op)
}

func (m mount) changeDir(c dirChange) error {
	if c.remove != "" && m.dir[c.remove] == nil {
		return fs.ErrNotExist
	}
	c.apply(m.dir)
	m.unsynced = append(m.unsynced, c)
	return nil
}

func (m mount) List() (names []string, err error) {
	err = m.read(func() error { names = slices.Sorted(maps.Keys(m.dir)); return nil })
	return names, err
}

func (m mount) Open(name string) (journal.File, error) {
	f := &file{m: m}
	return f, m.read(func() error {
		if f.inode = m.dir[name]; f.inode == nil {
			return fs.ErrNotExist
		}
		return nil
	})
}

func (m mount) Create(name string) (journal.File, error) {
	f := &file{m, new(inode)}
	return f, m.change(func() error { return m.changeDir(dirChange{add: name, file: f.inode}) })
}

func (m mount) Rename(from, to string) error {
	return m.change(func() error { return m.changeDir(dirChange{from, to, m.dir[from]}) })
}

func (m mount) Remove(name string) error {
	return m.change(func() error { return m.changeDir(dirChange{remove: name}) })
}

func (m mount) SetAside(names []string, why journal.Reason) (string, error) {
	return string(why), m.sync(func() error {
		if m.full {
			return syscall.ENOSPC
		}
		if m.aside == nil {
			m.aside = map[journal.Reason]map[string][]byte{}
		}
		m.aside[why] = map[string][]byte{}
		for _, name := range names {
			m.aside[why][name] = bytes.Clone(m.dir[name].content())
		}
		return nil
	})
}

func (m mount) ListAside() (paths []string, size int64) {
	m.locked(func() {
		for why, files := range m.aside {
			paths = append(paths, string(why))
			for _, data := range files {
				size += int64(len(data))
			}
		}
	})
	return paths, size
}

// Space ignores SetFull, which is like a quota that the free space does not show.
func (m mount) Space() (free, total int64) {
	m.locked(func() { free, total = int64(max(0, m.capacity-m.used())), int64(m.capacity) })
	return free, total
}

func (m mount) Sync() error {
	return m.sync(func() error { m.durable, m.unsynced = maps.Clone(m.dir), nil; return nil })
}

type file struct {
	m mount
	*inode
}

func (f *file) Close() error { return nil }

func (f *file) Size() (size int64, err error) {
	err = f.m.read(func() error { size = int64(max(len(f.data), f.padTo)); return nil })
	return size, err
}

func (f *file) ReadAt(p []byte, offset int64) (n int, err error) {
	f.m.delay(&f.m.readTime, 1)
	err = f.m.read(func() (err error) { n, err = bytes.NewReader(f.content()).ReadAt(p, offset); return err })
	return n, err
}

func (f *file) Write(p []byte) (n int, err error) {
	f.m.delay(&f.m.byteTime, len(p))
	f.m.locked(func() {
		if f.m.hangAt != nil && bytes.Contains(p, f.m.hangAt) {
			f.m.hang()
		}
	})
	err = f.m.change(func() (err error) {
		if n = len(p); !f.m.fits(n) {
			n, err = n/2, syscall.ENOSPC
		}
		f.data = append(f.data, p[:n]...)
		return err
	})
	return n, err
}

func (f *file) Preallocate(n int) error {
	return f.m.change(func() error {
		if !f.m.fits(n) {
			return syscall.ENOSPC
		}
		f.padTo = max(len(f.data), f.padTo) + n
		return nil
	})
}

func (f *file) Sync() error {
	var unsynced int
	f.m.locked(func() { unsynced = len(f.data) - f.synced })
	f.m.delay(&f.m.syncByteTime, unsynced)
	return f.m.sync(func() (err error) {
		if f.m.failSync {
			clear(f.data[f.synced:])
			f.m.failSync, err = false, syscall.EIO
		}
		f.synced = len(f.data)
		return err
	})
}
