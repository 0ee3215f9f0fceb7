package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/clustertest/history"
)

const (
	historyLength = 3000 // transactions per set of keys; the check needs quadratic memory
	historyBudget = time.Minute
)

// historyScript has the arguments n, the n keys to read, and pairs of key and value to write.
const historyScript = `
local got, reads = {}, tonumber(ARGV[1])
for i = 1, reads do got[i] = redis.call('GET', ARGV[i + 1]) end
for i = reads + 2, #ARGV, 2 do redis.call('SET', ARGV[i], ARGV[i + 1]) end
return got`

// txnMethod is a way to send a transaction.
type txnMethod int

const (
	byMulti      txnMethod = iota // omits MULTI for a single command
	byScript                      // declares all keys
	byUndeclared                  // a script that declares only its first key
	byMultiKey                    // MGET or MSET; the transaction only reads or only writes
)

// historyShape describes random transactions that are checked for strict serializability.
type historyShape struct {
	clients, depth, keys int
	methods              []txnMethod
}

var (
	historyWorkload = workload{name: "history", spread: true, start: historyShape{5, 1, history.TxnKeys, []txnMethod{byMulti, byScript, byUndeclared}}.start}
	// pipelinesWorkload also checks that the requests of a pipeline take effect in order if they share a key.
	pipelinesWorkload = workload{name: "pipelines", spread: true, start: historyShape{2, 4, 6, []txnMethod{byMulti, byScript}}.start}
	// multiKeyWorkload needs --atomic-multikey.
	multiKeyWorkload = workload{name: "multikey", spread: true, start: historyShape{3, 2, 6, []txnMethod{byMultiKey, byMultiKey, byMulti}}.start}
)

func (h historyShape) start(w *workloadRun) func() {
	began := time.Now()
	var mu sync.Mutex
	histories := map[int64][]history.Txn{}
	var count, values atomic.Int64
	run := func(cl *redis.Client, set int64, txns []history.Txn, methods []txnMethod) (failed error) {
		pipe := cl.Pipeline()
		var replies []*redis.Cmd
		for i := range txns {
			replies = append(replies, queueTxn(pipe, fmt.Sprintf("%s%d-", w.key, set), &txns[i], methods[i]))
		}
		call := time.Since(began)
		if _, err := pipe.Exec(context.Background()); notSent(err) {
			return err
		}
		returned := time.Since(began)
		for i := range txns {
			x := &txns[i]
			x.Call, x.Return = call, returned
			if err := storeReads(x, replies[i]); err != nil {
				x.Outcome, failed = history.Unknown, err
			}
		}
		if len(txns) > 1 {
			history.RequireKeyOrder(txns, h.keys+txns[0].Client*h.depth, values.Add(1))
		}
		mu.Lock()
		defer mu.Unlock()
		histories[set] = append(histories[set], txns...)
		return failed
	}
	for id := range h.clients {
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			txns, methods := make([]history.Txn, h.depth), make([]txnMethod, h.depth)
			for i := range txns {
				methods[i] = h.methods[rng.IntN(len(h.methods))]
				txns[i] = h.randomTxn(rng, id, methods[i], &values)
			}
			return run(cl, count.Add(int64(h.depth))/historyLength, txns, methods) == nil
		})
	}
	return func() {
		_, cl := w.freshClient()
		for set := range count.Load()/historyLength + 1 {
			all := history.Txn{Client: h.clients}
			for key := range h.keys {
				all.Reads = append(all.Reads, history.Access{Key: key})
			}
			if err := run(cl, set, []history.Txn{all}, []txnMethod{byMulti}); err != nil {
				w.t.Errorf("%s%d cannot be read at the end: %v", w.key, set, err)
			}
			if v := history.CheckTxns(histories[set], historyBudget); v != nil {
				w.t.Errorf("%s%d%v", w.key, set, v)
			}
			acked := slices.DeleteFunc(histories[set], func(x history.Txn) bool { return x.Outcome != history.Done })
			w.t.Logf("%s%d: %d transactions, %d acknowledged", w.key, set, len(histories[set]), len(acked))
		}
	}
}

func (h historyShape) randomTxn(rng *rand.Rand, client int, method txnMethod, values *atomic.Int64) history.Txn {
	const writeOnly, readOnly = 0, 1
	x, access := history.Txn{Client: client}, rng.IntN(2)
	for _, key := range rng.Perm(h.keys)[:1+rng.IntN(3)] {
		if method != byMultiKey {
			access = rng.IntN(3)
		}
		if access != writeOnly {
			x.Reads = append(x.Reads, history.Access{Key: key})
		}
		if access != readOnly {
			x.Writes = append(x.Writes, history.Access{Key: key, Value: values.Add(1)})
		}
	}
	return x
}

// queueTxn adds x to a pipeline, and returns the command whose reply starts with the values read.
func queueTxn(pipe redis.Pipeliner, prefix string, x *history.Txn, method txnMethod) *redis.Cmd {
	do := func(args ...[]any) *redis.Cmd { return pipe.Do(context.Background(), slices.Concat(args...)...) }
	var keys, reads, writes []any
	var commands [][]any
	for _, r := range x.Reads {
		key := prefix + strconv.Itoa(r.Key)
		keys, reads, commands = append(keys, key), append(reads, key), append(commands, []any{"GET", key})
	}
	for _, w := range x.Writes {
		key := prefix + strconv.Itoa(w.Key)
		keys, writes, commands = append(keys, key), append(writes, key, w.Value), append(commands, []any{"SET", key, w.Value})
	}
	switch {
	case method == byScript:
		return do([]any{"EVAL", historyScript, len(keys)}, keys, []any{len(reads)}, reads, writes)
	case method == byUndeclared:
		return do([]any{"EVAL", historyScript, 1, keys[0], len(reads)}, reads, writes)
	case method == byMultiKey && len(reads) > 0:
		return do([]any{"MGET"}, reads)
	case method == byMultiKey:
		return do([]any{"MSET"}, writes)
	case len(commands) == 1:
		return do(commands[0])
	}
	do([]any{"MULTI"})
	for _, c := range commands {
		do(c)
	}
	return do([]any{"EXEC"})
}

// storeReads copies the values from a reply to x. A malformed value becomes -1, which no history can explain.
func storeReads(x *history.Txn, reply *redis.Cmd) error {
	if err := reply.Err(); err != nil && !errors.Is(err, redis.Nil) {
		return err
	}
	got, ok := reply.Val().([]any)
	if !ok {
		got = []any{reply.Val()}
	}
	for _, v := range got {
		if err, ok := v.(error); ok {
			return err
		}
	}
	for i, v := range got[:len(x.Reads)] {
		if n, err := strconv.ParseInt(fmt.Sprint(v), 10, 64); err == nil {
			x.Reads[i].Value = n
		} else if v != nil {
			x.Reads[i].Value = -1
		}
	}
	return nil
}
