package command

import (
	"slices"
	"strconv"
)

// With a negative count, SRANDMEMBER, ZRANDMEMBER and HRANDFIELD may repeat elements, so the reply can dwarf the key.

// Limits on the count and the bytes of a reply with repeats. Without them, as in Redis, one reply could exhaust memory.
const (
	MaxRandomCount = 1 << 20
	maxRandomBytes = MaxString

	RandomCountNote = "Fails if `count` is below -1048576, or if a negative `count` would return more than 512 MB."
)

// randomReply builds a reply with repeats. Long strings are copied in last, so an oversized reply is rejected before it
// takes memory, and the output grows only once. The strings must stay valid until then, as they do under the latch.
type randomReply struct {
	active   bool
	start    int // offset of the reply in the output
	deferred []deferredString
	bytes    int // total length of the deferred strings
}

// deferredString is a string to insert at an offset of the output.
type deferredString struct {
	at int
	p  []byte
}

// minDeferredLen is the length from which a string is copied in last.
const minDeferredLen = 4 << 10

// BeginRandomReply makes [Ctx.ReplyElement] defer long strings.
func BeginRandomReply(c *Ctx) {
	c.random = randomReply{active: true, start: len(c.Out.B)}
}

// RandomReplyFits reports whether the reply may go on.
func RandomReplyFits(c *Ctx) bool {
	return len(c.Out.B)-c.random.start+c.random.bytes <= maxRandomBytes
}

// EndRandomReply inserts the deferred strings, or replaces an oversized reply with an error.
func EndRandomReply(c *Ctx) {
	d, fit := c.random, RandomReplyFits(c)
	c.random = randomReply{}
	if !fit {
		c.Out.B = c.Out.B[:d.start]
		c.Out.Error(ErrCountRepeats)
		return
	}
	if !c.Out.Admits(d.bytes) {
		return
	}
	end := len(c.Out.B)
	c.Out.B = slices.Grow(c.Out.B, d.bytes)[:end+d.bytes]
	to := len(c.Out.B)
	for _, s := range slices.Backward(d.deferred) {
		to -= copy(c.Out.B[to-(end-s.at):], c.Out.B[s.at:end])
		to -= copy(c.Out.B[to-len(s.p):], s.p)
		end = s.at
	}
}

// add writes the framing of a bulk string, and defers its contents.
func (r *randomReply) add(c *Ctx, p []byte) {
	c.Out.B = append(strconv.AppendInt(append(c.Out.B, '$'), int64(len(p)), 10), '\r', '\n')
	r.deferred = append(r.deferred, deferredString{len(c.Out.B), p})
	r.bytes += len(p)
	c.Out.B = append(c.Out.B, '\r', '\n')
}
