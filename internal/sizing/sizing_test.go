package sizing

import "testing"

func TestAdvised(t *testing.T) {
	for memoryMB, wantMB := range map[int64]int64{64: 16, 128: 32, 256: 128, 384: 256, 512: 384, 1024: 768} {
		memory := memoryMB << 20
		got := Advised(memory)
		if got != wantMB<<20 || TooHigh(got, memory) || !TooHigh(got+memory/16, memory) {
			t.Errorf("%d MB: %d MB, want %d", memoryMB, got>>20, wantMB)
		}
	}
	if TooHigh(1<<40, 0) {
		t.Error("too high for an unknown memory")
	}
}

// TestMarks checks the tables in docs/internals/ledger.md and docs/reference/limits.md.
func TestMarks(t *testing.T) {
	const mb = 1 << 20
	for memoryMB, want := range map[int64][5]int64{
		256: {11, 35, 52, 70, 126}, 512: {10, 30, 45, 60, 222}, 1024: {32, 98, 141, 184, 504}, 8192: {412, 1237, 1578, 1920, 4480},
	} {
		memory := memoryMB * mb
		m := MarksFor(memory, Advised(memory), Advised(memory))
		evicted := MarksFor(memory, Advised(memory), LeastFootprint(Advised(memory)))
		if got := [5]int64{m.Soft / mb, m.Hard / mb, m.Limit / mb, m.Spare / mb, evicted.Spare / mb}; got != want || m.Overfull {
			t.Errorf("%d MB: %v, want %v", memoryMB, got, want)
		}
		if empty := MarksFor(memory, Advised(memory), 0); empty.Soft != m.Soft || empty.Spare != memory-Reserve(memory) {
			t.Errorf("%d MB without keys: %+v", memoryMB, empty)
		}
	}
}

func TestWaste(t *testing.T) {
	const mb = 1 << 20
	for name, test := range map[string]struct {
		keys Keys
		want int64
	}{
		"strings":                   {Keys{Bytes: 300 * mb, OffHeap: 310 * mb, Evictable: true, Held: 200 * mb}, 0},
		"objects":                   {Keys{Bytes: 300 * mb, OffHeap: 150 * mb, Evictable: true}, 100 * mb},
		"objects that pack well":    {Keys{Bytes: 300 * mb, OffHeap: 150 * mb, Held: 182 * mb}, 20 * mb},
		"a large request":           {Keys{Bytes: 300 * mb, OffHeap: 150 * mb, Held: 400 * mb}, 100 * mb},
		"most objects were evicted": {Keys{Bytes: 300 * mb, OffHeap: 270 * mb, Evictable: true, Holes: 128 * mb}, 130 * mb},
		"most objects were deleted": {Keys{Bytes: 300 * mb, OffHeap: 270 * mb, Held: 170 * mb, Holes: 128 * mb}, 128 * mb},
	} {
		if got := test.keys.Waste(); got != test.want {
			t.Errorf("%s: %d MB, want %d", name, got/mb, test.want/mb)
		}
	}
}
