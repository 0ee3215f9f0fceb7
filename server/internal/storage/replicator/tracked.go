package replicator

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Tracked keys: see package tracking. Each change of a key is an effect, whatever has caused it. So this is where clients that track learn of it.

// writer is who has asked for a run.
type writer struct {
	stamp broker.Stamp // as tracking.Tracker.Changed takes it
	row   *command.Row
}

// Sign says that the effects of the run are those of c.Request. It follows HoldBack.
func (o *Once) Sign(c *command.Ctx) {
	o.run.by = writer{broker.Stamp{Origin: c.Request.Origin, Number: c.Request.Number}, c.Row}
}

// tellTrackers tells of the keys that an effect is about. Effects on whole slots are left to their commands, which tell of all slots at once. Under the slot's lock.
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
	if len(pos) == 0 { // it is not known what has changed
		c.node.Tracking.Flushed()
		return
	}
	if by.row != nil && !by.row.Requests(row) {
		by = writer{}
	}
	for _, i := range pos {
		c.node.Tracking.Changed(slot, args[i], by.stamp)
	}
}
