package persistence

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A node is ready once it has a lease, so its shutdown can overtake the map that turns the journal on.
func TestStopDuringAdmissionLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		self := ring.Node{ID: ring.NodeID(strings.Repeat("a", 40)), Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Incarnation: 1}
		cluster, err := ring.NewMap().Apply(ring.AddNode{Node: self})
		if err != nil {
			t.Fatal(err)
		}
		disk := faultfs.New(1)
		m, err := Open(Options{FS: disk.Mount(), Self: self.ID, Incarnation: 1, NodeTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		ctx, closeNode := context.WithCancel(t.Context())
		keyspace := store.New(store.Options{Hash: xxhash.Sum64})
		m.Attach(Host{
			Replicator: replicator.New(replicator.Options{Journal: m.Journal()}), Keyspace: keyspace,
			Config: func() Config { return Config{On: true} }, Kick: func() {}, Context: ctx, Go: running.Go,
		})
		disk.SetSyncTime(time.Second)
		running.Go(func() {
			for range 2 { // a later map must not admit it either
				if m.Admit(cluster) {
					t.Error("the node may serve without a journal")
				}
			}
		})
		synctest.Wait()
		if state := m.Journal().State(); state != journal.Starting {
			t.Errorf("the journal's state is %v", state)
		}
		closeNode()
		running.Wait()
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
}
