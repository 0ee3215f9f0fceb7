package store

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
)

// WalkKeys must find the keys and the cursor of Walk, from an empty table to one with a directory.
func TestWalkKeysLikeWalk(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash, Poison: true})
	for keys := range 200 {
		for _, limit := range []int{1, keys, keys + 1} {
			for _, from := range []uint64{0, 1 << 63} {
				var got, want []ref
				wantNext, wantDone := ks.Walk(5, 0, from, limit, now+2, func(it Item) { want = append(want, it.r) })
				next, seen, done := ks.WalkKeys(5, 0, from, limit, now+2, nil, func(it Item) { got = append(got, it.r) })
				slices.Sort(got)
				slices.Sort(want)
				if sameCursor := next == wantNext && done == wantDone; !sameCursor || seen != len(want) || !slices.Equal(got, want) {
					t.Fatalf("%d of %d keys from %x: %v up to %x, want %v up to %x", limit, keys, from, got, next, want, wantNext)
				}
				for _, prefix := range []string{"key1", "x", "key199 and more"} {
					got = nil
					_, counted, _ := ks.WalkKeys(5, 0, from, limit, now+2, []byte(prefix), func(it Item) { got = append(got, it.r) })
					matching := slices.DeleteFunc(slices.Clone(want), func(r ref) bool {
						return !bytes.HasPrefix(entry{ks.shardOf(5).mu.pool.at(r)}.key(), []byte(prefix))
					})
					if slices.Sort(got); counted != seen || !slices.Equal(got, matching) {
						t.Fatalf("prefix %q in %d keys: %v of %d, want %v of %d", prefix, keys, got, counted, matching, seen)
					}
				}
			}
		}
		expiry := []int64{0, now + 1, now + 2, now + 3}[keys%4]
		ks.Set(ks.Ref(5, 0, fmt.Append(nil, "key", keys)), Item{}, []byte("v"), expiry, now)
	}
}
