package executor

import (
	"encoding/binary"
	"iter"
	"math"

	"github.com/ringcache/ringcache/ring"
)

// Acked serves WAIT. It returns the minimum number of caught-up replicas over those of slots that this node is primary
// of, and the end offsets of its streams. upTo is the ends of the first call; replicas need only reach those.
func (l *Executor) Acked(slots iter.Seq[uint16], upTo []byte) (least int64, ends []byte) {
	if !l.view.Leased {
		return 0, nil
	}
	need := make([]uint64, len(l.copies.Replicas))
	for i, f := range l.copies.Replicas {
		need[i] = math.MaxUint64
		if f == nil {
			continue
		}
		if end, ok := endOf(upTo, l.view.Map.ID(ring.Index(i))); ok {
			need[i] = end
		}
		ends = binary.LittleEndian.AppendUint64(append(ends, l.view.Map.ID(ring.Index(i))...), f.End())
	}
	least = ring.MaxReplicas
	for slot := range slots {
		e := &l.view.Map.Slots[slot]
		if e.Primary != l.view.Self {
			continue
		}
		if l.view.IsSoon(slot) {
			return 0, ends // the streams may still use an older cluster map
		}
		n := int64(0)
		for _, i := range e.Copies() {
			f := l.copies.Replicas[i]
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
	idBytes  = 40
	EndBytes = idBytes + 8
)

func endOf(ends []byte, id ring.NodeID) (uint64, bool) {
	for ; len(ends) >= EndBytes; ends = ends[EndBytes:] {
		if string(ends[:idBytes]) == string(id) {
			return binary.LittleEndian.Uint64(ends[idBytes:]), true
		}
	}
	return 0, false
}
