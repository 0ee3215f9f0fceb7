package txn

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// A smallMap must behave like a map, with and without its index.
func TestSmallMap(t *testing.T) {
	for _, among := range []int{1, 3, 2 * maxLinearKeys, 300} {
		rnd := rand.New(rand.NewPCG(1, uint64(among)))
		var f smallMap[uint16, int]
		model := map[uint16]int{}
		for step := range 20_000 {
			key := uint16(rnd.IntN(among))
			if want, has := model[key]; f.has(key) != has || f.get(key) != want || f.len() != len(model) {
				t.Fatalf("step %d: key %d has %d of %d values, want %d of %d", step, key, f.get(key), f.len(), want, len(model))
			}
			switch k := rnd.IntN(1000); {
			case k == 0:
				old := f
				f = old.clone()
				old.delete(key)
				old.clear()
			case k == 1:
				f.clear()
				clear(model)
			case k%2 == 0:
				f.put(key, step)
				model[key] = step
			default:
				f.delete(key)
				delete(model, key)
			}
		}
		if got, want := sortedKeys(&f), slices.Sorted(maps.Keys(model)); !slices.Equal(got, want) {
			t.Errorf("it has the keys %v, want %v", got, want)
		}
	}
}
