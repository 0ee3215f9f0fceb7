package clustertest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/clustertest/history"
)

const (
	contendedClients = 4
	contendedDepth   = 4   // maximum pipeline depth
	contendedPairs   = 200 // pairs of lists, used one after another, so that their placement varies
	contendedTurns   = 100 // pipelines for each pair
)

// contendedWorkload has all clients move elements between the same two lists, which leads to group commits. The source
// holds 1, 2, 3, and so on. So LMOVE must behave like INCR of a counter, and LLEN of the destination like GET.
var contendedWorkload = workload{name: "contended", spread: true, start: func(w *workloadRun) func() {
	ctx, first := w.freshClient()
	lists := func(pair int64) (from, to string) {
		return fmt.Sprint(w.key, pair, "from"), fmt.Sprint(w.key, pair, "to")
	}
	var elements []string
	for i := range contendedTurns * contendedDepth {
		elements = append(elements, strconv.Itoa(i+1))
	}
	if _, err := first.TxPipelined(ctx, func(p redis.Pipeliner) error {
		for pair := range int64(contendedPairs) {
			from, _ := lists(pair)
			p.RPush(ctx, from, elements)
		}
		return nil
	}); err != nil {
		w.t.Fatal(err)
	}
	var (
		began = time.Now()
		turns atomic.Int64
		moved attempts
		mu    sync.Mutex
		ops   []history.Op
	)
	// run pipelines some moves and an LLEN.
	run := func(cl *redis.Client, id int, pair int64, moves int) error {
		from, to := lists(pair)
		pipe := cl.Pipeline()
		for range moves {
			pipe.Do(ctx, "LMOVE", from, to, "LEFT", "RIGHT")
		}
		pipe.Do(ctx, "LLEN", to)
		call, last := time.Since(began), int64(0)
		replies, err := pipe.Exec(ctx)
		if notSent(err) {
			return err
		}
		returned := time.Since(began)
		mu.Lock()
		defer mu.Unlock()
		for i, reply := range replies {
			n, err := reply.(*redis.Cmd).Int64()
			op := counterOp(to, n)
			op.Client, op.Call, op.Return = id, call, returned
			if i < moves {
				op.Kind = history.Incr
				moved.record(err)
			}
			if err != nil && !errors.Is(err, redis.Nil) { // the source is never empty, so the check rejects nil as 0
				op.Outcome = history.Unknown
			} else if n < last {
				w.t.Errorf("a pipeline ran out of order: %v", replies)
			}
			ops, last = append(ops, op), max(last, n)
		}
		return err
	}
	for id := range contendedClients {
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			pair := (turns.Add(1) - 1) / contendedTurns
			return pair < contendedPairs && run(cl, id, pair, 1+rng.IntN(contendedDepth)) == nil
		})
	}
	return func() {
		_, cl := w.freshClient()
		for pair := range min(turns.Load()/contendedTurns+1, contendedPairs) {
			from, to := lists(pair)
			tx := cl.TxPipeline()
			head, tail := tx.LRange(ctx, to, 0, -1), tx.LRange(ctx, from, 0, -1)
			_, err := tx.Exec(ctx)
			if err = errors.Join(err, run(cl, contendedClients, pair, 0)); err != nil || !slices.Equal(slices.Concat(head.Val(), tail.Val()), elements) {
				w.t.Errorf("at the end: %v; %v; %v", head, tail, err)
			}
		}
		for _, v := range history.Check(ops, historyBudget) {
			w.t.Errorf("with LMOVE shown as INCR, and LLEN as GET: %v", v)
		}
		pipe := cl.Pipeline() // a long run would otherwise accumulate lists
		for pair := range int64(contendedPairs) {
			from, to := lists(pair)
			pipe.Del(ctx, from, to)
		}
		pipe.Exec(ctx)
		w.t.Logf("%s: %d moves, %d of unknown outcome", w.key, moved.done.Load(), moved.unknown.Load())
	}
}}

// counterOp returns an operation that found n elements in a list. An empty list is a missing key.
func counterOp(list string, n int64) history.Op {
	return history.Op{Key: list, N: n, Value: strconv.FormatInt(n, 10), Null: n == 0}
}

// contendedWorkload may stop before the first move of a pair. The history then has only the final read.
func TestHistoryOfUnusedList(t *testing.T) {
	for n := range 2 {
		if found := history.Check([]history.Op{counterOp("list", int64(n))}, historyBudget); len(found) != n {
			t.Errorf("%d elements: violations %v", n, found)
		}
	}
}
