package proxy

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestIDAllocator compares the allocator with a sorted list of unreleased numbers.
func TestIDAllocator(t *testing.T) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	n := idAllocator{origin: 7}
	var open []uint64
	last := uint64(0)
	for step := range 20_000 {
		if len(open) == 0 || rnd.IntN(1000) < 480+40*(step/1000%2) {
			id := n.alloc()
			if id.Origin != 7 || id.Number <= last {
				t.Fatalf("step %d: id %v after %d", step, id, last)
			}
			last = id.Number
			open = append(open, id.Number)
			if id.Low != open[0] {
				t.Fatalf("step %d: the lowest is %d, not %d", step, id.Low, open[0])
			}
		} else {
			i := rnd.IntN(len(open))
			n.done(open[i])
			n.done(open[i]) // done is idempotent
			open = slices.Delete(open, i, i+1)
			want := last + 1
			if len(open) > 0 {
				want = open[0]
			}
			if n.low() != want {
				t.Fatalf("step %d: the lowest is %d, not %d", step, n.low(), want)
			}
		}
	}
	n.done(0)
	n.done(1 << 60)
	if len(n.open) > int(last-n.low())/64+2 {
		t.Errorf("%d words for %d numbers", len(n.open), last-n.low())
	}

	// A short-lived ID that is never released is evicted eventually.
	m := idAllocator{origin: 7}
	first := m.alloc().Number
	m.exhaust()
	if m.low() <= first || len(m.open) > maxOpenIDs/64+2 {
		t.Errorf("the lowest is %d, of %d words", m.low(), len(m.open))
	}
	// Long-lived IDs leave the bitmap, but stay allocated until they are released.
	m = idAllocator{origin: 7, longLived: true}
	first = m.alloc().Number
	second := m.alloc().Number
	m.exhaust()
	if m.low() != first || len(m.open) > 2 {
		t.Errorf("the lowest is %d, not %d; %d words", m.low(), first, len(m.open))
	}
	if m.done(first); m.low() != second {
		t.Errorf("the lowest is %d, not %d", m.low(), second)
	}
	if m.done(second); m.low() <= second || len(m.old) > 0 {
		t.Errorf("the lowest is %d; %d are old", m.low(), len(m.old))
	}

	// Beyond maxOldIDs, the lowest are evicted.
	m.old = make([]uint64, maxOldIDs)
	last = m.alloc().Number
	m.open[0] = ^uint64(0)
	if m.evictOldest(); len(m.old) != maxOldIDs || m.old[maxOldIDs-1] < last {
		t.Errorf("%d are old, up to %d", len(m.old), m.old[len(m.old)-1])
	}
}
