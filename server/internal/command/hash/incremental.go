package hash

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// hashPart selects the fields or values of a hash, or both.
type hashPart uint8

const (
	hashFields hashPart = 1 << iota
	hashValues
)

// replyIncrementally tries to start an incremental reply with the fields that have not expired by now. Removing an
// expired field changes the key, like any write.
func replyIncrementally(c *command.Ctx, h *store.Hash, what hashPart) bool {
	stored := h.Stored()
	if stored < command.OffloadThreshold {
		return false
	}
	n, from := h.Len(), uint64(0)
	began := h.Reopen(h.Item()) // a copy, so that h does not escape on the inline path
	return command.ReplyIncrementally(c, stored, stored, func(c *command.Ctx, it store.Item) (done bool) {
		switch {
		case from > 0:
		case what == hashFields|hashValues:
			c.Out.Map(n)
		default:
			c.Out.Array(n)
		}
		h := began.Reopen(it)
		from, done = h.ScanStep(from, command.StepElements, func(field, val store.Element) {
			if what&hashFields != 0 {
				c.ReplyElement(field)
			}
			if what&hashValues != 0 {
				c.ReplyElement(val)
			}
		})
		return done
	})
}

// sampleIncrementally samples the fields that have not expired by now.
func sampleIncrementally(c *command.Ctx, h *store.Hash, n int, repeat, withValues bool) bool {
	if n < command.OffloadThreshold {
		return false
	}
	if repeat && h.MostlyExpired() { // no draw would be short
		return command.AwaitTurn(c, n)
	}
	began, begin := h.Reopen(h.Item()), func(c *command.Ctx) { command.ReplyMembersHeader(c, n, withValues) }
	if repeat {
		return command.SampleWithRepeats(c, n, h.Len(), begin, func(c *command.Ctx, it store.Item, batch int, fits func() bool) {
			h := began.Reopen(it)
			for more := true; batch > 0 && more; batch-- {
				field, val, _ := h.Random()
				randomField(c, field, val, withValues)
				more = fits()
			}
		})
	}
	var from uint64
	return command.SampleDistinct(c, n, h.Len(), begin, func(c *command.Ctx, it store.Item, o *command.Sampler) (done bool) {
		h := began.Reopen(it)
		from, done = h.ScanStep(from, command.StepElements, func(field, val store.Element) {
			if o.SelectNext(c.KS) {
				randomField(c, field, val, withValues)
			}
		})
		return done
	})
}
