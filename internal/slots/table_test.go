package slots

import (
	"maps"
	"math/rand/v2"
	"testing"
)

// TestTable compares a table with a map, for a few slots and for all.
func TestTable(t *testing.T) {
	for _, among := range []int{1, 5, Count} {
		rnd := rand.New(rand.NewPCG(1, uint64(among)))
		var table Table[int]
		model := map[uint16]int{}
		for slot := range uint16(among) {
			table.Put(slot, -1)
			model[slot] = -1
		}
		for step := range 50_000 {
			slot := uint16(rnd.IntN(among))
			if want, has := model[slot]; table.Has(slot) != has || table.Get(slot) != want || table.Len() != len(model) {
				t.Fatalf("step %d: slot %d has %d of %d values, want %d of %d", step, slot, table.Get(slot), table.Len(), want, len(model))
			}
			switch {
			case step == 25_000:
				table.Clear()
				clear(model)
			case rnd.IntN(2) == 0:
				table.Put(slot, step)
				model[slot] = step
			default:
				table.Delete(slot)
				delete(model, slot)
			}
		}
		found := map[uint16]int{}
		for i := table.Len() - 1; i >= 0; i-- {
			slot, value := table.At(i)
			if found[slot] = value; value%2 == 0 {
				table.Delete(slot)
			}
		}
		if !maps.Equal(found, model) {
			t.Errorf("a loop that deletes finds %d of %d slots", len(found), len(model))
		}
	}
}
