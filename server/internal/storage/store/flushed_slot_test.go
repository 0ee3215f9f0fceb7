package store

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// The keys of a flushed slot must survive the compaction of their shard, and leave nothing behind once they are freed.
func TestFlushedSlot(t *testing.T) {
	const slot, neighbour = 64, 0
	o := newOracle(t, testenv.Seed(t), 3000, goodHash)
	locked := func(fn func()) {
		o.ks.LockSlot(slot)
		defer o.ks.UnlockSlot(slot)
		fn()
	}
	forget := func(slot uint16) map[*modelTable]*content {
		had := map[*modelTable]*content{}
		for _, p := range o.tables {
			if p.slot == slot {
				had[p], p.content = p.content, &content{}
			}
		}
		return had
	}
	var flushed *FlushedSlot
	for round := 1; round <= 4; round++ {
		o.focus = o.table(slot, round%2)
		o.focus.keys, o.focus.phase = o.keys, growing
		o.run(o.ops + 4000)
		locked(func() {
			flushed = o.ks.FlushSlotAndKeep(slot)
			o.ks.FlushSlot(neighbour)
		})
		had := forget(slot)
		forget(neighbour)
		o.compareCounts()
		for o.ks.MaintainSlice(time.Hour) {
		}
		if round == 4 {
			break
		}
		locked(func() {
			flushed.Restore()
			if got := o.ks.SlotBytes(slot); got == 0 || got != flushed.Bytes() {
				t.Errorf("%d bytes are back, of %d", got, flushed.Bytes())
			}
		})
		for p, c := range had {
			p.content = c
		}
		o.compareCounts()
		o.compareAll()
	}
	locked(flushed.Free)
	o.end()
}
