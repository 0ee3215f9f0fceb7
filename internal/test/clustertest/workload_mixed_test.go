package clustertest

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

const (
	mixedClients     = 3
	mixedMaxMembers  = 300 // a larger collection is deleted; above the limits of the compact encodings
	mixedVerifyEvery = 20  // one step in this many reads a whole collection
)

// mixedType holds the commands for one collection type. Members contain no commas.
type mixedType struct {
	name   string
	add    func(key, member string, n int) []any // n increases with each member
	remove func(key, member string, n int) []any // nil if members cannot be removed
	read   func(ctx context.Context, cl *redis.Client, key string) ([]string, error)
}

var mixedTypes = []mixedType{
	{
		"set", func(key, m string, _ int) []any { return []any{"SADD", key, m} }, func(key, m string, _ int) []any { return []any{"SREM", key, m} },
		func(ctx context.Context, cl *redis.Client, key string) ([]string, error) {
			return cl.SMembers(ctx, key).Result()
		},
	},
	{
		"hash", func(key, m string, _ int) []any { return []any{"HSET", key, m, m} }, func(key, m string, _ int) []any { return []any{"HDEL", key, m} },
		func(ctx context.Context, cl *redis.Client, key string) ([]string, error) {
			return cl.HVals(ctx, key).Result()
		},
	},
	{
		"zset", func(key, m string, n int) []any { return []any{"ZADD", key, n % 7, m} }, func(key, m string, _ int) []any { return []any{"ZREM", key, m} },
		func(ctx context.Context, cl *redis.Client, key string) ([]string, error) {
			return cl.ZRange(ctx, key, 0, -1).Result()
		},
	},
	{
		"list", func(key, m string, _ int) []any { return []any{"RPUSH", key, m} }, func(key, m string, _ int) []any { return []any{"LREM", key, 0, m} },
		func(ctx context.Context, cl *redis.Client, key string) ([]string, error) {
			return cl.LRange(ctx, key, 0, -1).Result()
		},
	},
	{
		"stream", func(key, m string, n int) []any { return []any{"XADD", key, fmt.Sprint(n, "-1"), "member", m} },
		func(key, _ string, n int) []any { return []any{"XDEL", key, fmt.Sprint(n, "-1")} },
		func(ctx context.Context, cl *redis.Client, key string) (members []string, err error) {
			entries, err := cl.XRange(ctx, key, "-", "+").Result()
			for _, e := range entries {
				members = append(members, fmt.Sprint(e.Values["member"]))
			}
			return members, err
		},
	},
	{
		"string", func(key, m string, _ int) []any { return []any{"APPEND", key, m + ","} }, nil,
		func(ctx context.Context, cl *redis.Client, key string) ([]string, error) {
			text, err := cl.Get(ctx, key).Result()
			if err == redis.Nil {
				return nil, nil
			}
			return slices.DeleteFunc(strings.Split(text, ","), func(m string) bool { return m == "" }), err
		},
	},
}

// mixedCollection is a key with a single writer, and a model of its contents.
type mixedCollection struct {
	kind       *mixedType
	key        string
	generation int            // number of abandoned keys
	n          int            // total members added
	members    map[string]int // sequence number of each member
}

func newMixed(w *workloadRun, id int, kind *mixedType, generation int) *mixedCollection {
	return &mixedCollection{kind: kind, key: fmt.Sprintf("%s%d:%s:%d", w.key, id, kind.name, generation), generation: generation, members: map[string]int{}}
}

// mixedWorkload grows, shrinks and deletes collections of all types in one slot, and compares them with a model.
var mixedWorkload = workload{name: "mixed", start: func(w *workloadRun) func() {
	all := make([][]*mixedCollection, mixedClients)
	for id := range all {
		for i := range mixedTypes {
			all[id] = append(all[id], newMixed(w, id, &mixedTypes[i], 0))
		}
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			at := rng.IntN(len(all[id]))
			c := all[id][at]
			if rng.IntN(mixedVerifyEvery) == 0 {
				c.verify(w, cl, false)
			} else if !c.step(rng, cl) {
				// The command may still take effect at any time, so switch to a new key.
				all[id][at] = newMixed(w, id, c.kind, c.generation+1)
				return false
			}
			return true
		})
	}
	_, cl := w.freshClient()
	return func() {
		for _, c := range slices.Concat(all...) {
			c.verify(w, cl, true)
		}
	}
}}

// step adds a member, removes one, or deletes the key, and reports whether that succeeded.
func (c *mixedCollection) step(rng *rand.Rand, cl *redis.Client) bool {
	ctx := context.Background()
	if len(c.members) > mixedMaxMembers || rng.IntN(mixedMaxMembers) == 0 {
		clear(c.members)
		return cl.Del(ctx, c.key).Err() == nil
	}
	if c.kind.remove != nil && rng.IntN(3) == 0 {
		for m, n := range c.members {
			delete(c.members, m)
			return cl.Do(ctx, c.kind.remove(c.key, m, n)...).Err() == nil
		}
	}
	c.n++
	size := []int{1, 10, 70, 1000}[min(rng.IntN(10), 3)]
	if rng.IntN(4) > 0 {
		size = 10
	}
	m := fmt.Sprintf("%d:%s", c.n, strings.Repeat("m", size))
	c.members[m] = c.n
	return cl.Do(ctx, c.kind.add(c.key, m, c.n)...).Err() == nil
}

// verify compares the collection with the model. It ignores read errors unless must is set.
func (c *mixedCollection) verify(w *workloadRun, cl *redis.Client, must bool) {
	got, err := c.kind.read(context.Background(), cl, c.key)
	if err != nil {
		if must {
			w.t.Errorf("%s: %v", c.key, err)
		}
		return
	}
	slices.Sort(got)
	if want := slices.Sorted(maps.Keys(c.members)); !slices.Equal(got, want) {
		w.t.Errorf("%s has %d members, and should have %d: %.200q, want %.200q", c.key, len(got), len(want), got, want)
	}
}
