package store

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
)

// TestTxnLockedSlotIsNotEmpty checks that a locked slot never counts as empty, as its transaction may roll back.
func TestTxnLockedSlotIsNotEmpty(t *testing.T) {
	ks := newKeyspace(Options{Hash: goodHash})
	ks.Set(ks.Ref(9, 0, []byte("k")), Item{}, []byte("v"), 0, 0)
	ks.TxnLock(5)
	for _, c := range []struct {
		from, db int
		orLocked bool
		want     int
	}{{0, 0, false, 9}, {0, 0, true, 5}, {0, AnyDB, true, 5}, {6, AnyDB, true, 9}, {6, 1, true, Slots}, {0, 1, false, Slots}, {Slots, 0, true, Slots}} {
		if got := ks.NextUsed(c.from, c.db, c.orLocked); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
	var set slots.Set
	set.Add(5)
	set.Add(9)
	var left []uint16
	if n := ks.CountUnlocked(0, &set, func(slot uint16) { left = append(left, slot) }); n != 1 || !slices.Equal(left, []uint16{5}) {
		t.Errorf("%d keys, and %v are left out", n, left)
	}
}

// TestConcurrentReadOnUnlock checks that a read runs between back-to-back transactions, but never after its timeout.
func TestConcurrentReadOnUnlock(t *testing.T) {
	ks, reads := newKeyspace(Options{Hash: goodHash}), 0
	next := func() {
		ks.LockSlot(5)
		defer ks.UnlockSlot(5)
		ks.TxnUnlock(5)
		ks.TxnLock(5)
	}
	visit := func(within time.Duration) bool {
		ks.LockSlot(5)
		defer ks.UnlockSlot(5)
		return ks.ReadOnUnlock(5, within, func() { reads++ })
	}
	next()
	if visit(time.Millisecond) {
		t.Error("the read ran while the slot was locked")
	}
	next()
	ks.OnContended(func(uint16) { go next() })
	if !visit(time.Minute) || reads != 1 {
		t.Errorf("%d reads", reads)
	}
}

// TestConcurrentLatchedSlotIsNotEmpty covers a script on an event loop, which holds only the latch while its key is
// gone.
func TestConcurrentLatchedSlotIsNotEmpty(t *testing.T) {
	const slot = 200
	var set slots.Set
	set.Add(slot)
	for name, finds := range map[string]func(ks *Keyspace) bool{
		"KEYS":     func(ks *Keyspace) bool { return ks.NextUsed(0, 0, true) == slot },
		"FLUSHALL": func(ks *Keyspace) bool { return ks.NextUsed(slot, AnyDB, true) == slot },
		"DBSIZE":   func(ks *Keyspace) bool { return ks.CountUnlocked(0, &set, nil) == 1 },
	} {
		ks, found := newKeyspace(Options{Hash: goodHash}), make(chan bool, 1)
		ks.LockSlot(slot)
		go func() { found <- finds(ks) }()
		select {
		case early := <-found:
			found <- early
		case <-time.After(20 * time.Millisecond): // only a wrong answer can come sooner
		}
		ks.Set(ks.Ref(slot, 0, []byte("k")), Item{}, []byte("v"), 0, 0)
		ks.UnlockSlot(slot)
		if !<-found {
			t.Errorf("%s skips the slot", name)
		}
	}
}

// A count is read without the latch only if nothing has changed it, even if the changes cancel out.
func TestConcurrentCountIgnoresUncommittedChange(t *testing.T) {
	const slot = 200
	ks, counted := newKeyspace(Options{Hash: goodHash}), make(chan int64, 1)
	r := ks.Ref(slot, 0, []byte("k"))
	if n := ks.CountUnlocked(0, &allSlots, nil); n != 0 {
		t.Fatalf("%d keys in an empty keyspace", n)
	}
	it := ks.Set(r, Item{}, []byte("v"), 0, 0)

	ks.LockSlot(slot)
	ks.Delete(r, it)
	go func() { counted <- ks.CountUnlocked(0, &allSlots, nil) }()
	select {
	case early := <-counted:
		counted <- early
	case <-time.After(20 * time.Millisecond): // only a wrong answer can come sooner
	}
	ks.Set(r, Item{}, []byte("v"), 0, 0) // the rollback
	ks.UnlockSlot(slot)
	if n, again := <-counted, ks.CountUnlocked(0, &allSlots, nil); n != 1 || again != 1 {
		t.Errorf("counted %d keys, and then %d, want 1", n, again)
	}
}
