package store

import (
	"bytes"
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// TestUnusedSizeClassesReleaseMemory interleaves pages of several size classes, and deletes all values but those of one
// size. The memory must return to the OS whatever its page size, and the accounting must stay exact.
func TestUnusedSizeClassesReleaseMemory(t *testing.T) {
	const slot, keys = 5, 6000
	sizes := []int{20, 600, 1000, 1800, 3000, 5000}
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	ref := func(i int) Ref { return ks.Ref(slot, 0, fmt.Appendf(nil, "key:%d", i)) }
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, sizes[i%len(sizes)]) }
	for i := range keys {
		ks.Set(ref(i), Item{}, value(i), 0, now)
	}
	for i := range keys {
		if i%len(sizes) != 3 {
			ks.Delete(ref(i), ks.Lookup(ref(i), now, 0))
		}
	}
	maintainAll(ks)
	if err := ks.audit(); err != nil {
		t.Error(err)
	}
	used, more := ks.pages()
	if most := compactMin + used/compactDivisor + used/keepDirtyDivisor + 2*ks.shards[0].mu.pool.pagesPerOSPage(); more > most {
		t.Errorf("%d pages are in use, and %d more are resident; it should be %d at most", used, more, most)
	}
	if there, reported := residentOf(t, ks), int(ks.Footprint()); there > reported || reported != (used+more)*pageSize {
		t.Errorf("%d bytes are resident in %d pages; it is said to be %d", there, used+more, reported)
	}
	for i := 3; i < keys; i += len(sizes) {
		if it := ks.Lookup(ref(i), now, 0); !it.Exists() || !bytes.Equal(it.Value(), value(i)) {
			t.Fatalf("key %d has lost its value", i)
		}
	}
}

// TestLastPages checks that free pages marked by compaction are used when no others are left.
func TestLastPages(t *testing.T) {
	p := newPool(0)
	defer p.maps.close()
	p.limit = 64
	usable := p.limit - p.roundToOSPages(1)
	var blocks []ref
	for range usable {
		blocks = append(blocks, p.alloc(numClasses-1)) // each takes a page
	}
	freed := 0
	for i := 0; i < usable; i += 2 {
		p.free(blocks[i])
		freed++
	}
	if p.markOSPages() != (p.pagesPerOSPage() > 1) {
		t.Error("OS pages must be marked if and only if they hold several pool pages")
	}
	for i := range freed {
		if err := p.audit(); err != nil {
			t.Fatalf("after %d pages of %d: %v", i, freed, err)
		}
		p.alloc(numClasses - 1)
	}
	if p.nUsed != usable || p.nStranded != 0 {
		t.Errorf("%d pages are in use, %d stranded; there are %d", p.nUsed, p.nStranded, usable)
	}
}

// TestPagedSystem checks that the simulated system exposes misaligned calls.
func TestPagedSystem(t *testing.T) {
	s := &pagedSystem{maps: map[*byte][]byte{}}
	m, err := s.mmap(-1, 0, 5*osPage, unix.PROT_NONE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	half := osPage / 2
	if err := s.mprotect(m[half:], unix.PROT_READ|unix.PROT_WRITE); err != unix.EINVAL {
		t.Errorf("a part of a page is made usable: %v", err)
	}
	if err := s.mprotect(m, unix.PROT_READ|unix.PROT_WRITE); err != nil {
		t.Fatal(err)
	}
	fill(m, 1)
	if err := s.madvise(m[osPage+half:3*osPage+half], unix.MADV_DONTNEED); err != nil {
		t.Error(err)
	}
	for i := range 5 {
		want := byte(1)
		if i >= 1 && i <= 3 {
			want = 0
		}
		if !filled(m[i*osPage:(i+1)*osPage], want) || m[i*osPage] != want {
			t.Errorf("page %d is not %d all over, after pages 1 to 3 were given back in part", i, want)
		}
	}
	if err := s.munmap(m); err != nil {
		t.Error(err)
	}
}
