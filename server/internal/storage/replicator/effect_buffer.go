package replicator

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// effectBuffer collects one command's effects, so that those of each slot can be replicated as an atomic group.
type effectBuffer struct {
	bytes   []byte // encoded effects, in execution order
	list    []bufferedEffect
	joined  []byte // scratch for making one slot's effects contiguous
	records []byte // scratch for the records of several slots

	earlier []earlierChange // undo log of the WATCH table

	noOps bool   // the current effects are no-ops, which do not trigger WATCH
	by    writer // the request that caused the effects, for CLIENT TRACKING; zero if unknown
}

// bufferedEffect locates an effect in effectBuffer.bytes. The range is empty if nothing needs the effect.
type bufferedEffect struct {
	slot       uint16
	begin, end int
	before     replication.Position // the slot's position before the effect
	borrowed   []byte               // uncopied last argument; only the last effect may have one
}

// add buffers an effect. borrowed, unless 0, is the index of an argument that need not be copied.
func (buf *effectBuffer) add(slot uint16, before replication.Position, db int, args [][]byte, replicated bool, borrowed int) {
	if n := len(buf.list); n > 0 && buf.list[n-1].borrowed != nil {
		p := &buf.list[n-1]
		buf.bytes = longcopy.Append(buf.bytes, p.borrowed)
		p.end, p.borrowed = len(buf.bytes), nil
	}
	if n := len(buf.list); n == cap(buf.list) && n >= maxKeptEffects {
		buf.list = slices.Grow(buf.list, n) // append would add only a quarter
	}
	buf.list = append(buf.list, bufferedEffect{})
	p := &buf.list[len(buf.list)-1] // filled in place, which is faster than copying a literal
	p.slot, p.before, p.begin = slot, before, len(buf.bytes)
	if replicated && borrowed > 0 {
		buf.bytes, p.borrowed = replication.AppendEffectZeroCopy(buf.bytes, slot, db, args, borrowed)
	}
	if replicated && p.borrowed == nil {
		if len(buf.bytes) > maxKeptBytes {
			buf.bytes = longcopy.GrowPrivate(buf.bytes, effectBytes(args))
		}
		buf.bytes = replication.AppendEffect(buf.bytes, slot, db, args, writeid.ID{}, nil)
	}
	p.end = len(buf.bytes)
}

// effectBytes returns a bound for the size of an encoded effect.
func effectBytes(args [][]byte) int {
	const header = 64
	n := header
	for _, arg := range args {
		n += binary.MaxVarintLen32 + len(arg)
	}
	return n
}

// sort orders the effects stably by slot. They usually are already.
func (buf *effectBuffer) sort() {
	for i := 1; i < len(buf.list); i++ {
		if buf.list[i].slot < buf.list[i-1].slot {
			buf.list = sortedBySlot(buf.list)
			return
		}
	}
}

// sortedBySlot sorts stably. A long list gets a counting sort, because a merge in place moves each effect many times.
func sortedBySlot(list []bufferedEffect) []bufferedEffect {
	if len(list) <= maxKeptEffects {
		slices.SortStableFunc(list, func(a, b bufferedEffect) int { return cmp.Compare(a.slot, b.slot) })
		return list
	}
	next := make([]int, store.Slots+1) // where each slot's next effect goes
	for i := range list {
		next[list[i].slot+1]++
	}
	for slot := range store.Slots {
		next[slot+1] += next[slot]
	}
	sorted := make([]bufferedEffect, len(list))
	for i := range list {
		sorted[next[list[i].slot]] = list[i]
		next[list[i].slot]++
	}
	return sorted
}

// maxJoined is the size in bytes up to which copying an effect is cheaper than sending it in two parts.
const maxJoined = 1 << 10

// next returns all effects of the slot at index i of the sorted list, and the next slot's index. The last effect is
// tagged with id and reply, and continues in rest if it is long. Streams may retain long results.
func (buf *effectBuffer) next(i int, id writeid.ID, reply []byte) (slot uint16, effects, rest []byte, after int) {
	slot, after = buf.list[i].slot, i+1
	begin, end, contiguous := buf.list[i].begin, buf.list[i].end, id.Origin == 0
	for ; after < len(buf.list) && buf.list[after].slot == slot; after++ {
		contiguous = contiguous && buf.list[after].begin == end
		end = buf.list[after].end
	}
	if contiguous {
		return slot, buf.bytes[begin:end], buf.list[after-1].borrowed, after
	}
	if buf.joined = buf.joined[:0]; cap(buf.joined) > maxKeptBytes {
		buf.joined = nil // do not reuse a large buffer: a replication stream may still point into it
	}
	for _, p := range buf.list[i : after-1] {
		if len(buf.joined) > maxKeptBytes {
			buf.joined = longcopy.GrowPrivate(buf.joined, p.end-p.begin)
		}
		buf.joined = append(buf.joined, buf.bytes[p.begin:p.end]...)
	}
	if last := &buf.list[after-1]; last.borrowed != nil {
		buf.joined, rest = replication.TagZeroCopy(buf.joined, buf.bytes[last.begin:last.end], last.borrowed, id, reply), last.borrowed
	} else if last.begin < last.end {
		buf.joined, rest = replication.TagEffect(buf.joined, buf.bytes[last.begin:last.end], id, reply)
		if len(rest) <= maxJoined {
			buf.joined, rest = append(buf.joined, rest...), nil
		}
	}
	return slot, buf.joined, rest, after
}

// maxKeptEffects is the capacity up to which effectBuffer.list is reused.
const maxKeptEffects = 1024

func (buf *effectBuffer) reset() {
	buf.by, buf.earlier = writer{}, nil
	if buf.bytes = buf.bytes[:0]; cap(buf.bytes) > maxKeptBytes {
		buf.bytes = nil
	}
	if buf.joined = buf.joined[:0]; cap(buf.joined) > maxKeptBytes {
		buf.joined = nil
	}
	if buf.records = buf.records[:0]; cap(buf.records) > maxKeptBytes {
		buf.records = nil
	}
	clear(buf.list) // release borrowed memory
	if buf.list = buf.list[:0]; cap(buf.list) > maxKeptEffects {
		buf.list = nil
	}
}
