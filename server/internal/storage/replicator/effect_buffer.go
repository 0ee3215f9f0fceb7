package replicator

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
)

// effectBuffer collects one command's effects, so that those of each slot can be replicated as an atomic group.
type run struct {
	bytes  []byte // encoded effects, in execution order
	list   []piece
	joined []byte // scratch for making one slot's effects contiguous

	earlier []earlierChange // undo log of the WATCH table

	restates bool   // the current effects are no-ops, which do not trigger WATCH
	by       writer // zero if unknown
}

// bufferedEffect locates an effect in effectBuffer.bytes. The range is empty if the slot has no replica.
type piece struct {
	slot       uint16
	begin, end int
	before     replication.Position // the slot's position before the effect
	lent       []byte               // uncopied last argument; only the last effect may have one
}

// add buffers an effect. borrowed means that its last argument need not be copied.
func (r *run) add(slot uint16, before replication.Position, db int, args [][]byte, copied, lent bool) {
	if n := len(r.list); n > 0 && r.list[n-1].lent != nil {
		p := &r.list[n-1]
		r.bytes = longcopy.Append(r.bytes, p.lent)
		p.end, p.lent = len(r.bytes), nil
	}
	p := piece{slot: slot, before: before, begin: len(r.bytes)}
	if copied && lent {
		r.bytes, p.lent = replication.AppendLent(r.bytes, slot, db, args)
	}
	if copied && p.lent == nil {
		r.bytes = replication.AppendEffect(r.bytes, slot, db, args, writeid.ID{}, nil)
	}
	p.end = len(r.bytes)
	r.list = append(r.list, p)
}

// sort orders the effects stably by slot. They usually are already.
func (r *run) sort() {
	for i := 1; i < len(r.list); i++ {
		if r.list[i].slot < r.list[i-1].slot {
			slices.SortStableFunc(r.list, func(a, b piece) int { return cmp.Compare(a.slot, b.slot) })
			return
		}
	}
}

// next returns all effects of the slot at index i of the sorted list, and the next slot's index. The last effect is
// tagged with id and reply, and continues in rest if it is long. Streams may retain long results.
func (r *run) next(i int, id writeid.ID, reply []byte) (slot uint16, effects, rest []byte, after int) {
	slot, after = r.list[i].slot, i+1
	begin, end, whole := r.list[i].begin, r.list[i].end, id.Origin == 0
	for ; after < len(r.list) && r.list[after].slot == slot; after++ {
		whole = whole && r.list[after].begin == end
		end = r.list[after].end
	}
	if whole {
		return slot, r.bytes[begin:end], r.list[after-1].lent, after
	}
	if r.joined = r.joined[:0]; cap(r.joined) > maxKeptEffect {
		r.joined = nil // a stream may have borrowed it
	}
	for _, p := range r.list[i : after-1] {
		r.joined = append(r.joined, r.bytes[p.begin:p.end]...)
	}
	if last := r.list[after-1]; last.lent != nil {
		r.joined, rest = replication.NameLent(r.joined, r.bytes[last.begin:last.end], last.lent, id, reply), last.lent
	} else if last.begin < last.end {
		r.joined, rest = replication.NameEffect(r.joined, r.bytes[last.begin:last.end], id, reply)
		if len(rest) <= maxKeptEffect {
			r.joined, rest = append(r.joined, rest...), nil
		}
	}
	return slot, r.joined, rest, after
}

// maxKeptEffects is the capacity up to which the list is reused.
const maxKeptPieces = 1024

func (r *run) reset() {
	r.by, r.earlier = writer{}, nil
	if r.bytes = r.bytes[:0]; cap(r.bytes) > maxKeptEffect {
		r.bytes = nil
	}
	if r.joined = r.joined[:0]; cap(r.joined) > maxKeptEffect {
		r.joined = nil
	}
	clear(r.list) // release borrowed memory
	if r.list = r.list[:0]; cap(r.list) > maxKeptPieces {
		r.list = nil
	}
}
