package maxmemory

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// newTestManager returns the Manager of the first of two nodes. It is primary of the even slots, and replicates slot 1.
func newTestManager(tb testing.TB, limit *int64, p store.Policy) *Manager {
	tb.Helper()
	ks := store.New(store.Options{Hash: ring.HashKey{1, 2}.Func()})
	tb.Cleanup(ks.Close)
	ks.SetEviction(p, 5)
	m := ring.NewMap()
	m.Epoch = 1
	for i := range 2 {
		m.Nodes = append(m.Nodes, ring.Node{ID: ring.NodeID(fmt.Sprintf("%040x", i+1)), Weight: 1})
	}
	for slot := range m.Slots {
		m.Slots[slot].Primary = ring.Index(slot % 2)
	}
	m.Slots[1].Replicas[0], m.Slots[1].ReplicaCount = 0, 1
	return New(Options{
		Keyspace: ks, Limit: func() int64 { return *limit }, Leased: func() bool { return true }, Retry: func() {},
		Map:          func() (*ring.Map, ring.Index) { return m, 0 },
		PrimarySlots: func() func(uint16) bool { return func(slot uint16) bool { return m.Slots[slot].Primary == 0 } },
	})
}

// fill sets a key to size zero bytes.
func (mgr *Manager) fill(slot uint16, key, size int) {
	ks := mgr.opt.Keyspace
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	ks.Set(ks.Ref(slot, 0, fmt.Append(nil, key)), store.Item{}, make([]byte, size), 0, 1)
}
