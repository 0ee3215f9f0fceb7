package command

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// RESTORE of a long payload.
//
// To read ten million members and make a collection of them takes seconds. So a worker does it, and the run only gives the key what is there. The same holds
// for replicas, because RESTORE is also the effect of each command that stores a collection.

// payloadShare is about how many bytes of a payload are one element.
const payloadShare = 16

// payloadRefusal is the error with which a worker has found that a payload has to be answered.
type payloadRefusal string

// restoredValue returns the value of the payload of RESTORE, whose strings may have so many bytes. If it returns nil, it has replied an error, or left the work.
func restoredValue(c *Ctx, payload []byte, most int) restored {
	prepared := preparedValue(c)
	if prepared == nil {
		if len(payload) >= longArgument && c.Prepared == nil && c.mayPrepare(len(payload)/payloadShare, 0, 0) {
			slot := c.Slot // the payload stays: only a request that has its bytes for itself gets a worker
			prepareFrom(c, func() stamped { return stamped{} }, func(c *Ctx) any { return buildPayload(c, slot, payload, most) })
			return nil
		}
		val, refusal := undump(payload, most)
		if prepared = val; refusal != "" {
			prepared = payloadRefusal(refusal)
		}
	}
	if refusal, ok := prepared.(payloadRefusal); ok {
		c.Out.Error(string(refusal))
		return nil
	}
	return prepared.(restored)
}

// buildPayload reads a payload, and makes its collection for a key of slot, if that has many members. The result is a [restored] or a payloadRefusal. If
// there is no room, it is the value as it was read, and the run finds that out.
func buildPayload(c *Ctx, slot uint16, payload []byte, most int) any {
	val, refusal := undump(payload, most)
	if refusal != "" {
		return payloadRefusal(refusal)
	}
	var b *built
	switch v := val.(type) {
	case restoredList:
		if c.KS.IsLargeList(len(v), v.bytes()/2) { // runs have a frame each, which the list has not
			b = buildResult(c, slot, store.TypeList, len(v), func(i int) int { return 2 * len(v[i]) }, func(to *store.Builder, i int) { to.AddRun(v[i]) })
		}
	case *restoredSet:
		if manyInSet(c, len(v.members)) {
			b = buildMembers(c, slot, len(v.members), func(i int) []byte { return v.members[i] })
		}
	case *restoredZset:
		if manyScored(c, len(v.members)) {
			store.SortScored(v.members)
			b = buildScored(c, slot, v.members)
		}
	case *restoredHash:
		if f := v.fields; !v.ex && len(f) > max(besideElements, c.KS.Thresholds().HashEntries) {
			b = buildResult(c, slot, store.TypeHash, len(f), func(i int) int { return memberRoom(len(f[i].Name) + len(f[i].Value)) },
				func(to *store.Builder, i int) { to.AddField(f[i]) })
		}
	}
	if b == nil {
		return val
	}
	b.payload = payload
	return b
}

// emitLong emits the effect that gives a key the collection of a payload, with an expiry in text.
func emitLong(c *Ctx, r store.Ref, at, payload []byte, large bool) {
	args := [][]byte{restoreName, r.Key, at, payload, replaceName, absttlName}
	if large {
		args = append(args, largeName)
	}
	c.ReplicateAs(r.Slot, r.DB, args...)
}

// longPayload returns the payload of an effect that makes a large collection, or nil.
func longPayload(args [][]byte) []byte {
	if len(args) < 4 || len(args[3]) < longArgument || !is(args[0], "restore") {
		return nil
	}
	return args[3]
}

// TakesLong reports whether an effect should be prepared before it is applied: see [Ctx.PrepareEffect].
func TakesLong(args [][]byte) bool { return longPayload(args) != nil }

// PrepareEffect does most of the work of an effect on slot for which TakesLong is true. The caller holds no lock. It makes the result the Prepared of the Ctx that
// applies the effect, and calls [Ctx.Discard] in the end.
func (c *Ctx) PrepareEffect(slot uint16, args [][]byte) *Prepared {
	return &Prepared{value: buildPayload(c, slot, longPayload(args), math.MaxInt), tries: maxPrepared}
}
