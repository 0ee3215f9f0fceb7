package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

// bankAccounts is large enough that no pair of accounts triggers automatic colocation.
const bankAccounts = 100

// An account is a hash with a balance, and with counts of outgoing and incoming transfers for each method.
const (
	transferScript = `
redis.call('HINCRBY', KEYS[1], 'balance', -ARGV[2]) redis.call('HINCRBY', KEYS[1], 'out ' .. ARGV[1], 1)
local to = KEYS[2] or ARGV[3]
redis.call('HINCRBY', to, 'balance', ARGV[2]) return redis.call('HINCRBY', to, 'in ' .. ARGV[1], 1)`
	sumScript = `local sum = 0 for _, key in ipairs(KEYS) do sum = sum + (redis.call('HGET', key, 'balance') or 0) end return sum`
)

type transferMethod struct {
	name string
	do   func(ctx context.Context, cl *redis.Client, name, from, to string, amount int64) error
}

var transferMethods = []transferMethod{
	{"MULTI", func(ctx context.Context, cl *redis.Client, name, from, to string, amount int64) error {
		_, err := cl.TxPipelined(ctx, func(tx redis.Pipeliner) error {
			tx.HIncrBy(ctx, from, "balance", -amount)
			tx.HIncrBy(ctx, from, "out "+name, 1)
			tx.HIncrBy(ctx, to, "balance", amount)
			tx.HIncrBy(ctx, to, "in "+name, 1)
			return nil
		})
		return err
	}},
	{"Lua", func(ctx context.Context, cl *redis.Client, name, from, to string, amount int64) error {
		return cl.Eval(ctx, transferScript, []string{from, to}, name, amount).Err()
	}},
	{"Lua with a key that is not declared", func(ctx context.Context, cl *redis.Client, name, from, to string, amount int64) error {
		return cl.Eval(ctx, transferScript, []string{from}, name, amount, to).Err()
	}},
}

// bankWorkload transfers between random accounts, while readers sum all accounts in transactions and scripts. No
// transfer may be lost, duplicated or partially applied.
var bankWorkload = workload{name: "bank", spread: true, start: func(w *workloadRun) func() {
	ctx := context.Background()
	var keys []string
	for i := range bankAccounts {
		keys = append(keys, w.key+strconv.Itoa(i))
	}
	tried := make([]attempts, len(transferMethods))
	for id := range 2 * len(transferMethods) {
		way, a := transferMethods[id/2], &tried[id/2]
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			return a.record(way.do(ctx, cl, way.name, keys[rng.IntN(len(keys))], keys[rng.IntN(len(keys))], 1+rng.Int64N(100)))
		})
	}
	var looks atomic.Int64
	w.client(2*len(transferMethods), func(rng *rand.Rand, cl *redis.Client) bool {
		var sum int64
		var err error
		if rng.IntN(2) == 0 {
			sum, err = cl.EvalRO(ctx, sumScript, keys).Int64()
		} else {
			var sums map[string]int64
			sums, err = sumFields(cl, keys)
			sum = sums["balance"]
		}
		if err == nil {
			looks.Add(1)
		}
		if err == nil && sum != 0 {
			w.t.Errorf("%s: the accounts add up to %d", w.key, sum)
		}
		return false // pause, because this client locks all the slots
	})
	return func() {
		_, cl := w.freshClient()
		sums, err := sumFields(cl, keys)
		if sums["balance"] != 0 || err != nil {
			w.t.Errorf("%s: the accounts add up to %d at the end, %v", w.key, sums["balance"], err)
		}
		var counts []string
		for i, way := range transferMethods {
			out, in, done, unknown := sums["out "+way.name], sums["in "+way.name], tried[i].done.Load(), tried[i].unknown.Load()
			if out != in || out < done || out > done+unknown || done == 0 {
				w.t.Errorf("%s by %s: %d paid and %d got, after %d transfers, and %d of unknown outcome", w.key, way.name, out, in, done, unknown)
			}
			counts = append(counts, fmt.Sprintf("%d by %s (%d not known)", done, way.name, unknown))
		}
		w.t.Logf("%s: %s; added up %d times", w.key, strings.Join(counts, ", "), looks.Load())
	}
}}

// sumFields sums each field over the given hashes, in one transaction.
func sumFields(cl *redis.Client, keys []string) (map[string]int64, error) {
	ctx := context.Background()
	replies, err := cl.TxPipelined(ctx, func(tx redis.Pipeliner) error {
		for _, key := range keys {
			tx.HGetAll(ctx, key)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	sums := map[string]int64{}
	for _, r := range replies {
		for field, value := range r.(*redis.MapStringStringCmd).Val() {
			n, err := strconv.ParseInt(value, 10, 64)
			if err != nil {
				return nil, err
			}
			sums[field] += n
		}
	}
	return sums, nil
}
