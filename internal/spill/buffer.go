package spill

import (
	"cmp"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// HeapBytes is the size up to which a Buffer is ordinary memory.
	HeapBytes = 8 << 20
	// fallbackBytes is that size if disk space is scarce: the longest usual string, with its framing.
	fallbackBytes = 544 << 20
)

// Buffer is a byte slice that moves to a temporary file when it grows large. The zero value is empty.
type Buffer struct {
	// B is the contents. Slices of it must not be used after Grow, Append or Reset, which may unmap them.
	B   []byte
	Dir string // "" for the system's temporary directory

	file   File
	mapped []byte // the whole file, or nil
}

// Grow makes sure that n more bytes fit into the capacity of B.
func (b *Buffer) Grow(n int) error {
	need := len(b.B) + n
	if need <= cap(b.B) {
		return nil
	}
	size := max(need, cap(b.B)+cap(b.B)/4)
	b.file.Dir = b.Dir
	if need > fallbackBytes || need > HeapBytes && b.file.leavesSpace(int64(size)) {
		err := b.remap(size)
		if err == nil {
			return nil
		} else if need > fallbackBytes {
			return fmt.Errorf("hold a large value in %s (--spool-dir selects the directory): %w", cmp.Or(b.Dir, os.TempDir()), err)
		}
	}
	grown := append(make([]byte, 0, size), b.B...)
	b.Reset()
	b.B = grown
	return nil
}

// remap makes B a mapping of the file, with a capacity of at least size bytes.
func (b *Buffer) remap(size int) error {
	size = max(size, int(b.file.size)+1)
	if err := b.file.extend(int64(size)); err != nil {
		return err
	}
	m, err := unix.Mmap(int(b.file.file.Fd()), 0, size, readWrite, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	b.file.setRanges(m)
	if inFile := b.mapped != nil && len(b.B) > 0 && &b.B[0] == &b.mapped[0]; !inFile {
		copy(m, b.B)
	}
	n := len(b.B)
	b.unmap()
	b.B, b.mapped = m[:n], m
	return nil
}

func (b *Buffer) unmap() {
	if b.mapped != nil {
		_ = unix.Munmap(b.mapped)
		b.B, b.mapped = nil, nil
	}
}

// Append appends p, which must not be a part of B.
func (b *Buffer) Append(p []byte) error {
	err := b.Grow(len(p))
	if err == nil {
		b.B = append(b.B, p...)
	}
	return err
}

// Trim is [File.Trim] for the buffer's file, if it has one.
func (b *Buffer) Trim() { b.file.Trim() }

// Reset empties the buffer, and frees a large one. It must be called before the buffer is abandoned.
func (b *Buffer) Reset() {
	b.file.Close()
	b.unmap()
	if b.B = b.B[:0]; cap(b.B) > HeapBytes {
		b.B = nil
	}
}
