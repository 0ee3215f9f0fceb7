package store

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// pageVariable makes this package's tests simulate a larger OS page size, such as RINGCACHE_PAGE=65536. Misaligned
// calls then fail, and releasing part of a page wipes all of it.

const pageVariable = "RINGCACHE_PAGE"

const maxOSPage = 64 << 10 // bytes; no OS that Go supports has larger pages

// testSystem is the system of this package's tests, and osPage is its page size.
var (
	testSystem = newTestSystem(osPage)
	osPage     = testPageSize()
)

func testPageSize() int {
	text, own := os.Getenv(pageVariable), os.Getpagesize()
	if text == "" {
		return own
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < own || n > maxOSPage || n&(n-1) != 0 {
		panic(fmt.Sprintf("%s=%s: a power of two from %d to %d is wanted", pageVariable, text, own, maxOSPage))
	}
	return n
}

func newTestSystem(page int) *system {
	if os.Getenv(pageVariable) == "" {
		return realSystem()
	}
	s := &pagedSystem{maps: map[*byte][]byte{}}
	return &system{page, s.mmap, s.munmap, s.mprotect, s.madvise}
}

// newKeyspace is [New] on testSystem.
func newKeyspace(o Options) *Keyspace {
	o.system = testSystem
	return New(o)
}

// NewOnTestSystem is newKeyspace for package store_test.
func NewOnTestSystem(o Options) *Keyspace { return newKeyspace(o) }

// pageSizeTests selects the tests that TestPagesOfOtherSystems reruns: those that map and release memory.
const pageSizeTests = "^(TestPool.*|TestMedium.*|TestLarge.*|TestCompaction.*|TestMaintenanceReleasesAllMemory|TestFullShard|TestFootprint.*|TestOracle|TestUnusedSizeClassesReleaseMemory|TestLastPages)$"

// TestPagesOfOtherSystems checks that the engine works with OS pages of 16 and 64 KB.
func TestPagesOfOtherSystems(t *testing.T) {
	testenv.CheckOnly(t, "it repeats other tests with larger memory pages")
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range []int{16 << 10, 64 << 10} {
		if page <= osPage {
			continue // only larger pages can be simulated
		}
		cmd := testenv.CommandContext(t.Context(), exe, "-test.run="+pageSizeTests)
		cmd.Env = append(os.Environ(), "RINGCACHE_TEST_TIER=test", fmt.Sprintf("%s=%d", pageVariable, page))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("with pages of %d bytes: %v\n%s", page, err, out)
		}
	}
}

// pagedSystem simulates pages of osPage bytes on top of the real ones.
type pagedSystem struct {
	mu   sync.Mutex
	maps map[*byte][]byte // real mappings, by the aligned address that mmap returned
}

func (s *pagedSystem) mmap(fd int, offset int64, length, prot, flags int) ([]byte, error) {
	m, err := unix.Mmap(fd, offset, wholePages(length)+osPage, prot, flags)
	if err != nil {
		return nil, err
	}
	b := m[-address(m)&(osPage-1):][:length:length]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.maps[&b[0]] = m
	return b, nil
}

func (s *pagedSystem) munmap(b []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, ok := s.maps[&b[0]]
	if !ok {
		return unix.EINVAL
	}
	delete(s.maps, &b[0])
	return unix.Munmap(m)
}

func (s *pagedSystem) mprotect(b []byte, prot int) error {
	if address(b)%osPage != 0 {
		return unix.EINVAL
	}
	return unix.Mprotect(bytesAt(unsafe.Pointer(&b[0]), wholePages(len(b))), prot)
}

func (s *pagedSystem) madvise(b []byte, advice int) error {
	before := address(b) % osPage
	if before != 0 && advice != unix.MADV_DONTNEED {
		return unix.EINVAL
	}
	// A real OS rejects a misaligned MADV_DONTNEED, but decommit ignores errors. Wiping the page exposes the bug.
	return unix.Madvise(bytesAt(unsafe.Add(unsafe.Pointer(&b[0]), -before), wholePages(before+len(b))), advice)
}

func address(b []byte) int { return int(uintptr(unsafe.Pointer(&b[0]))) }

func wholePages(n int) int { return (n + osPage - 1) / osPage * osPage }
