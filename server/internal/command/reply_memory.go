package command

import (
	"math"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Memory of long replies.
//
// The memory ledger learns of a reply only when it is complete, and a single one can exceed the container. So the
// writer of a read asks a meter before it lets a long reply grow. The meter counts the bytes that are really written,
// and returns each outgrown buffer to the operating system while it copies it, so growth leaves no garbage. Once it
// refuses, the writer drops all further strings. The handler need not notice: its reply is replaced by an error.
//
// The reply of a write reports an effect, so its meter never refuses. Instead, each write that returns stored values
// asks RejectReply for their size before it changes anything. TestWritesAskBeforeReturningValues lists them all.
//
// Rejected: estimating a reply from the size of its key, which would refuse replies that fit; and running a read twice
// to measure it, which would count its keys twice and double its time.

// ErrNoMemoryForReply answers a command whose reply does not fit in addition to this node's keys.
const ErrNoMemoryForReply = "OOM the reply does not fit into the free memory of this node"

// NoMemoryReply is that error as a reply.
const NoMemoryReply = "-" + ErrNoMemoryForReply + "\r\n"

// minRefusedReply is the size in bytes up to which a reply always fits. The ledger's admission bounds their sum.
const minRefusedReply = 4 << 20

const (
	// claimStep is how many bytes a reply claims ahead, so that it need not ask for each element.
	claimStep = 256 << 10
	// replySlack is the capacity in bytes that a long reply keeps for headers and numbers, which are not metered.
	replySlack = 64 << 10
	// replyMargin is claimed besides, in bytes, so that a reply that has just fitted does not cost its client the
	// connection.
	replyMargin = 1 << 20
	// transactionMarginDivisor has a transaction's reads leave a share of the memory for the replies of its writes.
	transactionMarginDivisor = 3
	// prefixDivisor says from which share of the output before it a reply gets a buffer from the meter.
	prefixDivisor = 4
	// partCopies is how often a reply is in memory if it is only a part: as it was written, as it waits, and joined.
	partCopies = 3
)

// ReplyMemory is the memory of the replies that a node is building. It is safe for concurrent use.
type ReplyMemory struct {
	Ledger interface {
		Headroom() int64    // returns how many more bytes fit in addition to the keys
		Keeps(n int64) bool // reports whether n more bytes would cost no client its connection
		CollectFor(n int64) // frees garbage in the background, if n more bytes need its memory
	}
	claimed atomic.Int64 // by all unfinished replies
}

// replyMemory returns nil if the node does not limit replies.
func (c *Ctx) replyMemory() *ReplyMemory {
	if node, ok := c.Node.(interface{ ReplyMemory() *ReplyMemory }); ok {
		return node.ReplyMemory()
	}
	return nil
}

// ReplyFits reports whether this node can take that many more bytes for a reply.
func (c *Ctx) ReplyFits(bytes int) bool {
	if bytes <= minRefusedReply {
		return true
	}
	return int64(bytes) <= c.spareForReply()
}

// LargestReply returns the size in bytes up to which a reply fits in addition to that many bytes that the ledger does
// not know. Any goroutine may call it.
func (c *Ctx) LargestReply(otherBytes int) int {
	return int(min(max(c.spareForReply()-int64(otherBytes), minRefusedReply), math.MaxInt))
}

func (c *Ctx) spareForReply() int64 {
	m := c.replyMemory()
	if m == nil {
		return math.MaxInt64
	}
	return m.Ledger.Headroom() - m.claimed.Load()
}

// replyState is the state of a Ctx's meter.
type replyState struct {
	base    int   // offset in Out.B of the reply, or of that of the enclosing transaction
	long    bool  // the meter has been asked
	refused bool  // the reply is incomplete
	copied  int   // the most bytes of data that were copied to write the reply from
	allowed int   // the size up to which the reply may grow without a further claim
	claimed int64 // the share of ReplyMemory.claimed
	buffer  *byte // the start of the buffer that the meter has allocated, to which nothing but Out refers
}

// replyMeter is the resp.Meter of a read, and writeMeter that of a write.
type (
	replyMeter Ctx
	writeMeter Ctx
)

// Reserve implements resp.Meter.
func (m *replyMeter) Reserve(b []byte, n int) (_ []byte, ok bool) {
	c, r := (*Ctx)(m), &m.reply
	if r.refused = r.refused || !c.claimReply(len(b)+n-r.base); r.refused {
		return b, false
	}
	return r.grow(b, n), true
}

// Reserve implements resp.Meter.
func (m *writeMeter) Reserve(b []byte, n int) (_ []byte, ok bool) {
	(*Ctx)(m).claimReply(len(b) + n - m.reply.base)
	return m.reply.grow(b, n), true
}

// grow returns b or a copy of it, to which n bytes can be appended.
func (r *replyState) grow(b []byte, n int) []byte {
	size := len(b) + n - r.base
	// Behind much longer output, growth is left to append. Otherwise each reply of a pipeline would copy all before it.
	dominates := size > r.base/prefixDivisor
	if need := len(b) + n + replySlack; need > cap(b) && dominates {
		grown := longcopy.Alloc(max(need+replySlack, 2*len(b)))[:len(b)] // only written pages take memory
		if r.owns(b) {
			longcopy.Move(grown, b)
		} else {
			longcopy.Copy(grown, b)
		}
		b, r.buffer = grown, unsafe.SliceData(grown)
	}
	return b
}

func (r *replyState) owns(b []byte) bool { return r.buffer != nil && r.buffer == unsafe.SliceData(b) }

// claimReply claims the memory for a reply of size bytes, and reports whether it fits.
func (c *Ctx) claimReply(size int) bool {
	r := &c.reply
	if r.long = true; size <= r.allowed {
		return true
	}
	m := c.replyMemory()
	if r.allowed = size + claimStep; m == nil || size <= minRefusedReply {
		return true
	}
	need := max(int64(size)*int64(c.replyCopies()), int64(size)+int64(min(size, r.copied)))
	if c.mode == modeTransaction && !c.metersWrite() { // the rest of the transaction must still be answered
		need += int64(size) / transactionMarginDivisor
	}
	all := m.claimed.Add(need + replyMargin - r.claimed)
	r.claimed = need + replyMargin
	if all > m.Ledger.Headroom() {
		return false
	}
	m.Ledger.CollectFor(2 * all) // early, because the reply goes on growing meanwhile
	return true
}

// replyCopies returns how often the current reply is in memory at worst.
func (c *Ctx) replyCopies() int {
	n := 1
	if c.ReplyCopies != nil {
		n = c.ReplyCopies()
	}
	switch {
	case c.OwnsSlotLocks && !c.metersWrite() || c.Row != nil && c.Row.Route == AllPrimaries:
		return max(n, partCopies)
	case c.mode == modeScript: // the script gets a copy
		return 2
	}
	return n
}

// meterOf returns the meter for the reply of a call, or nil. A script's reply has its own limit.
func (c *Ctx) meterOf(row *Row) resp.Meter {
	mayReturnData := row.Flags&(ReadOnly|StoresResult) != 0 || row.mayReturnData()
	switch {
	case !mayReturnData || row.Flags&scripted != 0 || row.IsInternal():
		return nil
	case row.Flags&(ReadOnly|StoresResult) != 0 && row.IsReadOnly(c.Args):
		// A generated read may serve a write that expects no error. The move of a list element does expect one.
		if c.eff.generated && row.Name != "lindex" {
			return nil
		}
		return (*replyMeter)(c)
	}
	return (*writeMeter)(c)
}

func (c *Ctx) metersWrite() bool {
	_, ok := c.Out.Meter.(*writeMeter)
	return ok
}

// ElementFraming is the most bytes that a reply adds to a stored element, for its header and its score.
const ElementFraming = 48

// RejectReply replies with an error and returns true if a write cannot return its values. The handler must then return,
// having changed nothing. most bounds their size in bytes, and exact measures it if that much does not fit.
func RejectReply(c *Ctx, most int, exact func() int) bool {
	if c.MayReturn(most) {
		return false
	}
	if size := exact(); c.MayReturn(size) {
		c.Out.Admits(size) // the buffer need not grow again
		return false
	}
	c.Out.Error(ErrNoMemoryForReply)
	return true
}

// RejectBytes is RejectReply for values whose size is known.
func RejectBytes(c *Ctx, size int) bool { return RejectReply(c, size, func() int { return size }) }

// WithCopy returns the size to ask for if a write also copies the values that it returns, for example into its effect.
func WithCopy(size int) int {
	if size <= minRefusedReply {
		return size
	}
	return 2 * size
}

// MayReturn reports whether a write may add values of that size in bytes to its reply.
func (c *Ctx) MayReturn(size int) bool {
	const shortValues = 4 << 10 // bytes that are not worth a partly applied transaction, whatever precedes them
	all := len(c.Out.B) - c.reply.base + size
	return size <= shortValues || all <= minRefusedReply || !c.metersWrite() || c.Applying() || c.writeReplyFits(all)
}

// writeReplyFits reports whether the reply of a write fits with that size. A client that the ledger disconnects for it
// would lose the values too, which is better only than a transaction that is partly applied.
func (c *Ctx) writeReplyFits(size int) bool {
	m := c.replyMemory()
	if m == nil {
		return true
	}
	need := int64(size) * int64(c.replyCopies())
	if c.Request.Origin != 0 { // a margin for the client's node, which may have less
		need += int64(size) * 2 / 3
	}
	all := m.claimed.Load() - c.reply.claimed + need + replyMargin
	return all <= m.Ledger.Headroom() && (c.failsPartly() || m.Ledger.Keeps(all))
}

// ReplyBytes returns about how many bytes the reply has for an element.
func ReplyBytes(e store.Element) int {
	const header, integer = 8, 16
	if e.IsInt {
		return integer
	}
	return len(e.Str) + header
}

// endReply releases the claim of the long reply at offset start, and replaces the reply with an error if it is
// incomplete.
func (c *Ctx) endReply(start int) {
	r, b := &c.reply, c.Out.B
	if r.refused {
		if r.owns(b) {
			longcopy.Discard(b[start:])
		}
		c.Out.B = b[:start]
		c.Out.Error(ErrNoMemoryForReply)
	}
	c.releaseReply()
	if c.nested() { // the next command appends to the same buffer
		return
	}
	if b = c.Out.B; r.owns(b) {
		c.Out.B = trimmed(b)
	}
	r.long, r.buffer = false, nil
}

// trimmed drops the unused capacity of a buffer, for which the ledger would charge the client.
func trimmed(b []byte) []byte {
	if len(b) <= PreallocThreshold {
		return append([]byte(nil), b...)
	}
	return b[:len(b):min(cap(b), len(b)+replySlack)]
}

func (c *Ctx) releaseReply() {
	r := &c.reply
	if r.claimed != 0 {
		c.replyMemory().claimed.Add(-r.claimed)
	}
	r.refused, r.copied, r.allowed, r.claimed = false, 0, 0, 0
}

// allocReply returns a buffer for a reply of about size bytes, which the meter may discard.
func (c *Ctx) allocReply(size int) []byte {
	b := longcopy.Alloc(size + 2*replySlack)
	if m := c.replyMemory(); m != nil && size > minRefusedReply {
		m.Ledger.CollectFor(int64(size))
	}
	c.reply.long, c.reply.buffer = true, unsafe.SliceData(b)
	return b
}

// RejectCopy replies with an error and returns true if a read cannot copy that many bytes to write its reply from.
func RejectCopy(c *Ctx, bytes int) bool {
	if bytes <= minRefusedReply || c.Out.Meter == nil || c.metersWrite() {
		return false
	}
	if c.reply.copied, c.reply.long = bytes, true; c.ReplyFits(bytes) {
		return false
	}
	c.Out.Error(ErrNoMemoryForReply)
	return true
}

// PreallocThreshold is the size in bytes from which a reply is allocated at once, to avoid repeated copies.
const PreallocThreshold = 1 << 20

// GrowReply preallocates n more bytes of output, if n is large. It returns false if they do not fit.
func GrowReply(c *Ctx, n int) bool {
	const header = 64 // bytes of framing
	if !c.Out.Admits(n + header) {
		return false
	}
	if n > PreallocThreshold {
		c.Out.B = slices.Grow(c.Out.B, n+header)
	}
	return true
}
