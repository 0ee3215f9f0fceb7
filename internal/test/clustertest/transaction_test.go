package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestTransactionOverNodes runs a transaction with keys of all nodes through each of them.
func TestTransactionOverNodes(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	ctx := context.Background()
	keys := []string{"a", "b", "c", "d", "e", "f"}
	for i, n := range c.Nodes {
		cl := n.Client()
		replies, err := cl.TxPipelined(ctx, func(tx redis.Pipeliner) error {
			for _, key := range keys {
				tx.Incr(ctx, key)
			}
			tx.Get(ctx, keys[0])
			return nil
		})
		if err != nil {
			t.Fatalf("node %d: %v", i, err)
		}
		for k, r := range replies[:len(keys)] {
			if got := r.(*redis.IntCmd).Val(); got != int64(i+1) {
				t.Errorf("node %d: %s is %d, want %d", i, keys[k], got, i+1)
			}
		}
		for _, other := range c.Nodes {
			for _, key := range keys {
				if got, err := other.Client().Get(ctx, key).Int(); got != i+1 || err != nil {
					t.Errorf("%s is %d, %v afterwards, want %d", key, got, err, i+1)
				}
			}
		}
	}
}

// transfersOverNodes transfers between accounts on all nodes, while other clients read the sum and touch single
// accounts.
type transfersOverNodes struct {
	t       *testing.T
	keys    []string
	done    atomic.Int64
	stopped atomic.Bool
	wg      sync.WaitGroup
}

func newTransfers(t *testing.T, n int) *transfersOverNodes {
	x := &transfersOverNodes{t: t}
	for i := range n {
		x.keys = append(x.keys, fmt.Sprintf("account-%d", i))
	}
	return x
}

// run starts clients on all nodes, which run until stop.
func (x *transfersOverNodes) run(c *Cluster, perNode int) {
	ctx, seed := context.Background(), testenv.Seed(x.t)
	for at, n := range c.Nodes {
		for i := range perNode {
			cl, rng := n.Client(), rand.New(rand.NewPCG(seed, uint64(at*perNode+i)))
			x.wg.Go(func() {
				for !x.stopped.Load() {
					from, to := x.keys[rng.IntN(len(x.keys))], x.keys[rng.IntN(len(x.keys))]
					_, err := cl.TxPipelined(ctx, func(tx redis.Pipeliner) error {
						tx.DecrBy(ctx, from, 7)
						tx.IncrBy(ctx, to, 7)
						return nil
					})
					if err != nil {
						x.t.Errorf("a transfer from %s to %s: %v", from, to, err)
						return
					}
					x.done.Add(1)
				}
			})
		}
		cl := n.Client()
		x.wg.Go(func() {
			for !x.stopped.Load() {
				if sum, err := sumOf(cl, x.keys); sum != 0 || err != nil {
					x.t.Errorf("the accounts add up to %d, %v", sum, err)
					return
				}
			}
		})
		other := n.Client()
		x.wg.Go(func() {
			for i := 0; !x.stopped.Load(); i++ {
				if err := other.IncrBy(ctx, x.keys[i%len(x.keys)], 0).Err(); err != nil {
					x.t.Errorf("INCRBY: %v", err)
					return
				}
			}
		})
	}
}

// awaitMore waits for n further transfers.
func (x *transfersOverNodes) awaitMore(n int64) {
	x.t.Helper()
	at := x.done.Load() + n
	Eventually(x.t, readyTimeout, "more transfers", func() bool { return x.done.Load() >= at || x.t.Failed() })
}

func (x *transfersOverNodes) stop() {
	x.stopped.Store(true)
	x.wg.Wait()
}

// TestTransfersOverNodes moves amounts between accounts of different nodes while a node is drained and comes back.
func TestTransfersOverNodes(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	x := newTransfers(t, 30)
	began := time.Now()
	x.run(c, 3)
	x.awaitMore(300)
	t.Logf("300 transfers in %v", time.Since(began))
	admin := c.Nodes[0].Client()
	id := c.Nodes[2].Client().Do(context.Background(), "CLUSTER", "MYID").Val().(string)
	for _, order := range []string{"DRAIN", "UNDRAIN"} {
		if err := admin.Do(context.Background(), "CLUSTER", order, id).Err(); err != nil {
			t.Fatalf("%s: %v", order, err)
		}
		c.WaitStatus(c.Nodes[0], order, func(st *Status) bool {
			for _, n := range st.Nodes {
				if n.ID == id {
					return (n.PrimarySlots == 0) == (order == "DRAIN") && st.Slots.Migrating == 0
				}
			}
			return false
		})
		x.awaitMore(100)
	}
	x.stop()
	if sum, err := sumOf(c.Nodes[0].Client(), x.keys); sum != 0 || err != nil {
		t.Errorf("the accounts add up to %d at the end, %v", sum, err)
	}
}
