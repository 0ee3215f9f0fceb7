package maxmemory

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// lockAwareSink allows expiry and eviction, except in slots that transactions have locked.
type lockAwareSink struct{ ks *store.Keyspace }

func (*lockAwareSink) Effect(uint16, int, [][]byte) {}
func (s *lockAwareSink) MayDrop(slot uint16) bool   { return !s.ks.CleanupBlocked(slot) }

// TestRemoteEvictionBetweenTransactions checks that a request for an always-locked slot is deferred to its cleanup.
func TestRemoteEvictionBetweenTransactions(t *testing.T) {
	const slot, keys = 0, 100
	limit, sink := int64(0), &lockAwareSink{}
	mgr := newTestManager(t, &limit, store.AllKeysLRU)
	ks := store.New(store.Options{Hash: ring.HashKey{1, 2}.Func(), Sink: sink})
	t.Cleanup(ks.Close)
	ks.SetEviction(store.AllKeysLRU, 5)
	sink.ks, mgr.opt.Keyspace = ks, ks
	m, _ := mgr.opt.Map()
	m.Slots[slot].Replicas[0], m.Slots[slot].ReplicaCount = 1, 1
	for i := range keys {
		mgr.fill(slot, i, 1000)
	}
	ks.TxnLock(slot)
	for range 100 { // on a busy machine, the request may time out before the cleanup
		reply, err := mgr.HandleRemoteEviction(m.Nodes[1].ID, &RemoteEvictionRequest{Even: 10_000, Now: time.Now().UnixMilli(), Policy: "allkeys-random"})
		if err != nil || reply.Freed != 0 || !reply.More || ks.Keys() != keys {
			t.Fatalf("while the slot is locked: %+v, %v, and %d keys are left", reply, err, ks.Keys())
		}
		if !ks.BeginCleanup(slot) {
			t.Fatal("no cleanup is pending")
		}
		ks.EndCleanup(slot, mgr.CleanUpSlot(slot))
		if ks.Keys() < keys {
			break
		}
	}
	if gone := keys - ks.Keys(); gone < 1 || gone > 10 {
		t.Errorf("%d keys of 1000 bytes have gone for 10,000 bytes", gone)
	}
}
