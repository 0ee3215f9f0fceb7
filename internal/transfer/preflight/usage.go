package preflight

import (
	"context"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/scan"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/replay"
)

// Usage is the memory of one copy of some keys. It is kept by slot, because large keys and hash tags fill the nodes
// unevenly.
type Usage struct {
	// Estimated is the memory of the values that were too large to be measured.
	Estimated int64

	bytes transfer.SlotBytes
	keys  [transfer.Databases][slots.Count]uint32
}

func (u *Usage) add(db int, key []byte, bytes int64) {
	slot := ring.SlotOf(key)
	u.bytes[slot] += bytes
	u.keys[db][slot]++
}

// AddStored adds those of the keys that the target has, with their sizes there.
func (u *Usage) AddStored(ctx context.Context, target *scan.Conn, db int, keys []string) error {
	sizes, err := target.MemoryUsage(ctx, db, keys)
	for i, size := range sizes {
		if size > 0 {
			u.add(db, []byte(keys[i]), size)
		}
	}
	return err
}

// BySlot returns the memory of the keys and their indexes.
func (u *Usage) BySlot() *transfer.SlotBytes {
	trial, bytes := replay.NewTrial(), u.bytes
	defer trial.Close()
	for db := range u.keys {
		for slot, keys := range &u.keys[db] {
			if keys > 0 {
				bytes[slot] += trial.IndexSlack(int64(keys))
			}
		}
	}
	return &bytes
}
