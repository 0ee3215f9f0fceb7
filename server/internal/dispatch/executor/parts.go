package executor

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Writes in several slots of one owner.
//
// Each slot has a stream of effects of its own, and gets a new primary of its own. So if an event loop ran such a write and the node died, one slot could have its part, and
// another not. Where there are replicas, the write therefore goes the way of transactions over several nodes, whose replicas keep a part until all slots have theirs.

// hasParts reports whether writes in several slots go that way. It asks whether the cluster has replicas, and not whether these slots have. So the answer does not change with
// a failover, and the node of the client has the same one as the owner. That node has to know, because it keeps the client's later commands from passing.
func (l *Executor) hasParts() bool { return l.view.AnyCopied() && l.n.Level() >= feature.Transactions }

// NeedsParts reports whether a call, whose keys are in these slots of one owner, has to go the way of transactions over several nodes. MSET and DEL do not: they promise
// nothing for keys of several slots. A transaction that is about all keys is not meant either: it needs all slots, and the router sees to that.
func (l *Executor) NeedsParts(row *command.Row, args [][]byte, slots []uint16) bool {
	return row.Split == command.NoSplit && row.Has(command.Write) && slices.ContainsFunc(slots, func(slot uint16) bool { return slot != slots[0] }) &&
		l.hasParts() && !row.AllSlots() && !row.Reads(args)
}

// mayReach reports whether the script that runs may touch a slot that none of its keys has. If not, it begins again beside the loops.
func (l *Executor) mayReach(slot uint16) bool {
	if !l.view.Local(slot) {
		return false
	}
	if row := l.running; row == nil || !row.Has(command.Write) || !l.hasParts() {
		return true
	}
	more := l.Ctx.More()
	return len(l.Ctx.Locked()) == 0 && (more == nil || more.Has(slot)) // it is its only slot
}
