package command

import (
	"math"
	"runtime"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Decoding ten million members takes seconds, so a worker builds the value of a large RESTORE, and the event loop only
// stores it. Replicas do the same, because every command that stores a collection replicates as RESTORE.

const payloadBytesPerElement = 16

// payloadError is the error reply for a payload that failed to decode.
type payloadError string

// restoredValue decodes a payload whose strings may total limit bytes. It returns nil after an error reply, or if it
// offloaded the work.
func restoredValue(c *Ctx, payload []byte, limit int) restored {
	prepared := PreparedValue(c)
	if prepared == nil {
		if len(payload) >= longArgument && c.Prepared == nil && c.TryOffloadWrite(len(payload)/payloadBytesPerElement, 0, 0) {
			slot := c.Slot // payload needs no copy: only requests that own their buffer are offloaded
			offloadWriteFrom(c, func() keyVersions { return keyVersions{} }, func(c *Ctx) any { return buildPayload(c, slot, payload, limit) })
			return nil
		}
		val, errText := decodePayload(payload, limit)
		if prepared = val; errText != "" {
			prepared = payloadError(errText)
		}
	}
	if errText, ok := prepared.(payloadError); ok {
		c.Out.Error(string(errText))
		return nil
	}
	return prepared.(restored)
}

// buildPayload decodes a payload and, if the collection is large, builds it for slot. It returns a [restored] or a
// payloadError. If the shard is full, it returns the unbuilt value, and the handler reports the error.
func buildPayload(c *Ctx, slot uint16, payload []byte, limit int) any {
	val, errText := decodePayload(payload, limit)
	if errText != "" {
		return payloadError(errText)
	}
	var b *builtValue
	switch v := val.(type) {
	case restoredList:
		if c.KS.IsLargeList(len(v), v.bytes()/2) { // halved to discount the listpack headers
			b = buildResult(c, slot, store.TypeList, len(v), func(i int) int { return 2 * len(v[i]) }, func(to *store.Builder, i int) { to.AddChunk(v[i]) })
		}
	case *restoredSet:
		if isLargeSet(c, len(v.members)) {
			b = buildMembers(c, slot, len(v.members), func(i int) []byte { return v.members[i] })
		}
	case *restoredZset:
		if isLargeZset(c, len(v.members)) {
			store.SortScored(v.members)
			b = buildScored(c, slot, v.members)
		}
	case *restoredHash:
		if f := v.fields; !v.ex && len(f) > max(OffloadThreshold, c.KS.Thresholds().HashEntries) {
			b = buildResult(c, slot, store.TypeHash, len(f), func(i int) int { return memberCost(len(f[i].Name) + len(f[i].Value)) },
				func(to *store.Builder, i int) { to.AddField(f[i]) })
		}
	}
	if b == nil {
		return val
	}
	b.payload = payload
	return b
}

// emitRestore replicates the command as a RESTORE. at is the expiry in decimal.
func emitRestore(c *Ctx, r store.Ref, at, payload []byte, large bool) {
	args := [][]byte{restoreName, r.Key(), at, payload, replaceName, absttlName}
	if large {
		args = append(args, largeName)
	}
	c.ReplicateAs(r.Slot, r.DB, args...)
}

// LongPayload returns the payload of a large RESTORE effect, or nil.
func LongPayload(args [][]byte) []byte {
	if len(args) < 4 || len(args[3]) < longArgument || !IsWord(args[0], "restore") {
		return nil
	}
	return args[3]
}

// IsSlowEffect reports whether an effect builds a large collection.
func IsSlowEffect(args [][]byte) bool { return LongPayload(args) != nil }

// PrepareEffect calls apply, which may apply the effect args. If that is much work, it first releases the slot's latch,
// which the caller holds, and builds the effect's value, if any.
func (c *Ctx) PrepareEffect(slot uint16, args [][]byte, apply func()) {
	set := c.KS.SetOf(slot)
	if payload := LongPayload(args); payload != nil {
		prepareUnlatched(c, set, func(c *Ctx) any { return buildPayload(c, slot, payload, math.MaxInt) }, apply)
		return
	}
	if IsBulkEffect(args) {
		c.KS.Unlocked(set, runtime.Gosched)
	}
	apply()
}
