package clustertest

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	accounts       = 8
	accountClients = 3
	accountKills   = 3
)

// attempts counts acknowledged operations and those of unknown outcome.
type attempts struct{ done, unknown atomic.Int64 }

// record counts an attempt, and reports whether it got a regular reply.
func (a *attempts) record(err error) bool {
	switch {
	case err == nil:
		a.done.Add(1)
	case !errors.Is(err, redis.TxFailedErr) && !notSent(err): // both guarantee that nothing was applied
		a.unknown.Add(1)
	}
	return err == nil || errors.Is(err, redis.TxFailedErr)
}

// accountsWorkload transfers amounts in transactions, so the accounts must always sum to 0. One counter in each
// transfer, and another updated with WATCH, reveal lost or duplicated transactions.
var accountsWorkload = workload{name: "accounts", start: moveAmounts}

// spreadWorkload is accountsWorkload with accounts on all nodes.
var spreadWorkload = workload{name: "spread", spread: true, start: moveAmounts}

func moveAmounts(w *workloadRun) func() {
	var keys []string
	for i := range accounts {
		keys = append(keys, w.key+strconv.Itoa(i))
	}
	transfers, counted := w.key+"transfers", w.key+"counted"
	var moved, watched attempts
	for id := range accountClients {
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			ctx := context.Background()
			_, err := cl.TxPipelined(ctx, func(tx redis.Pipeliner) error {
				tx.DecrBy(ctx, keys[rng.IntN(accounts)], 7)
				tx.Incr(ctx, transfers)
				tx.IncrBy(ctx, keys[rng.IntN(accounts)], 7)
				return nil
			})
			return moved.record(err)
		})
	}
	w.client(accountClients, func(_ *rand.Rand, cl *redis.Client) bool {
		sum, err := sumOf(cl, keys)
		if err == nil && sum != 0 {
			w.t.Errorf("%s: the accounts add up to %d", w.key, sum)
		}
		return err == nil
	})
	for id := range 2 {
		w.client(accountClients+1+id, func(_ *rand.Rand, cl *redis.Client) bool {
			ctx := context.Background()
			return watched.record(cl.Watch(ctx, func(tx *redis.Tx) error {
				n, err := tx.Get(ctx, counted).Int()
				if err != nil && !errors.Is(err, redis.Nil) {
					return redis.TxFailedErr // no write was attempted
				}
				_, err = tx.TxPipelined(ctx, func(tx redis.Pipeliner) error {
					tx.Set(ctx, counted, n+1, 0)
					return nil
				})
				return err
			}, counted))
		})
	}
	return func() {
		ctx, cl := w.freshClient()
		if sum, err := sumOf(cl, keys); sum != 0 || err != nil {
			w.t.Errorf("%s: the accounts add up to %d at the end, %v", w.key, sum, err)
		}
		for key, a := range map[string]*attempts{transfers: &moved, counted: &watched} {
			n, err := cl.Get(ctx, key).Int64()
			if done, unknown := a.done.Load(), a.unknown.Load(); err != nil || n < done || n > done+unknown {
				w.t.Errorf("%s is %d, %v, after %d transactions, and %d of unknown outcome", key, n, err, done, unknown)
			}
			w.t.Logf("%s: %d done, %d not known, and there are %d", key, a.done.Load(), a.unknown.Load(), n)
		}
	}
}

func sumOf(cl *redis.Client, keys []string) (sum int, err error) {
	ctx := context.Background()
	values, err := cl.TxPipelined(ctx, func(tx redis.Pipeliner) error {
		for _, key := range keys {
			tx.Get(ctx, key)
		}
		return nil
	})
	if err != nil && !errors.Is(err, redis.Nil) {
		return 0, err
	}
	for _, v := range values {
		n, err := v.(*redis.StringCmd).Int()
		if err != nil && !errors.Is(err, redis.Nil) {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

func (w *workloadRun) awaitTransfers(cl *redis.Client) {
	w.t.Helper()
	const more = 20
	first := int64(-1)
	Eventually(w.t, readyTimeout, "more transfers", func() bool {
		n, err := cl.Get(context.Background(), w.key+"transfers").Int64()
		if err == nil && first < 0 {
			first = n
		}
		return err == nil && n >= first+more
	})
}

// TestTransfers kills nodes during the transaction workloads, in one slot and across slots.
func TestTransfers(t *testing.T) {
	parallel(t)
	c := Start(t, faultOptions(Options{}))
	f := &faultHarness{t: t, c: c, seed: testenv.Seed(t)}
	w, oneSlot := startWorkload(f, spreadWorkload), startWorkload(f, accountsWorkload)
	defer oneSlot.finish()
	for _, other := range transactionWorkloads()[1:] {
		defer startWorkload(f, other).finish()
	}
	for i := range accountKills {
		n, other := c.Nodes[i%len(c.Nodes)], c.Nodes[(i+1)%len(c.Nodes)].Client()
		w.awaitTransfers(other)
		n.Kill()
		resume := f.throttle()
		w.awaitTransfers(other)
		oneSlot.awaitTransfers(other)
		n.Start()
		c.WaitHealthy()
		resume()
	}
	w.finish()
}
