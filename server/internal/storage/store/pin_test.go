package store

import (
	"bytes"
	"testing"
)

// TestPins checks that a pinned string survives any change to its key, and then no longer counts as key memory.
func TestPins(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash, Poison: true})
	defer ks.Close()
	r := ks.Ref(7, 0, []byte("key"))
	old := bytes.Repeat([]byte("o"), 4*MinPinLen)
	for name, change := range map[string]func(it Item){
		"overwritten": func(it Item) { ks.Set(r, it, bytes.Repeat([]byte("n"), len(old)), 0, now) },
		"changed": func(it Item) {
			_, val := ks.Resize(r, it, len(old), now)
			val[0] = 'n'
		},
		"shortened": func(it Item) { ks.Resize(r, it, len(old)-MinPinLen, now) },
		"deleted":   func(it Item) { ks.Delete(r, it) },
		"flushed":   func(Item) { ks.FlushSlot(7) },
	} {
		ks.LockSlot(7)
		it := ks.Set(r, ks.Lookup(r, now, 0), old, 0, now)
		val, first := ks.Pin(it)
		_, second := ks.Pin(it)
		change(it)
		ks.FlushSlot(7)
		ks.UnlockSlot(7)
		first()
		for ks.MaintainSlice(1 << 40) {
		}
		if !bytes.Equal(val, old) {
			t.Errorf("a pinned string changed after it was %s", name)
		}
		if n := ks.Footprint(); n >= MinPinLen {
			t.Errorf("%d bytes count as memory after it was %s", n, name)
		}
		second()
	}
	for ks.MaintainSlice(1 << 40) {
	}
	checkAllGone(t, ks)
	if n := residentOf(t, ks); n != 0 || ks.Pinned() != 0 {
		t.Errorf("%d bytes are still resident, and %d strings pinned", n, ks.Pinned())
	}
}
