package serial

import (
	"testing"
	"time"
)

func TestIDsAreUniqueAndGrow(t *testing.T) {
	now, seen := time.Date(2059, 12, 31, 0, 0, 0, 0, time.UTC), map[uint64]bool{}
	for _, nodeIndex := range []int{0, 1, MaxNodes - 1} {
		var s Source
		last := uint64(0)
		for i := range 1000 {
			id := s.Next(now.Add(-time.Duration(i)*time.Second), nodeIndex) // the clock goes back
			if seen[id] || id <= last || id >= 1<<53 {
				t.Fatalf("%d follows %d at node index %d", id, last, nodeIndex)
			}
			seen[id], last = true, id
		}
		if id := new(Source).Next(now.Add(time.Second), nodeIndex); id <= last {
			t.Errorf("after a restart, %d follows %d", id, last)
		}
	}
	if id := new(Source).Next(time.Unix(0, 0), 0); id < 1<<32 {
		t.Errorf("with a clock that was never set, the id is %d, which an older node may have", id)
	}
}
