package store

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/internal/slots"
)

// TestCountIn counts the keys of some slots, and finds the slot of each.
func TestCountIn(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	in := new(slots.Set)
	var each []int // the slot of each key in the set, in order
	for slot := 0; slot < Slots; slot += 977 {
		keys := slot / 977 % 4
		for i := range keys {
			ks.Set(ks.Ref(uint16(slot), 2, fmt.Append(nil, i)), Item{}, []byte("v"), 0, now)
			ks.Set(ks.Ref(uint16(slot), 5, fmt.Append(nil, i)), Item{}, []byte("v"), 0, now)
		}
		if slot%2 == 0 {
			in.Add(uint16(slot))
			for range keys {
				each = append(each, slot)
			}
		}
	}
	in[3] |= 1 // add an empty slot
	if n := ks.CountIn(2, in); n != int64(len(each)) {
		t.Errorf("%d keys, want %d", n, len(each))
	}
	for n, want := range append(each, Slots) {
		if got := ks.NthIn(2, in, int64(n)); got != want {
			t.Errorf("key %d is in slot %d, want %d", n, got, want)
		}
	}
	if n := ks.CountIn(2, new(slots.Set)) + ks.CountIn(3, nil); n != 0 {
		t.Errorf("%d keys in no slots, and in an empty database", n)
	}
	if all := ks.CountIn(5, nil); all <= int64(len(each)) || all != ks.DBLen(5) {
		t.Errorf("%d keys in all slots, of them %d in some", all, len(each))
	}
}

// TestCountAllSlots checks the shortcuts for a node that serves every slot.
func TestCountAllSlots(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	const keys = 300
	for i := range keys {
		ks.Set(ks.Ref(uint16(i%120*130), 2, fmt.Append(nil, i)), Item{}, []byte("v"), 0, now)
	}
	picks := map[int]int{}
	for n := range ks.CountIn(2, &allSlots) {
		picks[ks.NthIn(2, &allSlots, n)]++
	}
	for slot := range Slots {
		if want := ks.SlotLen(uint16(slot), 2); picks[slot] != want {
			t.Errorf("slot %d was picked %d times, want %d", slot, picks[slot], want)
		}
	}
	if ks.NthIn(2, nil, keys) != Slots || ks.NthIn(3, nil, 0) != Slots {
		t.Error("found a key beyond the last")
	}
	if n := ks.CountUnlocked(2, &allSlots, nil); n != keys {
		t.Errorf("%d keys, want %d", n, keys)
	}
	ks.TxnLock(130)
	var skipped uint16
	if n := ks.CountUnlocked(2, &allSlots, func(slot uint16) { skipped = slot }); n != keys-3 || skipped != 130 {
		t.Errorf("%d keys without slot %d", n, skipped)
	}
}

// A request for statistics may outlive the keyspace.
func TestClosedKeyspaceHasNoKeys(t *testing.T) {
	ks := New(Options{Hash: hash})
	ks.Set(ks.Ref(7, 2, []byte("k")), Item{}, []byte("v"), 0, now)
	ks.Close()
	if n, unlocked := ks.DBLen(2), ks.CountUnlocked(2, &allSlots, nil); n != 0 || unlocked != 0 {
		t.Errorf("%d keys, and %d in unlocked slots", n, unlocked)
	}
	if slot := ks.NthIn(2, nil, 0); slot != Slots {
		t.Errorf("found a key in slot %d", slot)
	}
}
