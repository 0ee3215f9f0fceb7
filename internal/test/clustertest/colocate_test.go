package clustertest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Keys that transactions use together move to one primary within seconds.
func TestAutoColocate(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	ctx, cl := context.Background(), c.Nodes[0].Client()
	keys := []string{keyOnPrimary(t, c, c.Nodes[0]), keyOnPrimary(t, c, c.Nodes[1]), "queue:id", "queue:events", "queue:meta"}
	primaries := func() int {
		shards, err := cl.ClusterShards(ctx).Result()
		if err != nil {
			t.Fatal(err)
		}
		found := map[string]bool{}
		for _, key := range keys {
			slot := cl.ClusterKeySlot(ctx, key).Val()
			for _, s := range shards {
				if slices.ContainsFunc(s.Slots, func(r redis.SlotRange) bool { return r.Start <= slot && slot <= r.End }) {
					found[s.Nodes[0].ID] = true
				}
			}
		}
		return len(found)
	}
	var sent atomic.Int64
	var clients sync.WaitGroup
	stopped := make(chan struct{})
	use := func() {
		for {
			select {
			case <-stopped:
				return
			default:
			}
			if _, err := cl.TxPipelined(ctx, func(tx redis.Pipeliner) error {
				for _, key := range keys {
					tx.Incr(ctx, key)
				}
				return nil
			}); err != nil {
				t.Error(err)
				return
			}
			sent.Add(1)
		}
	}
	if primaries() < 2 {
		t.Fatal("one node is primary of all keys from the start, so the test shows nothing")
	}
	for range 10 { // on a busy machine, one client may be too slow to trigger colocation
		clients.Go(use)
	}
	for deadline := time.Now().Add(readyTimeout); primaries() > 1 && !t.Failed(); <-time.After(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Errorf("%d transactions later, the keys have %d primaries", sent.Load(), primaries())
			break
		}
	}
	close(stopped)
	clients.Wait()
	for _, key := range keys {
		if got, err := cl.Get(ctx, key).Result(); got != fmt.Sprint(sent.Load()) || err != nil {
			t.Errorf("%s is %q, %v after %d transactions", key, got, err, sent.Load())
		}
	}
}
