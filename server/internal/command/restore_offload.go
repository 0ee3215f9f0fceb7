package command

import (
	"errors"
	"math"
	"runtime"
	"slices"

	"github.com/ringcache/ringcache/internal/rdbconv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Decoding ten million members takes seconds, so a worker builds the value of a large RESTORE, and the event loop only
// stores it. Replicas do the same, because every command that stores a collection replicates as RESTORE.

const payloadBytesPerElement = 16

// payloadError is the error reply for a payload that failed to decode.
type payloadError string

// decodedPayload is a value, and the payload that replicates it.
type decodedPayload struct {
	val     Restored
	payload []byte
}

// decodeAnyVersion is decodePayload, but first converts a payload of a newer RDB version. So replicas and journals get
// only formats that older nodes read.
func (t *Table) decodeAnyVersion(payload []byte, limit int) (d decodedPayload, errText string) {
	var err error
	d.payload, err = rdbconv.Payload(payload, limit)
	switch unknown, isUnknown := errors.AsType[*rdb.UnknownError](err); {
	case isUnknown:
		return d, errDumpFormat + ": " + unknown.Error() + "; copy the key with ordinary commands, or with cachectl import --method scan"
	case errors.Is(err, rdb.ErrFooter):
		return d, errPayload
	case err != nil:
		return d, errDumpFormat
	}
	d.val, errText = t.decodePayload(d.payload, limit)
	return d, errText
}

// restoredValue decodes a payload whose strings may total limit bytes. The result has no value after an error reply,
// or if the work was offloaded.
func restoredValue(c *Ctx, payload []byte, limit int) decodedPayload {
	prepared := PreparedValue(c)
	if prepared == nil {
		if len(payload) >= LongArgument && c.Prepared == nil && c.TryOffloadWrite(len(payload)/payloadBytesPerElement, 0, 0) {
			slot := c.Slot // payload needs no copy: only requests that own their buffer are offloaded
			offloadWriteFrom(c, func() keyVersions { return keyVersions{} }, func(c *Ctx) any { return buildPayload(c, slot, payload, limit) })
			return decodedPayload{}
		}
		d, errText := c.Table.decodeAnyVersion(payload, limit)
		if errText == "" {
			return d
		}
		prepared = payloadError(errText)
	}
	switch p := prepared.(type) {
	case payloadError:
		c.Out.Error(string(p))
		return decodedPayload{}
	case *BuiltValue:
		return decodedPayload{p, p.payload}
	}
	return prepared.(decodedPayload)
}

// buildPayload decodes a payload and, if the collection is large, builds it for slot. It returns a *BuiltValue, a
// decodedPayload or a payloadError. If the shard is full, it leaves the value unbuilt, and the handler reports that.
func buildPayload(c *Ctx, slot uint16, payload []byte, limit int) any {
	d, errText := c.Table.decodeAnyVersion(payload, limit)
	if errText != "" {
		return payloadError(errText)
	}
	v, ok := d.val.(Buildable)
	if !ok {
		return d
	}
	b := v.Build(c, slot)
	if b == nil {
		return d
	}
	b.payload = d.payload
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

// LongPayload returns argument 3 of a RESTORE, or of a command with Row.Parse, if it is long. Otherwise it returns nil.
func (t *Table) LongPayload(args [][]byte) []byte {
	if len(args) < 4 || len(args[3]) < LongArgument {
		return nil
	}
	if row := t.Lookup(args); row == nil || row.Parse == nil && row.Name != "restore" {
		return nil
	}
	return args[3]
}

// IsSlowEffect reports whether an effect builds a large value.
func (t *Table) IsSlowEffect(args [][]byte) bool { return t.LongPayload(args) != nil }

// OffloadParse starts Row.Parse on a worker if argument 3 is long, and reports whether it did. The handler must then
// return. It runs a second time, and finds the result in [PreparedValue].
func (c *Ctx) OffloadParse() bool {
	payload := c.Table.LongPayload(c.Args)
	if payload == nil || c.Prepared != nil || !c.TryOffloadWrite(len(payload)/payloadBytesPerElement, 0, 0) {
		return false
	}
	parse, args := c.Row.Parse, slices.Clone(c.Args) // only requests that own their buffer are offloaded
	offloadWriteFrom(c, func() keyVersions { return keyVersions{} }, func(*Ctx) any { return parse(args) })
	return true
}

// PrepareEffect calls apply, which may apply the effect args. If that is much work, it first releases the slot's latch,
// which the caller holds, and builds the effect's value, if any.
func (c *Ctx) PrepareEffect(slot uint16, args [][]byte, apply func()) {
	set := c.KS.SetOf(slot)
	if payload := c.Table.LongPayload(args); payload != nil {
		prepareUnlatched(c, set, func(c *Ctx) any {
			if parse := c.Table.Lookup(args).Parse; parse != nil {
				return parse(args)
			}
			return buildPayload(c, slot, payload, math.MaxInt)
		}, apply)
		return
	}
	if IsBulkEffect(args) {
		c.KS.Unlocked(set, runtime.Gosched)
	}
	apply()
}
