package clustertest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// A transaction over thousands of slots is atomic for concurrent readers.
func TestTransactionOverManySlots(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	ctx := context.Background()
	var wg sync.WaitGroup
	var over atomic.Bool
	defer wg.Wait()
	defer over.Store(true)
	const most = 10_000
	for i, n := range c.Nodes {
		cl := n.Client()
		wg.Go(func() {
			for k := i; !over.Load(); k += 3 {
				var a, b *redis.StringCmd
				_, err := cl.TxPipelined(ctx, func(tx redis.Pipeliner) error {
					a, b = tx.Get(ctx, fmt.Sprint("key-", k%most)), tx.Get(ctx, fmt.Sprint("key-", (k+most/2)%most))
					return nil
				})
				if err != nil && !errors.Is(err, redis.Nil) || a.Val() != b.Val() {
					t.Errorf("a reader sees %q and %q: %v", a.Val(), b.Val(), err)
					return
				}
			}
		})
	}
	for round, n := range c.Nodes {
		began := time.Now()
		replies, err := n.Client().TxPipelined(ctx, func(tx redis.Pipeliner) error {
			for i := range most {
				tx.Incr(ctx, fmt.Sprint("key-", i))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%d keys have taken %v", most, time.Since(began))
		for i, reply := range replies {
			if got := reply.(*redis.IntCmd).Val(); got != int64(round+1) {
				t.Fatalf("key %d is %d in round %d", i, got, round+1)
			}
		}
	}
}
