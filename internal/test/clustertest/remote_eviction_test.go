//go:build linux

package clustertest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// Two nodes that replicate each other evict the oldest keys of both, although all cold keys start on one primary. No
// write may fail, even when maxmemory is lowered on one node at a time.
func TestRemoteEviction(t *testing.T) {
	parallel(t)
	cluster := Start(t, Options{Nodes: 2, Args: []string{"--replicas", "1", "--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru"}})
	cluster.WaitHealthy()
	ctx := context.Background()
	a, b := cluster.Nodes[0].Client(), cluster.Nodes[1].Client()
	value := strings.Repeat("x", 200)
	batch := func(do func(pipe redis.Pipeliner, i int), from, n int) []redis.Cmder {
		t.Helper()
		pipe := a.Pipeline()
		for i := from; i < from+n; i++ {
			do(pipe, i)
		}
		cmds, err := pipe.Exec(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return cmds
	}
	fill := func() {
		t.Helper()
		for i := 0; i < 40_000; i += 1000 {
			batch(func(pipe redis.Pipeliner, i int) { pipe.Set(ctx, fmt.Sprint("{tag}", i), value, 0) }, i, 1000)
		}
	}
	fill()
	next := 0
	goOnUntil := func(what string, newest, percent int) {
		t.Helper()
		Eventually(t, readyTimeout, what, func() bool {
			for range newest / 500 {
				batch(func(pipe redis.Pipeliner, i int) { pipe.Set(ctx, fmt.Sprint("k", i), value, 0) }, next, 500)
				next += 500
			}
			there := int64(0)
			for _, c := range batch(func(pipe redis.Pipeliner, i int) { pipe.Exists(ctx, fmt.Sprint("k", i)) }, next-newest, newest) {
				there += c.(*redis.IntCmd).Val() //nolint:forcetypeassert // of EXISTS
			}
			return there >= int64(newest*percent/100)
		})
	}
	goOnUntil("the newest keys to be there", 8000, 98)
	for _, c := range []*redis.Client{a, b} {
		if err := c.ConfigSet(ctx, "maxmemory", "4mb").Err(); err != nil {
			t.Fatal(err)
		}
		goOnUntil("the newest keys to be there with less memory", 4000, 98)
	}
	if n := a.DBSize(ctx).Val(); n > 20_000 {
		t.Errorf("%d keys are there", n)
	}

	// With a random policy, the nodes share the evictions.
	for _, c := range []*redis.Client{a, b} {
		if err := c.ConfigSet(ctx, "maxmemory-policy", "allkeys-random").Err(); err != nil {
			t.Fatal(err)
		}
	}
	fill()
	goOnUntil("most of the newest keys to be there", 2000, 60)
}
