package executor

import (
	"encoding/binary"
	"iter"
	"math"

	"github.com/ringcache/ringcache/ring"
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
		ends = binary.LittleEndian.AppendUint64(append(ends, e.view.Map.ID(ring.Index(i))...), f.End())
	}
	least = ring.MaxReplicas
	for slot := range slots {
		entry := &e.view.Map.Slots[slot]
		if entry.Primary != e.view.Self {
			continue
		}
		if e.view.IsPending(slot) {
			return 0, ends // the streams may still use an older cluster map
		}
		n := int64(0)
		for _, i := range entry.Copies() {
			f := e.repl.Replicas[i]
			if f == nil {
				continue
			}
			acked := f.Acked() // must be read before the replica's state below
			if f.Waits(slot) && f.Live(slot) && acked != math.MaxUint64 && acked >= min(need[i], f.Last(slot)) {
				n++
			}
		}
		least = min(least, n)
	}
	return least, ends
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
