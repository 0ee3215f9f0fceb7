//go:build few_slots

package controller

import (
	"fmt"
	"testing"
)

// TestManySchedules is TestRandomSchedules for 10,000 seeds, with an eighth of the slots. That takes half an hour of
// CPU time instead of over two. RINGCACHE_SEED makes TestRandomSchedules repeat a seed with all slots.
func TestManySchedules(t *testing.T) {
	for seed := uint64(1); seed <= 10_000; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			runFaults(t, randomSchedule(seed))
		})
	}
}
