package replicator

import "testing"

// After a script is rolled back, primary and replica must be at the same position, or a full sync would follow.
func TestRollbackRewindsPosition(t *testing.T) {
	for _, kept := range []int{0, 1} { // with 0, the rolled-back effects are the first of their term
		w := newSyncPair(t)
		w.finish()
		dedup := w.from.NewDedup(nil)
		dedup.BufferEffects(w.from.host.Keyspace.SetOf(w.slot))
		for range kept {
			w.mustRun("SET kept v")
		}
		before := w.from.StampOf(w.slot)
		w.mustRun("SET undone v")
		w.mustRun("DEL undone") // simulates the undo log, which emits no effects
		dedup.TruncateEffects(kept)
		dedup.FlushEffects()
		if w.from.StampOf(w.slot) == before {
			t.Error("who reads the slot in steps would not notice that its keys have been rewritten")
		}
		for range 2 {
			w.exchange()
			if primary, replica := w.from.positions.Get(w.slot), w.to.positions.Get(w.slot); primary != replica {
				t.Errorf("with %d effects kept, the primary is at %v and the replica at %v", kept, primary, replica)
			}
			w.mustRun("SET later v")
		}
	}
}
