package store

import (
	"fmt"
	"testing"
	"time"
)

// busySlots is a keyspace in which some slots are always locked by transactions.
type busySlots struct{ *Keyspace }

func newBusySlots(t *testing.T, slots ...uint16) busySlots {
	t.Helper()
	var ks *Keyspace
	ks = newKeyspace(Options{Hash: hash, Sink: dropGuardFunc(func(slot uint16) bool { return !ks.CleanupBlocked(slot) })})
	t.Cleanup(ks.Close)
	for _, slot := range slots {
		ks.TxnLock(slot)
	}
	return busySlots{ks}
}

// fill gives a slot n keys that expire at a time, or never if that is 0.
func (b busySlots) fill(slot uint16, n int, at int64) {
	for i := range n {
		b.Set(b.Ref(slot, 0, fmt.Appendf(nil, "%d.%d", at, i)), Item{}, nil, at, now)
	}
}

// cleanUp runs the cleanup that happens between two transactions. A zero budget runs one step.
func (b busySlots) cleanUp(slot uint16, at int64, budget time.Duration) {
	if b.BeginCleanup(slot) {
		b.EndCleanup(slot, b.ExpireIn(slot, at, budget))
	}
}

// TestLargeSlotsExpireBetweenTransactions checks that a long pass finishes although other slots keep interrupting it.
func TestLargeSlotsExpireBetweenTransactions(t *testing.T) {
	const alive, expired, turns = 2000, 200, 1000
	for _, busy := range [][]uint16{{7}, {7, 9}, {9}} {
		b := newBusySlots(t, busy...)
		for _, slot := range []uint16{7, 9} {
			b.fill(slot, alive, 0)
			b.fill(slot, expired, now+1)
		}
		for range turns {
			b.ExpireSlice(now+2, 0, nil)
			for _, slot := range busy {
				b.cleanUp(slot, now+2, 0)
			}
		}
		if left := b.Keys() - 2*alive; left != 0 {
			t.Errorf("with the busy slots %v, %d of %d expired keys are left", busy, left, 2*expired)
		}
		if _, more := b.ExpireSlice(now+2, time.Minute, nil); more {
			t.Errorf("with the busy slots %v, expiry never finishes", busy)
		}
	}
}

// TestBusySlotDoesNotStarveOthers checks that cleaning up a busy slot does not reset background expiry's position.
func TestBusySlotDoesNotStarveOthers(t *testing.T) {
	const busy, next, far = 7, 8, 9000
	b := newBusySlots(t, busy)
	b.fill(far, 1, now+1)
	for at := int64(now + 1); at < now+100; at++ {
		b.fill(busy, 1, at)
		b.fill(next, 1, at)
		b.ExpireSlice(at+1, 0, nil)
		b.cleanUp(busy, at+1, time.Minute)
	}
	if b.SlotKeys(far) != 0 {
		t.Error("expiry has never come to the last slot")
	}
}

// TestFieldsExpireBetweenTransactions checks that fields in busy slots expire, even if two slots of one shard are
// always cleaned up in the same order.
func TestFieldsExpireBetweenTransactions(t *testing.T) {
	for _, busy := range [][]uint16{{7}, {7, 7 + Shards}} {
		b := newBusySlots(t, busy...)
		for _, slot := range busy {
			for i := range 3 * fieldExpireHashes {
				h := b.Hash(b.Ref(slot, 0, fmt.Append(nil, i)), Item{}, now, false)
				h.Set([]byte("field"), nil, now+1)
			}
		}
		for at := int64(now + 2); at < now+3*fieldExpireRetry; at += 100 {
			for _, slot := range busy {
				b.cleanUp(slot, at, time.Minute)
			}
			b.ExpireSlice(at, time.Minute, nil)
		}
		if left := b.Keys(); left != 0 {
			t.Errorf("with the busy slots %v, %d hashes are left whose fields have expired", busy, left)
		}
	}
}
