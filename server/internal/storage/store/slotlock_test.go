package store

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/slots"
)

// TestTxnLock checks that contention runs the callback once, and that TxnUnlock reports it.
func TestTxnLock(t *testing.T) {
	ks := newKeyspace(Options{Hash: func([]byte) uint64 { return 0 }})
	defer ks.Close()
	var notified []uint16
	ks.OnContended(func(slot uint16) { notified = append(notified, slot) })
	under := func(slot uint16, fn func()) {
		ks.LockSlot(slot)
		defer ks.UnlockSlot(slot)
		fn()
	}
	if ks.AnyTxnLocked() {
		t.Error("a slot is locked at first")
	}
	for _, slot := range []uint16{7, 7, 8, 7 + Shards} {
		under(slot, func() { ks.TxnLock(slot) })
	}
	under(7, func() {
		if !ks.IsTxnLocked(7) || ks.IsTxnLocked(7+2*Shards) {
			t.Error("the wrong slots are locked")
		}
		ks.MarkContended(7)
		ks.MarkContended(7)
		ks.MarkContended(7 + 2*Shards)
	})
	if !slices.Equal(notified, []uint16{7}) {
		t.Errorf("notified of %v", notified)
	}
	of, list := slots.Set{}, []uint16(nil)
	of.Add(8)
	of.Add(9)
	ks.EachTxnLocked(&of, func(slot uint16) { list = append(list, slot) })
	if !slices.Equal(list, []uint16{8}) {
		t.Errorf("locked of 8 and 9: %v", list)
	}
	for slot, want := range map[uint16]bool{7: true, 8: false, 7 + Shards: false} {
		under(slot, func() {
			if got := ks.TxnUnlock(slot); got != want {
				t.Errorf("slot %d was contended: %v", slot, got)
			}
		})
	}
	if ks.AnyTxnLocked() {
		t.Error("a slot is locked in the end")
	}
}
