package clustertest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
)

// Commands on the whole keyspace, both reads and writes, see every key exactly once during a rebalance or failover.
func TestKeyspaceCommandsWhileSlotsMove(t *testing.T) {
	parallel(t)
	const keys = 3000
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	ctx := context.Background()
	names := make([]string, keys)
	pipe := c.Nodes[0].Client().Pipeline()
	for i := range names {
		names[i] = fmt.Sprintf("whole:%05d", i)
		pipe.Set(ctx, names[i], i, 0)
	}
	if _, err := pipe.Exec(ctx); err != nil {
		t.Fatal(err)
	}

	// Repeat each check while slots move to a fourth node and back, and that node dies.
	dead := make(chan struct{})
	var looking sync.WaitGroup
	looked := make([]int, 4)
	for i, look := range []func(*redis.Client) error{
		func(cl *redis.Client) error {
			n, err := cl.DBSize(ctx).Result()
			if err == nil && n != keys {
				err = fmt.Errorf("DBSIZE: %d, want %d", n, keys)
			}
			return err
		},
		func(cl *redis.Client) error {
			got, err := cl.Keys(ctx, "whole:*").Result()
			return sameKeys("KEYS", got, names, err)
		},
		func(cl *redis.Client) error {
			var got []string
			for cursor := uint64(0); ; {
				page, next, err := cl.Scan(ctx, cursor, "", 500).Result()
				if err != nil {
					return err
				}
				if got = append(got, page...); next == 0 {
					break
				}
				cursor = next
			}
			return sameKeys("SCAN", got, names, nil)
		},
		func(cl *redis.Client) error { return wipe(ctx, cl) },
	} {
		cl := c.Nodes[i%len(c.Nodes)].Client(func(o *redis.Options) {
			o.PoolSize = 1
			o.DB = i / 3 // wipe uses its own database
		})
		looking.Go(func() {
			for ; t.Context().Err() == nil; looked[i]++ {
				select {
				case <-dead:
					return
				default:
				}
				if err := look(cl); err != nil {
					t.Errorf("check %d: %v", looked[i], err)
					return
				}
			}
		})
	}
	c.Add()
	c.WaitHealthy()
	for _, args := range [][]string{{"rebalance", "--wait"}, {"drain", c.Nodes[3].Addr()}, {"drain", "--undo", c.Nodes[3].Addr()}, {"rebalance", "--wait"}} {
		// The first attempt may time out on a busy machine.
		Eventually(t, readyTimeout, fmt.Sprintf("%v to be done", args), func() bool {
			out, err := cachectl(t, c.Nodes[0], args...)
			if err != nil {
				t.Logf("%v: %v: %s", args, err, out)
			}
			return err == nil
		})
	}
	c.Nodes[3].Kill()
	c.WaitStatus(c.Nodes[0], "the slots to be served again", func(st *Status) bool {
		return st.Slots.Unserved == 0 && slices.ContainsFunc(st.Nodes, func(n NodeStatus) bool { return n.State == "down" && n.PrimarySlots == 0 })
	})
	close(dead)
	looking.Wait()
	t.Logf("%v checks of each kind", looked)
}

// sameKeys compares got, in any order, with the sorted list want.
func sameKeys(what string, got, want []string, err error) error {
	if err != nil {
		return err
	}
	slices.Sort(got)
	if slices.Equal(got, want) {
		return nil
	}
	var missing []string
	for _, key := range want {
		if _, found := slices.BinarySearch(got, key); !found {
			missing = append(missing, key)
		}
	}
	return fmt.Errorf("%s: %d keys, %d of them different, want %d; missing: %v", what, len(got), len(slices.Compact(got)), len(want), missing)
}

// wipe fills the client's database, swaps it out and back, and flushes it, checking DBSIZE after each step.
func wipe(ctx context.Context, cl *redis.Client) error {
	const keys = 500
	pipe := cl.Pipeline()
	for i := range keys {
		pipe.Set(ctx, "wiped:"+strconv.Itoa(i), i, 0)
	}
	pipe.Do(ctx, "SWAPDB", 1, 2)
	empty := pipe.DBSize(ctx)
	pipe.Do(ctx, "SWAPDB", 1, 2)
	full := pipe.DBSize(ctx)
	pipe.FlushDB(ctx)
	after := pipe.DBSize(ctx)
	if _, err := pipe.Exec(ctx); err != nil {
		return err
	}
	if empty.Val() != 0 || full.Val() != keys || after.Val() != 0 {
		return fmt.Errorf("%d keys once swapped, want 0; %d swapped again, want %d; %d after FLUSHDB", empty.Val(), full.Val(), keys, after.Val())
	}
	return nil
}
