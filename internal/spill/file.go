// Package spill provides memory that a temporary file backs, so that code which works on slices can handle more data
// than the process may hold. The kernel writes such pages to disk when it needs their memory, also without swap.
//
// The files have no name, so that not even a killed process leaves them behind. Their disk space is allocated before
// it is mapped, because a write to a mapping on a full disk would crash the process.
package spill

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"os"
	"strconv"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// Every trimInterval, a file's pages leave the resident set if the process maps more than residentBytes of files.
	// They stay in the page cache.
	residentBytes = 64 << 20
	trimInterval  = time.Millisecond

	readWrite = unix.PROT_READ | unix.PROT_WRITE
)

// File backs ranges of memory. The zero value creates its file on first use. It is not safe for concurrent use.
type File struct {
	Dir string // "" for the system's temporary directory

	file    *os.File
	statm   *os.File // nil except on Linux; other systems reclaim pages only on demand
	size    int64
	closed  chan struct{}
	trimmer sync.WaitGroup

	testFreeBytes int64 // replaces the free disk space, unless 0

	mu     sync.Mutex // held while the trimmer uses ranges
	ranges [][]byte
}

// Back moves unused, page-aligned, anonymous memory to the file, for random access. If it cannot, m stays anonymous.
// The caller unmaps m, after Close.
func (f *File) Back(m []byte) {
	offset, addr, size := f.size, unsafe.Pointer(&m[0]), uintptr(len(m))
	if end := offset + int64(size); !f.leavesSpace(end) || f.extend(end) != nil {
		return
	}
	if _, err := unix.MmapPtr(int(f.file.Fd()), offset, addr, size, readWrite, unix.MAP_SHARED|unix.MAP_FIXED); err != nil {
		f.size = offset
		// The failed call may have removed the old mapping.
		if _, err := unix.MmapPtr(-1, 0, addr, size, readWrite, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_FIXED); err != nil {
			panic(err) // as fatal as exhausting the heap
		}
		return
	}
	_ = unix.Madvise(m, unix.MADV_RANDOM) // otherwise one access may map megabytes
	f.setRanges(append(f.ranges, m)...)
}

func (f *File) setRanges(ranges ...[]byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ranges = ranges
}

// leavesSpace reports whether the disk could still take two copies of the file after it has grown to size. Data that
// can stay in memory must not take the space of a backup, which writes a stream twice.
func (f *File) leavesSpace(size int64) bool {
	return cmp.Or(f.testFreeBytes, freeBytes(cmp.Or(f.Dir, os.TempDir())))-(size-f.size) >= 2*size
}

// freeBytes returns a directory's available disk space, or no limit if that is unknown.
func freeBytes(dir string) int64 {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || fs.Blocks == 0 {
		return math.MaxInt64
	}
	return int64(min(fs.Bavail*uint64(fs.Bsize), math.MaxInt64))
}

// extend allocates disk space up to size.
func (f *File) extend(size int64) error {
	if f.file == nil {
		file, err := os.CreateTemp(f.Dir, ".ringcache-spool-*")
		if err != nil {
			return err
		}
		if err := os.Remove(file.Name()); err != nil {
			return errors.Join(err, file.Close())
		}
		f.file, f.closed = file, make(chan struct{})
		if f.statm, err = os.Open("/proc/self/statm"); err == nil {
			f.trimmer.Go(f.trimUntilClosed)
		}
	}
	err := allocate(f.file, f.size, size-f.size)
	if errors.Is(err, errors.ErrUnsupported) {
		err = writeZeros(f.file, f.size, size)
	}
	if err != nil {
		return errors.Join(err, f.file.Truncate(f.size))
	}
	f.size = size
	return nil
}

func writeZeros(file *os.File, from, to int64) error {
	const step = 256 << 10
	for zeros := make([]byte, step); from < to; from += step {
		if _, err := file.WriteAt(zeros[:min(step, to-from)], from); err != nil {
			return err
		}
	}
	return nil
}

func (f *File) trimUntilClosed() {
	for tick := time.Tick(trimInterval); ; f.Trim() {
		select {
		case <-f.closed:
			return
		case <-tick:
		}
	}
}

// Trim bounds the resident set. It also runs in the background, but a reader that skips most bytes can outpace that.
func (f *File) Trim() {
	if f.statm == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var line [128]byte
	if n, _ := unix.Pread(int(f.statm.Fd()), line[:], 0); n > 0 && mappedBytes(line[:n]) > residentBytes {
		for _, m := range f.ranges {
			_ = unix.Madvise(m, unix.MADV_DONTNEED) // a shared mapping keeps its contents
		}
	}
}

// mappedBytes returns the part of the resident set that files back, or 0 if statm does not tell.
func mappedBytes(statm []byte) int {
	const sharedField = 2
	fields := bytes.Fields(statm)
	if len(fields) <= sharedField {
		return 0
	}
	pages, _ := strconv.Atoi(string(fields[sharedField]))
	return pages * os.Getpagesize()
}

// Close resets f. The disk space is free once all ranges are unmapped.
func (f *File) Close() {
	if f.file != nil {
		close(f.closed)
		f.trimmer.Wait()
		_, _ = f.file.Close(), f.statm.Close()
		f.file, f.statm, f.size, f.ranges = nil, nil, 0, nil
	}
}
