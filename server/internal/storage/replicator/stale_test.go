package replicator

import (
	"bytes"
	"testing"
)

// startSecondSync returns a replica that had 100 keys, and has got one key of another full sync.
func startSecondSync(t *testing.T) *syncPair {
	t.Helper()
	w := newSyncPair(t)
	for i := range 100 {
		w.mustRun("SET k%d old", i)
	}
	w.finish()
	for range 2 { // the sync starts over
		w.target.Clear(w.slot)
		w.to.positions.Invalidate(w.slot)
		if err := w.target.Apply(w.slot, 0, bytes.Fields([]byte("SET k0 new")), true); err != nil {
			t.Fatal(err)
		}
	}
	return w
}

func TestSupersededCopy(t *testing.T) {
	lacksMemory := func(w *syncPair) { w.to.host.Capacity = func() int64 { return 1 } }
	for name, test := range map[string]struct {
		event func(w *syncPair)
		keys  int // after a promotion
	}{
		"nothing":           {func(w *syncPair) { w.to.trimSuperseded() }, 100},
		"the sync ends":     {func(w *syncPair) { w.target.FinishSync(w.slot) }, 1},
		"the slot is reset": {func(w *syncPair) { w.to.reset(w.slot, 8) }, 0},
		"memory is short":   {func(w *syncPair) { lacksMemory(w); w.to.trimSuperseded() }, 1},
		"the latch is busy": {func(w *syncPair) {
			lacksMemory(w)
			w.target.Lock(w.slot)
			defer w.target.Unlock(w.slot)
			w.to.trimSuperseded()
		}, 100},
	} {
		w := startSecondSync(t)
		test.event(w)
		w.to.restoreSuperseded(w.slot, 9)
		if got, kept := w.to.host.Keyspace.SlotKeys(w.slot), w.to.superseded.bytes.Load(); got != test.keys || kept != 0 {
			t.Errorf("%s: %d keys, want %d; %d bytes are still kept", name, got, test.keys, kept)
		}
	}
}
