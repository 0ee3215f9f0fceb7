package store

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func TestMapArenas(t *testing.T) {
	sys, free := realSystem(), AddressSpace-1
	sys.mmap = func(fd int, offset int64, length, prot, flags int) ([]byte, error) {
		if length > free {
			return nil, unix.ENOMEM
		}
		free -= length
		return unix.Mmap(fd, offset, length, prot, flags)
	}
	sys.munmap = func(b []byte) error {
		free += len(b)
		return unix.Munmap(b)
	}
	ks := New(Options{Hash: goodHash, system: sys})
	defer ks.Close()
	if err := ks.MapArenas(^LockSet(0)); !errors.Is(err, unix.ENOMEM) {
		t.Fatalf("with one byte too few: %v", err)
	}
	free++
	if err := ks.MapArenas(^LockSet(0)); err != nil || free != spareAddressSpace || ks.Footprint() != 0 {
		t.Fatalf("%v, with %d bytes free and %d resident", err, free, ks.Footprint())
	}
	free = 0
	for i := range ks.shards {
		ks.shards[i].mu.pool.alloc(classOf(64)) // panics if it needs address space
	}
}
