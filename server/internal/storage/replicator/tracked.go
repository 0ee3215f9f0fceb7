package replicator

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// writer identifies the request that caused an effect, for CLIENT TRACKING.
type writer struct {
	stamp broker.Stamp
	row   *command.Row
}

// SetWriter attributes the buffered effects to c.Request. Call it after buffering has started.
func (d *Dedup) SetWriter(c *command.Ctx) {
	d.buf.by = writer{broker.Stamp{Origin: c.Request.Origin, Number: c.Request.Number}, c.Row}
}

// invalidateTracked notifies tracking clients of an effect's keys. Every change is an effect, so none is missed.
// Flushes send their own notification, once for all slots. The caller must hold the slot's latch.
func (rep *Replicator) invalidateTracked(slot uint16, args [][]byte) {
	var by writer
	if r := rep.buffers[slot%store.Shards]; r != nil {
		if by = r.by; r.noOps {
			return
		}
	}
	row := rep.host.Table.Lookup(args)
	if row != nil && row.ApplyFn != nil {
		return
	}
	var scratch [4]int
	var pos []int
	if row != nil {
		pos, _ = row.KeyPositions(args, scratch[:0])
	}
	if len(pos) == 0 { // unknown keys, so invalidate everything
		rep.host.Tracking.Flushed()
		return
	}
	if by.row != nil && !by.row.RequestedEffect(row) {
		by = writer{}
	}
	for _, i := range pos {
		rep.host.Tracking.Changed(slot, args[i], by.stamp)
	}
}
