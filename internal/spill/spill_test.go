package spill

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestBufferKeepsContentsAndLeavesNoFile(t *testing.T) {
	dir, part := t.TempDir(), bytes.Repeat([]byte("abc"), HeapBytes/5)
	for name, wantMapped := range map[string]bool{"": true, "missing": false} {
		b := Buffer{Dir: filepath.Join(dir, name)}
		for range 3 {
			if err := b.Append(part); err != nil {
				t.Fatal(err)
			}
		}
		if mapped := b.mapped != nil; mapped != wantMapped || !bytes.Equal(b.B, bytes.Repeat(part, 3)) {
			t.Errorf("%q: %d bytes, mapped: %v", name, len(b.B), mapped)
		}
		if files, _ := os.ReadDir(dir); len(files) > 0 {
			t.Errorf("visible files: %v", files)
		}
		if b.Reset(); b.B != nil || b.file.file != nil {
			t.Errorf("%q: not freed", name)
		}
	}
}

func TestHeapFallbackIsBounded(t *testing.T) {
	b := Buffer{Dir: filepath.Join(t.TempDir(), "missing")}
	if err := b.Grow(fallbackBytes + 1); err == nil || !strings.Contains(err.Error(), b.Dir) {
		t.Error(err)
	}
}

func TestBackedMemoryIsInTheFile(t *testing.T) {
	page := os.Getpagesize()
	m, err := unix.Mmap(-1, 0, 2*page, readWrite, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(m)
	f := File{Dir: t.TempDir()}
	defer f.Close()
	f.Back(m[page:])
	f.Back(m[:page])
	m[0], m[2*page-1] = 'b', 'a'
	got := make([]byte, 2)
	if _, err := f.file.ReadAt(got, int64(page-1)); err != nil || string(got) != "ab" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestScarceDiskSpaceIsLeftFree(t *testing.T) {
	b := Buffer{Dir: t.TempDir(), file: File{testFreeBytes: 2 * HeapBytes}}
	defer b.Reset()
	if err := b.Grow(HeapBytes + 1); err != nil || b.mapped != nil {
		t.Errorf("%d bytes are mapped; %v", len(b.mapped), err)
	}
}
