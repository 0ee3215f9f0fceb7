package sizing

import "testing"

// TestAdvised checks the table in docs/howto/sizing.md.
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
