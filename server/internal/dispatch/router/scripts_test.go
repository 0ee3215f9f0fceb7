package router

import "testing"

// TestLocalCoordinator checks that the slots chosen for keyless scripts are local, deterministic and well spread.
func TestLocalCoordinator(t *testing.T) {
	half := func(slot uint16) bool { return slot%2 == 1 }
	seen := map[uint16]bool{}
	for tag := range uint32(100) {
		coordinator := localCoordinator([]byte("a script"), tag, half)
		if !half(coordinator) || coordinator != localCoordinator([]byte("a script"), tag, half) {
			t.Fatalf("request %d gets slot %d", tag, coordinator)
		}
		seen[coordinator] = true
	}
	if len(seen) < 90 {
		t.Errorf("100 requests share %d slots", len(seen))
	}
}
