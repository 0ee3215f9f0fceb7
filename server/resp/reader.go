package resp

import (
	"bytes"
	"math/bits"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// Command is one request.
type Command struct {
	Args [][]byte // the name, then the arguments; valid until the next call of Next, Keep, Feed or Release
	Raw  []byte   // the request in multibulk form, even if it was inline; valid as long as Args
}

// Reader is an incremental, zero-copy parser for the requests of one connection. After each socket read, call:
//
//	r.Feed(p)  // borrows p
//	r.Next()   // repeatedly, until it returns false
//	r.Keep()   // copies the unconsumed rest of p, usually nothing
//
// The arguments of a request that lies entirely in p alias p. A request split across reads is completed in an internal
// buffer, and the following ones alias p again. The results do not depend on how the input is fragmented.
//
// The zero value uses DefaultLimits. A Reader must not be copied or used concurrently. An idle one holds no buffer.
type Reader struct {
	in    []byte // the input being parsed: a fed slice or the internal buffer
	start int    // offset of the current request
	pos   int    // offset of the first byte not parsed
	seen  int    // offset up to which the line at pos has been searched for its end; unused if < pos
	need  int    // bytes from pos to the end of the argument whose header has been read; 0 = a header comes next
	left  int    // arguments of the request still to come; 0 = no request begun
	owned bool   // r.in is the internal buffer; the input continues in r.rest
	given bool   // Give handed part of r.in to the caller, so it must not be overwritten
	skims bool   // see Skim; args is then the name, followed by scratch space
	next  []byte // the larger buffer that growAhead fills to replace r.in
	rest  []byte // fed bytes not yet examined
	args  [][]byte
	list  [][]byte  // pooled backing store of r.args if r.few is too small; usually nil
	few   [5][]byte // backing store of args; enough for SET key value EX seconds
	line  []byte    // the last inline request, re-encoded in multibulk form
	err   *ProtocolError

	limits    Limits
	limitsSet bool // SetLimits has been called
}

// growSlack is extra capacity after a large argument, in bytes, so that small arguments after it cause no further copy.
const growSlack = 4 << 10

// SetLimits sets the bounds; they apply from the next header that is parsed.
func (r *Reader) SetLimits(l Limits) {
	l.Bulk, l.Buffer = min(l.Bulk, maxLength), min(l.Buffer, maxLength)
	l.Inline = min(l.Inline, l.Buffer)
	r.limits, r.limitsSet = l, true
}

// Feed supplies the next bytes of input. The reader borrows p until Keep, and does not modify it.
func (r *Reader) Feed(p []byte) {
	if !r.limitsSet {
		r.SetLimits(DefaultLimits)
	}
	if r.err != nil || len(p) == 0 {
		return
	}
	if len(r.rest) > 0 || !r.owned && r.start < len(r.in) {
		r.Keep() // the caller omitted Keep
		if r.err != nil {
			return
		}
	}
	if r.start < len(r.in) {
		r.rest = p
		return
	}
	r.dropOwned()
	r.in = p
}

// Next returns the next request, or false if it needs more input. It skips empty requests (a blank line, *0). An error
// is a *ProtocolError and is sticky: all further input is dropped.
func (r *Reader) Next() (Command, bool, error) {
	args, raw, err := r.NextArgs()
	return Command{Args: args, Raw: raw}, args != nil, err
}

// NextArgs is like [Reader.Next], but returns the fields of the Command, or nil. They stay in registers.
func (r *Reader) NextArgs() (args [][]byte, raw []byte, err error) {
	for r.err == nil {
		args, raw, v := r.parse()
		if v == complete {
			if r.skims {
				args, r.skims, r.next = args[:1], false, nil
			}
			return args, raw, nil
		}
		if v == needMore && !r.pull() {
			return nil, nil, nil
		}
	}
	return nil, nil, r.err
}

// Keep copies the unconsumed input to the internal buffer, so that the caller can reuse the fed slice. If there is
// none, it returns all buffers to the pools.
//
// If Keep is called before Next has returned false, any number of requests may remain. More than Limits.Buffer bytes of
// them make the next call of Next fail.
func (r *Reader) Keep() {
	if r.owned && r.start == len(r.in) {
		rest := r.rest
		r.dropOwned()
		r.in = rest
	}
	held := r.Buffered()
	if held > r.limits.Buffer+maxHeaderBytes+growSlack {
		r.fail(errBufferFull)
		return
	}
	switch {
	case held == 0:
		r.in, r.start, r.pos, r.seen = nil, 0, 0, 0
	case r.owned:
		r.appendOwned(r.rest)
		r.rest = nil
	default:
		tail := r.in[r.start:]
		buf := getBuffer(r.bufferSize(len(tail))) // must precede the update of the offsets
		r.pos, r.seen = r.pos-r.start, r.seen-r.start
		r.in, r.start = append(buf, tail...), 0
		r.owned = true
		r.rebase()
	}
	if r.line != nil {
		putBuffer(r.line)
		r.line = nil
	}
	if r.left == 0 {
		r.args = nil
		clear(r.few[:])
		r.dropList()
	}
}

// Give transfers ownership of raw, the last Command.Raw, to the caller, and reports whether it could. That requires a
// command large enough to have its own unpooled buffer.
func (r *Reader) Give(raw []byte) bool {
	at := r.start - len(raw)
	if !r.owned || cap(r.in) <= 1<<maxBufferBits || len(raw) <= cap(r.in)/2 || at < 0 || &r.in[at] != &raw[0] {
		return false
	}
	r.given = true
	return true
}

// Buffered returns the number of fed bytes that Next has not returned, including an incomplete request.
func (r *Reader) Buffered() int { return len(r.in) - r.start + len(r.rest) }

// Capacity returns the size of the reader's own buffers.
func (r *Reader) Capacity() int {
	if !r.owned {
		return 0
	}
	return cap(r.in) + cap(r.next)
}

// Begun returns the complete arguments of the partly received request. They are valid until the next Feed.
func (r *Reader) Begun() [][]byte { return r.args }

// Coming returns the total length of the partly received argument, or 0 if there is none.
func (r *Reader) Coming() int { return max(0, r.need-len(crlf)) }

// Divert hands the partly received argument over to the caller, and returns its bytes so far. The reader substitutes an
// empty argument, so the caller must not feed the rest of it. Call Divert only after Keep, and if Lacks is not 0.
func (r *Reader) Divert() (begun []byte) {
	begun = r.in[r.pos:]
	size := r.need - len(crlf)
	head := r.pos - len("$") - digits(size) - len(crlf)
	r.in, r.next = append(r.in[:head], "$0\r\n"...), nil
	r.pos, r.need, r.seen = len(r.in), len(crlf), 0
	return begun
}

// Skim stops collecting the arguments of the partly received request, because a list of millions takes long to grow.
// Next returns it with a complete Raw, and only its name in Args. Call Skim only after Keep, and if Begun is not empty.
// Do not call Begun or Divert again for that request.
func (r *Reader) Skim() {
	r.few[0] = bytes.Clone(r.args[0])
	r.args, r.skims = r.few[:1], true
	r.dropList()
}

// Lacks returns the number of missing bytes of the partly received argument, or 0 if there is none.
func (r *Reader) Lacks() int {
	if r.need == 0 {
		return 0
	}
	return max(0, r.pos+r.need-len(r.in)-len(r.rest))
}

// Release frees the buffers and resets the reader, including any error, but keeps its limits.
func (r *Reader) Release() {
	r.dropOwned()
	r.dropList()
	if r.line != nil {
		putBuffer(r.line)
	}
	*r = Reader{limits: r.limits, limitsSet: r.limitsSet}
}

// fail drops all input and makes err sticky.
func (r *Reader) fail(err *ProtocolError) parseStatus {
	r.Release()
	r.err = err
	return failed
}

// pull makes more of r.rest available when r.in is exhausted, and reports whether there was any. It copies only what
// must belong to the current request. Between requests, it switches to r.rest without copying.
func (r *Reader) pull() bool {
	if len(r.rest) == 0 {
		return false
	}
	rest := r.rest
	if r.start == len(r.in) {
		r.dropOwned()
		r.in = rest
		return true
	}
	missing := r.pos + r.need - len(r.in)
	if r.need == 0 {
		// A line needs at most its length limit, one byte to detect an excess, and the byte after '\r'.
		missing = max(r.limits.Inline, maxHeaderBytes) + 2 - (len(r.in) - r.pos)
		if i := bytes.IndexByte(rest[:min(missing, len(rest))], '\n'); i >= 0 {
			missing = i + 1
		}
	}
	later := min(r.left-1, len(rest)) * len("$0\r\n\r\n") // the later arguments are at least this long
	missing = min(max(missing, later), len(rest))
	r.appendOwned(rest[:missing])
	r.rest = rest[missing:]
	return true
}

// appendOwned appends p to the internal buffer. The buffer grows by at least a quarter, so the total copying is linear.
func (r *Reader) appendOwned(p []byte) {
	if len(r.in)+len(p) <= cap(r.in) {
		r.in = append(r.in, p...)
		r.growAhead(len(p))
		return
	}
	live := r.in[r.start:]
	old := r.in
	fits := !r.given && len(live)+len(p) <= cap(old)/2 // then compacting in place has low amortized cost
	buf := old[:0]
	switch {
	case fits:
	case len(live)+len(p) <= cap(r.next):
		buf = r.next
	default:
		buf = getBuffer(r.bufferSize(len(live) + len(p)))
	}
	buf = append(longcopy.Append(buf, live[len(buf):]), p...) // live may overlap buf
	r.next = nil
	if !fits && !r.given {
		longcopy.Discard(old) // or a large request would leave twice its size as garbage
	}
	r.pos, r.seen = r.pos-r.start, r.seen-r.start
	r.in, r.start, r.given = buf, 0, false
	r.rebase()
	if !fits {
		putBuffer(old)
	}
}

// growAhead copies a large request to its next buffer incrementally, while the last quarter of r.in fills. Copying 256
// MB at once would stall the event loop for a second. added is the number of bytes just appended.
func (r *Reader) growAhead(added int) {
	const pace = 4 // bytes copied per byte received
	if cap(r.in) <= 1<<maxBufferBits || r.start > 0 || r.pos+r.need <= cap(r.in) && !r.skims || len(r.in) < cap(r.in)-cap(r.in)/pace {
		return
	}
	if r.next == nil {
		r.next = getBuffer(r.bufferSize(cap(r.in)))
	}
	r.next = longcopy.Append(r.next, r.in[len(r.next):min(len(r.in), len(r.next)+pace*added)])
}

// bufferSize returns the capacity to allocate for n received bytes. It is at most 2n, so a header alone commits no
// memory. It stops at the end of the current argument, but grows by at least a quarter, to avoid one copy per argument.
// With thousands of short arguments it always doubles, because each move also rebases them all.
func (r *Reader) bufferSize(n int) int {
	size := 2 * n
	if manyShort := (r.skims || len(r.args) > 1<<maxArgsBits) && r.need < growSlack; r.need > 0 && !manyShort {
		size = min(size, max(r.pos-r.start+r.need+growSlack, n+n/4))
	}
	size = min(size, r.limits.Buffer+maxHeaderBytes+growSlack)
	if size <= 1<<maxBufferBits {
		size = 1 << (bits.Len(uint(size)) - 1) // round down to a size class
	}
	return max(n, size)
}

// rebase repoints the parsed arguments after the request has moved within or to r.in. Their offsets follow from their
// lengths, because each number has a unique encoding.
func (r *Reader) rebase() {
	if r.left == 0 || r.skims {
		return
	}
	const around = len("$\r\n") // a header without its number
	at := r.start + around + digits(r.left+len(r.args))
	for i, a := range r.args {
		at += around + digits(len(a))
		end := at + len(a)
		r.args[i] = r.in[at:end:end]
		at = end + len(crlf)
	}
}

// dropOwned frees the internal buffer, and empties r.in and r.rest.
func (r *Reader) dropOwned() {
	if r.owned {
		putBuffer(r.in)
		if cap(r.in) > 1<<maxBufferBits { // stale arguments would keep the large buffer alive
			clear(r.few[:])
			clear(r.list[:cap(r.list)])
		}
		r.owned, r.given = false, false
	}
	r.in, r.next, r.rest, r.start, r.pos, r.seen = nil, nil, nil, 0, 0, 0
}

func (r *Reader) dropList() {
	if r.list != nil {
		putArgs(r.list)
		r.list = nil
	}
}
