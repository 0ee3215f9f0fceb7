package executor

import (
	"encoding/binary"
	"iter"
	"math"

	"github.com/ringcache/ringcache/ring"
)

// Acked is how many replicas have everything of those slots that this node is primary of, the least over them, and where its streams
// end. upTo is what it said of that when it was asked first: more than that they need not have.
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
			return 0, ends // the streams may go by an older map
		}
		n := int64(0)
		for _, i := range e.Copies() {
			f := l.copies.Replicas[i]
			if f == nil {
				continue
			}
			acked := f.Acked() // before it is asked whether that counts
			if f.Waits(slot) && f.Live(slot) && acked != math.MaxUint64 && acked >= min(need[i], f.Last(slot)) {
				n++
			}
		}
		least = min(least, n)
	}
	return least, ends
}

// Where streams end is sent as the ids of the replicas, each with an offset of eight bytes.
const (
	idBytes  = 40
	EndBytes = idBytes + 8
)

// endOf finds the offset of a replica.
func endOf(ends []byte, id ring.NodeID) (uint64, bool) {
	for ; len(ends) >= EndBytes; ends = ends[EndBytes:] {
		if string(ends[:idBytes]) == string(id) {
			return binary.LittleEndian.Uint64(ends[idBytes:]), true
		}
	}
	return 0, false
}
