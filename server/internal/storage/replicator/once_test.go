package replicator

import "testing"

// TestEffectsTakenBackDoNotCount: a script is undone on its loop if it takes long, or needs a key of another node. Its replica then has everything, and must be at the same
// position as its primary. Else their next comparison would cost the slot its copy.
func TestEffectsTakenBackDoNotCount(t *testing.T) {
	for _, kept := range []int{0, 1} { // with none, the effects that are taken back are the first of their term
		w := newWalked(t)
		w.finish()
		once := w.from.Once(nil)
		once.HoldBack(w.from.node.Keyspace.SetOf(w.slot))
		for range kept {
			w.say("SET kept v")
		}
		before := w.from.StampOf(w.slot)
		w.say("SET undone v")
		w.say("DEL undone") // it stands for the notes, which undo without effects
		once.TakeBack(kept)
		once.Send()
		if w.from.StampOf(w.slot) == before {
			t.Error("who reads the slot in steps would not notice that its keys have been rewritten")
		}
		for range 2 {
			w.exchange()
			if primary, replica := w.from.positions.Get(w.slot), w.to.positions.Get(w.slot); primary != replica {
				t.Errorf("with %d effects kept, the primary is at %v and the replica at %v", kept, primary, replica)
			}
			w.say("SET later v")
		}
	}
}
