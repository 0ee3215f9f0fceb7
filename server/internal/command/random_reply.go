package command

import (
	"slices"
	"strconv"
)

// With a negative count, SRANDMEMBER, ZRANDMEMBER and HRANDFIELD may repeat elements, so the reply can dwarf the key.

// Limits on the count and the bytes of a reply with repeats. Without them, as in Redis, one reply could exhaust memory.
const (
	randomMost  = 1 << 20
	randomBytes = maxString
)

// randomReply builds a reply with repeats. Long strings are copied in last, so an oversized reply is rejected before it
// takes memory, and the output grows only once. The strings must stay valid until then, as they do under the latch.
type draws struct {
	on    bool
	start int // offset of the reply in the output
	late  []lateString
	bytes int // total length of the deferred strings
}

// deferredString is a string to insert at an offset of the output.
type lateString struct {
	at int
	p  []byte
}

// minDeferredLen is the length from which a string is copied in last.
const lateFrom = 4 << 10

// beginRandomReply makes [Ctx.element] defer long strings.
func beginDraws(c *Ctx) {
	c.draws = draws{on: true, start: len(c.Out.B)}
}

func drawsFit(c *Ctx) bool { return len(c.Out.B)-c.draws.start+c.draws.bytes <= randomBytes }

// endRandomReply inserts the deferred strings, or replaces an oversized reply with an error.
func endDraws(c *Ctx) {
	d, fit := c.draws, drawsFit(c)
	c.draws = draws{}
	if !fit {
		c.Out.B = c.Out.B[:d.start]
		c.Out.Error(errCountRepeats)
		return
	}
	end := len(c.Out.B)
	c.Out.B = slices.Grow(c.Out.B, d.bytes)[:end+d.bytes]
	to := len(c.Out.B)
	for _, s := range slices.Backward(d.late) {
		to -= copy(c.Out.B[to-(end-s.at):], c.Out.B[s.at:end])
		to -= copy(c.Out.B[to-len(s.p):], s.p)
		end = s.at
	}
}

// add writes the framing of a bulk string, and defers its contents.
func (d *draws) add(c *Ctx, p []byte) {
	c.Out.B = append(strconv.AppendInt(append(c.Out.B, '$'), int64(len(p)), 10), '\r', '\n')
	d.late = append(d.late, lateString{len(c.Out.B), p})
	d.bytes += len(p)
	c.Out.B = append(c.Out.B, '\r', '\n')
}
