package command

import (
	"slices"
	"strconv"
)

// Elements that are drawn at random may repeat, so such a reply can be far longer than everything that the key holds.

// randomMost limits how many members SRANDMEMBER and ZRANDMEMBER draw, and how many fields HRANDFIELD draws, if they may
// repeat. Otherwise one reply could take all memory, as it can in Redis. randomBytes limits the length of the reply.
const (
	randomMost  = 1 << 20
	randomBytes = maxString
)

// draws is such a reply while it is made. Long strings are copied into it last. So a reply that gets too long is refused
// before it has taken any memory, and otherwise the output grows only once. Until then, the bytes of the strings must stay
// where they are, as they do under the key's lock.
type draws struct {
	on    bool // one is being made
	start int  // of the reply in the output
	late  []lateString
	bytes int // of them all
}

// lateString belongs in front of an offset of the output.
type lateString struct {
	at int
	p  []byte
}

// lateFrom is the length in bytes from which on a string is copied last.
const lateFrom = 4 << 10

// beginDraws has [Ctx.element] keep back long strings.
func beginDraws(c *Ctx) {
	c.draws = draws{on: true, start: len(c.Out.B)}
}

// drawsFit reports whether the reply is not too long yet.
func drawsFit(c *Ctx) bool { return len(c.Out.B)-c.draws.start+c.draws.bytes <= randomBytes }

// endDraws completes the reply, or replaces it by an error.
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

// add replies a string whose bytes come later.
func (d *draws) add(c *Ctx, p []byte) {
	c.Out.B = append(strconv.AppendInt(append(c.Out.B, '$'), int64(len(p)), 10), '\r', '\n')
	d.late = append(d.late, lateString{len(c.Out.B), p})
	d.bytes += len(p)
	c.Out.B = append(c.Out.B, '\r', '\n')
}
