package executor

import (
	"encoding/binary"
	"iter"
	"math"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// Acked implements WAIT. least is the lowest number of caught-up replicas of any given slot with its primary here. ends
// encodes the current stream offsets. Later polls pass the first ends as upTo, the offsets that replicas must reach.
func (e *Executor) Acked(slots iter.Seq[uint16], upTo []byte) (least int64, ends []byte) {
	if !e.view.Leased {
		return 0, nil
	}
	need := make([]uint64, len(e.repl.Replicas))
	for i, f := range e.repl.Replicas {
		need[i] = math.MaxUint64
		if f == nil {
			continue
		}
		if end, ok := offsetOf(upTo, e.view.Map.ID(ring.Index(i))); ok {
			need[i] = end
		}
		ends = binary.LittleEndian.AppendUint64(append(ends, e.view.Map.ID(ring.Index(i))...), f.Written())
	}
	least, _ = e.leastReplicas(slots, func(slot uint16, i ring.Index, f replicator.Replica) bool {
		acked := f.Acked() // must be read before the replica's state below
		inSync := f.Waits(slot) && f.Live(slot) && !f.Unresponsive()
		return inSync && acked != math.MaxUint64 && acked >= min(need[i], f.Last(slot))
	})
	return least, ends
}

// GoodReplicas returns the lowest number of responsive in-sync replicas of any slot in the cluster.
func (e *Executor) GoodReplicas() int64 { return int64(e.repl.GoodReplicas().Least()) }

// leastReplicas returns the lowest number of caught-up replicas of those slots that have their primary here. It fails
// if a slot is pending: the streams may then use an older map, and its writes may not have reached them or the journal.
func (e *Executor) leastReplicas(slots iter.Seq[uint16], caughtUp func(uint16, ring.Index, replicator.Replica) bool) (least int64, ok bool) {
	least = ring.MaxReplicas
	for slot := range slots {
		entry := &e.view.Map.Slots[slot]
		if entry.Primary != e.view.Self {
			continue
		}
		if e.view.IsPending(slot) {
			return 0, false
		}
		n := int64(0)
		for _, i := range entry.Copies() {
			if f := e.repl.Replicas[i]; f != nil && caughtUp(slot, i, f) {
				n++
			}
		}
		least = min(least, n)
	}
	return least, true
}

// Stream offsets are encoded as a sequence of replica IDs, each followed by an 8-byte offset.
const (
	idBytes         = 40
	OffsetEntrySize = idBytes + 8
)

func offsetOf(ends []byte, id ring.NodeID) (uint64, bool) {
	for ; len(ends) >= OffsetEntrySize; ends = ends[OffsetEntrySize:] {
		if string(ends[:idBytes]) == string(id) {
			return binary.LittleEndian.Uint64(ends[idBytes:]), true
		}
	}
	return 0, false
}
