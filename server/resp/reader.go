package resp

import (
	"bytes"
	"math/bits"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// Command is one request.
type Command struct {
	Args [][]byte // the name, then the arguments; valid until the next call of Next, Keep, Feed or Release
	Raw  []byte   // the request as RESP multibulk, ready to be forwarded (an inline one is encoded anew); valid as long
}

// Reader cuts the bytes of one connection into requests.
//
//	loop:  r.Feed(p)                     p is lent: nothing is copied
//	       for r.Next() answers commands execute each
//	       r.Keep()                      only now is what is left of p copied; nothing is left mostly
//
// If a request lies whole in p, its arguments are slices of p. If it was cut off, it is completed in a buffer of the
// reader's own, to which only its missing bytes are copied. The requests after it are slices of p again.
//
// The reader is a state machine over offsets. If the bytes end in the middle of a request, it remembers how far it has
// come, and goes on there. Its state does not depend on how the bytes were cut, and so its results do not either.
//
// The zero value reads with DefaultLimits. A Reader must not be copied or used by two goroutines at once. An idle one holds
// no buffer.
type Reader struct {
	in    []byte // what is being parsed: a fed slice, or a buffer of the reader's own
	start int    // offset in in of the first byte not consumed: the beginning of the request being read
	pos   int    // offset of the first byte not parsed
	seen  int    // offset up to which the line that begins at pos is known not to end; meaningless if before pos
	need  int    // bytes from pos to the end of the argument whose header has been read; 0 = a header comes next
	left  int    // arguments of the request still to come; 0 = no request begun
	owned bool   // in is a buffer of the reader's own, and rest follows it
	given bool   // a part of it is somebody else's: see Give
	next  []byte // the buffer that follows in, with as much of in[start:] as has been copied: see growAhead
	rest  []byte // fed bytes not yet looked at
	args  [][]byte
	list  [][]byte  // a list from the pools, for requests of more arguments than few holds; nil mostly
	few   [5][]byte // as many arguments as SET key value EX seconds has
	line  []byte    // the last inline request, encoded
	err   *ProtocolError

	limits  Limits
	limited bool // limits was set
}

// growSlack is what a buffer grows beyond the argument that it waits for, in bytes: so that the small arguments that
// follow a big one do not cause another copy of it.
const growSlack = 4 << 10

// SetLimits sets the bounds; they apply from the next header that is parsed.
func (r *Reader) SetLimits(l Limits) {
	l.Bulk, l.Buffer = min(l.Bulk, maxLength), min(l.Buffer, maxLength)
	l.Inline = min(l.Inline, l.Buffer)
	r.limits, r.limited = l, true
}

// Feed gives the reader the bytes that follow those of the last call. They are lent until Keep, and are not changed.
func (r *Reader) Feed(p []byte) {
	if !r.limited {
		r.SetLimits(DefaultLimits)
	}
	if r.err != nil || len(p) == 0 {
		return
	}
	if len(r.rest) > 0 || !r.owned && r.start < len(r.in) {
		r.Keep() // the caller left it out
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

// Next returns the next request; false means that more bytes are needed. An error, a *ProtocolError, is final: every
// further call answers it, and what was fed is dropped. Requests without arguments (an empty line, *0) are passed over.
func (r *Reader) Next() (Command, bool, error) {
	for r.err == nil {
		args, raw, v := r.parse()
		if v == whole {
			return Command{Args: args, Raw: raw}, true, nil
		}
		if v == more && !r.pull() {
			return Command{}, false, nil
		}
	}
	return Command{}, false, r.err
}

// Keep ends the loan of the fed slice: what is unconsumed of it is copied to a buffer of the reader's own. Where nothing is
// left, all buffers go back to the pools.
//
// After Next has answered false, what is left is the beginning of one request, which the limits bound. Before that it may be
// any number of requests; more than Limits.Buffer bytes of them are an error, which the next call of Next answers.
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
		r.hold(r.rest)
		r.rest = nil
	default:
		tail := r.in[r.start:]
		buf := getBuffer(r.room(len(tail))) // by the offsets as they are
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

// Give leaves raw, that of the last command, to the caller for good, and reports whether it could. It can if the command is
// so long that it has a buffer of its own, which no pool takes back.
func (r *Reader) Give(raw []byte) bool {
	at := r.start - len(raw)
	if !r.owned || cap(r.in) <= 1<<maxBufferBits || len(raw) <= cap(r.in)/2 || at < 0 || &r.in[at] != &raw[0] {
		return false
	}
	r.given = true
	return true
}

// Buffered returns how many bytes have been fed and not consumed by Next, those of a request that is not whole yet included.
func (r *Reader) Buffered() int { return len(r.in) - r.start + len(r.rest) }

// Begun returns the arguments of the request that has begun, as far as they are whole. They are valid until the next call of Feed.
func (r *Reader) Begun() [][]byte { return r.args }

// Coming returns the length of the argument that has begun; 0 if none has.
func (r *Reader) Coming() int { return max(0, r.need-len(crlf)) }

// Divert takes over the argument that has begun, and returns what has come of it. The reader goes on with an empty one in its place, so the bytes that are fed next are those behind the
// argument. It is to be called after Keep, where Lacks is not 0.
func (r *Reader) Divert() (begun []byte) {
	begun = r.in[r.pos:]
	size := r.need - len(crlf)
	head := r.pos - len("$") - digits(size) - len(crlf)
	r.in, r.next = append(r.in[:head], "$0\r\n"...), nil
	r.pos, r.need, r.seen = len(r.in), len(crlf), 0
	return begun
}

// Lacks returns how many bytes are still to come of the argument that has begun; 0 if none has.
func (r *Reader) Lacks() int {
	if r.need == 0 {
		return 0
	}
	return max(0, r.pos+r.need-len(r.in)-len(r.rest))
}

// Release gives all buffers back and forgets what was fed, an error included: the reader is as new, but keeps its limits.
func (r *Reader) Release() {
	r.dropOwned()
	r.dropList()
	if r.line != nil {
		putBuffer(r.line)
	}
	*r = Reader{limits: r.limits, limited: r.limited}
}

// fail makes err the answer of every further call.
func (r *Reader) fail(err *ProtocolError) verdict {
	r.Release()
	r.err = err
	return failed
}

// pull makes more bytes available to parse; false means that there are none. It is called where the bytes of in end in the
// middle of a request, or with it. Of rest it copies what the request surely needs and at most the line that follows;
// once in is consumed, parsing goes on in rest itself.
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
		// A line: the most that may be needed is its longest length, a byte to see that it is longer, and the byte after '\r'.
		missing = max(r.limits.Inline, maxHeaderBytes) + 2 - (len(r.in) - r.pos)
		if i := bytes.IndexByte(rest[:min(missing, len(rest))], '\n'); i >= 0 {
			missing = i + 1
		}
	}
	missing = min(missing, len(rest))
	r.hold(rest[:missing])
	r.rest = rest[missing:]
	return true
}

// hold appends p to the reader's own buffer, which it makes larger where need be: by a quarter of what is held at least, so that all
// the copying of a request that grows is a few times its length.
func (r *Reader) hold(p []byte) {
	if len(r.in)+len(p) <= cap(r.in) {
		r.in = append(r.in, p...)
		r.growAhead(len(p))
		return
	}
	live := r.in[r.start:]
	old := r.in
	fits := !r.given && len(live)+len(p) <= cap(old)/2 // then moving what is live to the front is cheap in the long run
	buf := old[:0]
	switch {
	case fits:
	case len(live)+len(p) <= cap(r.next):
		buf = r.next
	default:
		buf = getBuffer(r.room(len(live) + len(p)))
	}
	buf = append(longcopy.Append(buf, live[len(buf):]), p...) // which copies correctly where live overlaps the front
	r.next = nil
	r.pos, r.seen = r.pos-r.start, r.seen-r.start
	r.in, r.start, r.given = buf, 0, false
	r.rebase()
	if !fits {
		putBuffer(old)
	}
}

// growAhead copies a long request to its next buffer bit by bit, while the last quarter of this one is filled. To copy 256 MB at once would hold up the loop for a second. came is how
// many bytes have just been added.
func (r *Reader) growAhead(came int) {
	const pace = 4 // bytes copied for each that comes
	if cap(r.in) <= 1<<maxBufferBits || r.start > 0 || r.pos+r.need <= cap(r.in) || len(r.in) < cap(r.in)-cap(r.in)/pace {
		return
	}
	if r.next == nil {
		r.next = getBuffer(r.room(cap(r.in)))
	}
	r.next = longcopy.Append(r.next, r.in[len(r.next):min(len(r.in), len(r.next)+pace*came)])
}

// room returns the size of the buffer in which to hold n bytes that have arrived: twice as much, but not beyond the argument
// that is waited for, nor the limit. A header alone thus commits nothing: memory follows what has arrived. Where that argument ends
// soon, others may follow, and it is a quarter more: a request of many arguments must not be copied for each of them.
// A request of thousands of short arguments doubles its buffer, because each move also rewrites all of them.
func (r *Reader) room(n int) int {
	size := 2 * n
	if manyShort := len(r.args) > 1<<maxArgsBits && r.need < growSlack; r.need > 0 && !manyShort {
		size = min(size, max(r.pos-r.start+r.need+growSlack, n+n/4))
	}
	size = min(size, r.limits.Buffer+maxHeaderBytes+growSlack)
	if size <= 1<<maxBufferBits {
		size = 1 << (bits.Len(uint(size)) - 1) // a size class, and not the one above
	}
	return max(n, size)
}

// rebase lets the arguments read so far point into in again after the request has moved there. Where they lie follows from
// their lengths, because a number has one spelling only.
func (r *Reader) rebase() {
	if r.left == 0 {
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

// dropOwned gives the reader's own buffer back; in and rest are empty then.
func (r *Reader) dropOwned() {
	if r.owned {
		putBuffer(r.in)
		if cap(r.in) > 1<<maxBufferBits { // else what is left of the last arguments would keep it alive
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
