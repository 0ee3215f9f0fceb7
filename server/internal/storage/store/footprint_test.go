package store

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestFootprint checks that Footprint stays exact under random writes, and falls after eviction.
func TestFootprint(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	defer ks.Close()
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 9))
	check := func(when string) {
		t.Helper()
		if got, want := ks.Footprint(), ks.Memory().Resident; got != want {
			t.Fatalf("%s: %d bytes, it is %d", when, got, want)
		}
	}
	for i := range 20_000 {
		size := rnd.IntN(200)
		if i%10 == 0 {
			size = rnd.IntN(300_000)
		}
		key := fmt.Appendf(nil, "k%d", rnd.IntN(3000))
		r := ks.Ref(uint16(hash(key)>>20%Slots), 0, key)
		it := ks.Lookup(r, now, 0)
		switch rnd.IntN(8) {
		case 0:
			if it.Exists() {
				ks.Delete(r, it)
			}
		case 1:
			if it.Exists() {
				ks.Resize(r, it, size, now)
			}
		default:
			ks.Set(r, it, make([]byte, size), 0, now)
		}
		if i%500 == 0 {
			ks.MaintainSlice(0)
			check("after a change")
		}
	}
	full := ks.Footprint()
	ks.SetEviction(AllKeysRandom, 5)
	ks.Evict(now, 1<<20, long, nil)
	for ks.MaintainSlice(long) {
	}
	check("after eviction")
	if n := ks.Footprint(); n > full/2 {
		t.Errorf("the system has given %d bytes for %d; when all keys were there it were %d", n, ks.MemoryUsed(), full)
	}
}
