package replicator

import (
	"bytes"
	"testing"

	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func TestKeysAhead(t *testing.T) {
	ks := store.New(store.Options{Hash: ring.Hash})
	defer ks.Close()
	input := make([]byte, store.MaxPrefetch+1) // each byte is a key
	var ahead keysAhead
	for round := range 2 { // the second has other keys at the same addresses
		var keys []replication.Key
		for i := range input {
			input[i] = byte(round + i)
			keys = append(keys, replication.Key{Slot: ring.SlotOf(input[i : i+1]), Name: input[i : i+1]})
		}
		ahead.prefetch(ks, keys)
		for i, k := range keys {
			if ahead.take([][]byte{nil}) != nil || ahead.take([][]byte{nil, bytes.Clone(k.Name)}) != nil {
				t.Fatal("an effect that was not prefetched has a hint")
			}
			h := ahead.take([][]byte{nil, k.Name})
			if (h != nil) != (i < store.MaxPrefetch) || h != nil && (h.Hash != ring.Hash(k.Name) || h.Slot != k.Slot) {
				t.Fatalf("round %d, key %d: hint %+v", round, i, h)
			}
		}
	}
}
