package replicator

import (
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// keysAhead prefetches the keys of a stream's next effects, and keeps their hashes until the effects are applied.
type keysAhead struct {
	refs  store.Lookahead
	hints [store.MaxPrefetch]command.KeyHint
	left  []command.KeyHint // not yet taken; must be emptied before the input buffer is reused
}

func (a *keysAhead) prefetch(ks *store.Keyspace, keys []replication.Key) {
	a.left = a.hints[:min(len(keys), len(a.hints))]
	for i := range a.left {
		h, k := &a.left[i], &keys[i]
		h.Set(k.Name, k.Slot) // an effect is refused before it runs if its key is not in that slot
		h.Hash, h.Hashed = a.refs.Add(ks, k.Slot, int(k.DB), k.Name), true
	}
	a.refs.Prefetch(ks)
}

// take returns the next hint if it belongs to the effect args, and otherwise nil.
func (a *keysAhead) take(args [][]byte) *command.KeyHint {
	if len(a.left) == 0 || len(args) < 2 || !a.left[0].Describes(args[1]) {
		return nil
	}
	h := &a.left[0]
	a.left = a.left[1:]
	return h
}
