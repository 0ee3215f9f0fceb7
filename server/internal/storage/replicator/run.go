package replicator

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
)

// run is the effects of one run of a command, held back until it has ended. Those of one slot then leave together, so that a replica has all of
// them or none, whenever this node dies.
type run struct {
	bytes  []byte  // as replicas get them, in the order of the changes
	list   []piece // one an effect
	joined []byte  // scratch: the effects of one slot, where those of others stand between them

	earlier []earlierChange // of watched keys, in the order of the effects

	restates bool   // the effects that come say what is so already: they change no watched key
	by       writer // zero if that is not known
}

// piece is one effect, and where it stands in run.bytes: nowhere if its slot has no replica.
type piece struct {
	slot       uint16
	begin, end int
	before     replication.Position // of the slot without this effect
	lent       []byte               // what follows it there, of the last effect of a run
}

// add holds an effect back. lent: its last argument is nobody else's.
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

// sort puts the effects of each slot side by side, in their order. Most runs are in one slot, or in a few.
func (r *run) sort() {
	for i := 1; i < len(r.list); i++ {
		if r.list[i].slot < r.list[i-1].slot {
			slices.SortStableFunc(r.list, func(a, b piece) int { return cmp.Compare(a.slot, b.slot) })
			return
		}
	}
}

// next answers the effects of the slot that comes at place i of the sorted list, one behind the other, and the place of the next slot. The last
// of them carries the id of the request, if there is one, and the reply. Where it is long, its end is in rest. Streams may keep what is long.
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
		r.joined = nil // a stream may have it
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

// maxKeptPieces is for how many effects a run keeps room.
const maxKeptPieces = 1024

// reset forgets the run, and keeps room for the next one.
func (r *run) reset() {
	r.by, r.earlier = writer{}, nil
	if r.bytes = r.bytes[:0]; cap(r.bytes) > maxKeptEffect {
		r.bytes = nil
	}
	if r.joined = r.joined[:0]; cap(r.joined) > maxKeptEffect {
		r.joined = nil
	}
	clear(r.list) // what was lent is not kept
	if r.list = r.list[:0]; cap(r.list) > maxKeptPieces {
		r.list = nil
	}
}
