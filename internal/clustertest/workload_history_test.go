package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/clustertest/history"
)

const (
	historyClients = 5
	historyLength  = 3000 // transactions per set of keys; the check needs quadratic memory
	historyBudget  = time.Minute
)

// historyScript reads the first ARGV[1] keys, and writes the others.
const historyScript = `
local got, reads = {}, tonumber(ARGV[1])
for i = 1, reads do got[i] = redis.call('GET', KEYS[i]) or '0' end
for i = reads + 1, #KEYS do redis.call('SET', KEYS[i], ARGV[i - reads + 1]) end
return got`

// historyWorkload checks random transactions, scripts and single commands for strict serializability.
var historyWorkload = workload{name: "history", spread: true, start: func(w *workloadRun) func() {
	began := time.Now()
	var mu sync.Mutex
	histories := map[int64][]history.Txn{}
	var count, values atomic.Int64
	run := func(cl *redis.Client, of int64, x history.Txn, byScript bool) error {
		x.Call = time.Since(began)
		err := doTxn(cl, fmt.Sprintf("%s%d-", w.key, of), &x, byScript)
		if x.Return = time.Since(began); err != nil {
			x.Outcome = history.Unknown
		}
		mu.Lock()
		defer mu.Unlock()
		histories[of] = append(histories[of], x)
		return err
	}
	for id := range historyClients {
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			x := history.Txn{Client: id}
			for _, key := range rng.Perm(history.TxnKeys)[:1+rng.IntN(3)] {
				how := rng.IntN(3)
				if how != 0 {
					x.Reads = append(x.Reads, history.Access{Key: key})
				}
				if how != 1 {
					x.Writes = append(x.Writes, history.Access{Key: key, Value: values.Add(1)})
				}
			}
			return run(cl, count.Add(1)/historyLength, x, rng.IntN(2) == 0) == nil
		})
	}
	return func() {
		_, cl := w.freshClient()
		for of := range count.Load()/historyLength + 1 {
			all := history.Txn{Client: historyClients}
			for key := range history.TxnKeys {
				all.Reads = append(all.Reads, history.Access{Key: key})
			}
			if err := run(cl, of, all, false); err != nil {
				w.t.Errorf("%s%d cannot be read at the end: %v", w.key, of, err)
			}
			if v := history.CheckTxns(histories[of], historyBudget); v != nil {
				w.t.Errorf("%s%d%v", w.key, of, v)
			}
		}
		w.t.Logf("%s: %d transactions", w.key, count.Load())
	}
}}

// doTxn runs x and stores the values read in it.
func doTxn(cl *redis.Client, prefix string, x *history.Txn, byScript bool) (err error) {
	ctx := context.Background()
	var keys, got []string
	args := []any{len(x.Reads)}
	for _, r := range x.Reads {
		keys = append(keys, prefix+strconv.Itoa(r.Key))
	}
	for _, w := range x.Writes {
		keys, args = append(keys, prefix+strconv.Itoa(w.Key)), append(args, w.Value)
	}
	if byScript {
		got, err = cl.Eval(ctx, historyScript, keys, args...).StringSlice()
	} else {
		got, err = getAndSet(cl, keys[:len(x.Reads)], keys[len(x.Reads):], args[1:])
	}
	for i := 0; err == nil && i < len(x.Reads); i++ {
		x.Reads[i].Value, err = strconv.ParseInt(got[i], 10, 64)
	}
	return err
}

// getAndSet is the MULTI equivalent of historyScript. It omits MULTI for a single command.
func getAndSet(cl *redis.Client, reads, writes []string, values []any) (got []string, err error) {
	ctx, pipe := context.Background(), cl.TxPipeline()
	if len(reads)+len(writes) == 1 {
		pipe = cl.Pipeline()
	}
	for _, key := range reads {
		pipe.Get(ctx, key)
	}
	for i, key := range writes {
		pipe.Set(ctx, key, values[i], 0)
	}
	replies, err := pipe.Exec(ctx)
	if err != nil && !errors.Is(err, redis.Nil) {
		return nil, err
	}
	for _, r := range replies {
		switch get, ok := r.(*redis.StringCmd); {
		case errors.Is(r.Err(), redis.Nil):
			got = append(got, "0")
		case r.Err() != nil:
			return nil, r.Err()
		case ok:
			got = append(got, get.Val())
		}
	}
	return got, nil
}
