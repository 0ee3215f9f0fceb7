package netloop

import (
	"github.com/ringcache/ringcache/internal/longcopy"
)

// Output buffers come from the loop's pool, and return to it once they are written.
//
// A command appends its reply before anybody knows the size. If append had to grow Out, it would allocate. So a handler
// runs its requests in one buffer that suits nearly any reply, and that stays in the CPU cache because all connections
// use it in turn.
//
// A backlog is a chain of blocks, and is never copied to grow.
//
// Rejected: sizing each connection's buffer by its recent output, which fails whenever reply sizes vary.

// Sizes of output, in bytes.
const (
	// minOutput is the least capacity that Reserve provides, enough for a typical pipeline.
	minOutput = 4 << 10
	// MediumOutput is worth a write of its own: by the end of the batch, it would have left the CPU cache.
	MediumOutput = 32 << 10
	// RelayOutput is how much output for another node is written in the middle of a batch.
	RelayOutput = 64 << 10
	// LargeOutput is the highest threshold of [Conn.FlushIfLarge]. Larger writes save little, and miss the CPU cache.
	LargeOutput = 128 << 10
	// MaxReply is the longest reply that fits after [Conn.BeginReplies]. Longer strings are sent zero-copy.
	MaxReply = 256 << 10
	// blockBytes is the size from which a backlog continues in a new block.
	blockBytes = 64 << 10
	// workBytes is the capacity of Out after BeginReplies.
	workBytes = LargeOutput + MaxReply
)

// Reserve ensures capacity for n more bytes in Out. It may replace Out, which invalidates earlier slices of it, and
// offsets into it.
func (c *Conn) Reserve(n int) {
	if cap(c.Out)-len(c.Out) < n {
		c.grow(n)
	}
}

// grow is the slow path of Reserve, split off so that the fast path is inlined.
func (c *Conn) grow(n int) {
	if c.endsBlock() {
		c.seal()
		n = max(n, blockBytes)
	}
	c.Out = c.loop.pool.Grow(c.Out, max(n, minOutput-len(c.Out)))
}

// endsBlock reports whether Out is a backlog that is too long to be copied. Output that can be written at once stays
// in one buffer, because each block takes a system call.
func (c *Conn) endsBlock() bool {
	backlogged := c.blocked || c.zeroCopy != nil
	return backlogged && len(c.Out) >= blockBytes && !c.closed
}

// Append adds p to the output. Unlike Reserve, it leaves no part of a block unused. Call Dirty afterwards.
func (c *Conn) Append(p []byte) {
	if free := cap(c.Out) - len(c.Out); free < len(p) {
		if c.endsBlock() {
			c.Out, p = append(c.Out, p[:free]...), p[free:]
		}
		c.grow(len(p))
	}
	c.Out = longcopy.Append(c.Out, p)
}

// BeginReplies gives Out capacity for replies of unknown size, unless it has a backlog. The handler must call
// FlushIfLarge after each request, and EndReplies after the last. All three may reallocate Out.
func (c *Conn) BeginReplies() {
	if len(c.Out) < LargeOutput && !c.blocked && c.zeroCopy == nil {
		c.Reserve(workBytes - len(c.Out))
	}
}

// EndReplies writes output of MediumOutput bytes or more, and moves a short remainder to a buffer of its own size.
func (c *Conn) EndReplies() {
	c.flushFrom(MediumOutput)
	if work := c.Out; cap(work) >= workBytes && len(work)-c.sent <= MaxReply {
		c.Out = c.loop.pool.Append(nil, work[c.sent:])
		c.base, c.sent = c.base+int64(c.sent), 0
		c.loop.pool.Put(work)
	}
}

// FlushIfLarge writes the output now if it has threshold bytes, and reports whether it had. So large replies reuse one
// cached buffer, instead of accumulating until the batch ends.
func (c *Conn) FlushIfLarge(threshold int) bool {
	if len(c.Out)-c.sent < threshold && c.zeroCopy == nil {
		return false
	}
	c.flushEarly(threshold)
	return true
}

// flushEarly is the slow path of FlushIfLarge.
func (c *Conn) flushEarly(threshold int) {
	if c.flushFrom(threshold); len(c.Out) >= workBytes && c.endsBlock() { // append has grown it, and would again
		c.seal()
	}
	if c.zeroCopy == nil || len(c.Out) > 0 {
		c.BeginReplies()
		c.Reserve(MediumOutput) // so that a backlog grows through the pool too
	}
}

// flushFrom writes the output before the end of the batch, if at least size bytes may be written.
func (c *Conn) flushFrom(size int) {
	ending := c.closing || c.eof || c.closed
	if c.writableLen()-c.sent >= size && !c.blocked && !ending {
		c.flush()
	}
}

// relayInterval is how many bytes of input a batch takes between two calls of relay.
const relayInterval = 64 << 10

// relay passes the output of a long batch on to other nodes. They then work while this node reads on, and the same few
// buffers carry all the bytes. No handler may be running.
func (l *Loop) relay() {
	l.unrelayed = 0
	if l.opts.Relay != nil {
		l.opts.Relay(l)
	}
	for _, c := range l.dirty {
		if c.ln == nil {
			c.flushFrom(RelayOutput)
		}
	}
}
