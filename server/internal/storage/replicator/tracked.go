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

// Sign attributes the buffered effects to c.Request. Call it after buffering has started.
func (o *Once) Sign(c *command.Ctx) {
	o.run.by = writer{broker.Stamp{Origin: c.Request.Origin, Number: c.Request.Number}, c.Row}
}

// invalidateTracked notifies tracking clients of an effect's keys. Every change is an effect, so none is missed.
// Flushes send their own notification, once for all slots. The caller must hold the slot's latch.
func (c *Replicator) tellTrackers(slot uint16, args [][]byte) {
	var by writer
	if r := c.stages[slot%store.Shards]; r != nil {
		if by = r.by; r.restates {
			return
		}
	}
	row := c.node.Table.Lookup(args)
	if row != nil && row.ApplyFn != nil {
		return
	}
	var room [4]int
	var pos []int
	if row != nil {
		pos, _ = row.KeyPositions(args, room[:0])
	}
	if len(pos) == 0 { // unknown keys, so invalidate everything
		c.node.Tracking.Flushed()
		return
	}
	if by.row != nil && !by.row.RequestedEffect(row) {
		by = writer{}
	}
	for _, i := range pos {
		c.node.Tracking.Changed(slot, args[i], by.stamp)
	}
}
