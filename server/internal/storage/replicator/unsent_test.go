package replicator

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/ring"
)

func TestEffectIfUnsent(t *testing.T) {
	rep := newReplicatedKeyspace(t, 1<<20).repl
	args := [][]byte{[]byte("RESTORE"), []byte("k"), []byte("0"), nil}
	slot := ring.SlotOf(args[1])
	expect := func(when string, want bool) {
		t.Helper()
		before := rep.StampOf(slot)
		got := rep.EffectIfUnsent(slot, 0, args)
		if counted := rep.StampOf(slot) != before; got != want || counted != want {
			t.Errorf("%s: accepted %v, counted %v", when, got, counted)
		}
	}
	expect("with a replica", false)
	rep.out.Load().distinct[1].streams = nil
	expect("alone", true)
	recorder := record(t, "backup", rep).recorder
	expect("with a journal or a backup", false)
	recorder.Stop()
	expect("after the backup", true)
	rep.positions.Withhold(slot)
	expect("in a transaction", false)
}

// A value that was sent nowhere triggers WATCH, and reaches a later replica and a later snapshot.
func TestUnsentValue(t *testing.T) {
	w := newSyncPair(t)
	ks, route := w.from.host.Keyspace, &w.from.out.Load().distinct[1]
	streams := route.streams
	route.streams = nil
	w.mustRun("SADD source a b")
	source, stored := ks.Ref(w.slot, 0, []byte("source")), ks.Ref(w.slot, 0, []byte("stored"))
	sourceMark, storedMark := w.from.Mark(source), w.from.Mark(stored)
	w.mustRun("SUNIONSTORE stored source")
	if !w.from.Unchanged(source, sourceMark) || w.from.Unchanged(stored, storedMark) {
		t.Error("WATCH must see a change of the destination only")
	}
	side, loaded := record(t, "primary", w.from), emptyLike(w.from)
	defer loaded.host.Keyspace.Close()
	for !side.step(w.slot) {
	}
	w.mustRun("COPY stored recorded")
	route.streams = streams
	w.finish()
	if loadErr, slotErr := w.load(loaded, side.records); loadErr != nil || slotErr != nil {
		t.Fatal(loadErr, slotErr)
	}
	if want := w.contents(w.from); !cmp.Equal(want, w.contents(w.to)) || !cmp.Equal(want, w.contents(loaded)) {
		t.Error("the replica or the journal differs")
	}
}
