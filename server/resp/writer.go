package resp

import (
	"strconv"

	"github.com/tidwall/redcon"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/longcopy"
)

// Writer appends replies to B, in RESP3 if Proto is 3 and otherwise in RESP2, to which it maps RESP3 types as Redis 7
// does. The caller owns B. To write an aggregate, write its header and then each element.
type Writer struct {
	B     []byte
	Proto int
	Meter Meter // nil lets B grow without limit
}

// Meter decides whether a long reply may grow. A Writer asks it before each string that takes B beyond 1 MB, and omits
// the string if the Meter refuses. Whoever sets the Meter must then discard the reply.
type Meter interface {
	// Reserve returns b or a copy of it to which n bytes may be appended, or b and false.
	Reserve(b []byte, n int) (_ []byte, ok bool)
}

// meteredLen is the length of B in bytes from which a Writer asks its Meter.
const meteredLen = 1 << 20

// Admits reports whether n more bytes may be appended to B.
func (w *Writer) Admits(n int) bool { return len(w.B)+n <= meteredLen || w.askMeter(n) }

func (w *Writer) askMeter(n int) (ok bool) {
	if w.Meter == nil {
		return true
	}
	w.B, ok = w.Meter.Reserve(w.B, n)
	return ok
}

// OK writes +OK.
func (w *Writer) OK() { w.B = redcon.AppendOK(w.B) }

// Simple writes a simple string; line ends in it become spaces.
func (w *Writer) Simple(s string) { w.B = redcon.AppendString(w.B, s) }

// Error writes an error: s is its code and text without the leading '-'; line ends in it become spaces.
func (w *Writer) Error(s string) { w.B = redcon.AppendError(w.B, s) }

// ErrorBytes is [Writer.Error] for a text in bytes.
func (w *Writer) ErrorBytes(s []byte) {
	w.B = append(w.B, '-')
	at := len(w.B)
	w.B = append(w.B, s...)
	for i, c := range w.B[at:] {
		if c == '\r' || c == '\n' {
			w.B[at+i] = ' '
		}
	}
	w.B = append(w.B, '\r', '\n')
}

// Int writes an integer.
func (w *Writer) Int(n int64) { w.B = redcon.AppendInt(w.B, n) }

// Bulk writes a bulk string. A nil b is an empty string, not a null.
func (w *Writer) Bulk(b []byte) {
	if w.Admits(len(b)) {
		w.B = append(longcopy.Append(appendHeader(w.B, '$', len(b)), b), '\r', '\n')
	}
}

// AppendCommand appends args as an array of bulk strings, which is the encoding of a request.
func AppendCommand(dst []byte, args [][]byte) []byte {
	w := Writer{B: dst}
	w.Array(len(args))
	for _, arg := range args {
		w.Bulk(arg)
	}
	return w.B
}

// BulkHead writes the header of a bulk string. The caller must append the n bytes and CRLF.
func (w *Writer) BulkHead(n int) { w.header('$', n) }

// BulkString is [Writer.Bulk] for a string.
func (w *Writer) BulkString(s string) {
	if w.Admits(len(s)) {
		w.B = redcon.AppendBulkString(w.B, s)
	}
}

// BulkInt writes n in decimal as a string.
func (w *Writer) BulkInt(n int64) {
	var buf [20]byte // the longest int64: a sign and 19 digits
	if w.Admits(len(buf)) {
		w.B = redcon.AppendBulk(w.B, strconv.AppendInt(buf[:0], n, 10))
	}
}

// Null writes a null, which in RESP2 is a null bulk string.
func (w *Writer) Null() {
	if w.Proto == 3 {
		w.B = append(w.B, "_\r\n"...)
		return
	}
	w.B = redcon.AppendNull(w.B)
}

// NullArray writes a null, which in RESP2 is a null array.
func (w *Writer) NullArray() {
	if w.Proto == 3 {
		w.B = append(w.B, "_\r\n"...)
		return
	}
	w.B = append(w.B, "*-1\r\n"...)
}

// Array writes the header of an array of n elements.
func (w *Writer) Array(n int) { w.B = redcon.AppendArray(w.B, n) }

// Map writes the header of a map of n key-value pairs, which in RESP2 is an array of 2n elements.
func (w *Writer) Map(n int) {
	if w.Proto == 3 {
		w.header('%', n)
		return
	}
	w.Array(2 * n)
}

// Set writes the header of a set of n elements, which in RESP2 is an array.
func (w *Writer) Set(n int) { w.header3('~', n) }

// Push writes the header of a push message of n elements, which in RESP2 is an array.
func (w *Writer) Push(n int) { w.header3('>', n) }

// Attribute writes the header of n attribute pairs. In RESP2 it returns false, and the caller must omit the pairs.
func (w *Writer) Attribute(n int) bool {
	if w.Proto != 3 {
		return false
	}
	w.header('|', n)
	return true
}

// InsertArray inserts an array header at offset at of B, after its n elements were written. It moves those bytes, so
// use it only for short or rare replies.
func (w *Writer) InsertArray(at, n int) {
	end := len(w.B)
	w.Array(n)
	w.insert(at, end)
}

// InsertSet is InsertArray for a set.
func (w *Writer) InsertSet(at, n int) {
	end := len(w.B)
	w.Set(n)
	w.insert(at, end)
}

// InsertBulk wraps B[at:] in a bulk string, so that a string can be built in place. It moves those bytes once.
func (w *Writer) InsertBulk(at int) {
	end := len(w.B)
	w.header('$', end-at)
	w.insert(at, end)
	w.B = append(w.B, '\r', '\n')
}

// insert moves the header in B[end:] to offset at.
func (w *Writer) insert(at, end int) {
	head := len(w.B) - end
	var buf [24]byte // the longest header: type, 20 digits, line end
	copy(buf[:], w.B[end:])
	copy(w.B[at+head:], w.B[at:end])
	copy(w.B[at:], buf[:head])
}

// Double writes a floating-point number: see [decimal.Append]. In RESP2, a string.
func (w *Writer) Double(f float64) {
	var buf [decimal.MaxLen]byte
	s := decimal.Append(buf[:0], f)
	if w.Proto != 3 {
		w.Bulk(s)
		return
	}
	w.B = append(w.B, ',')
	w.B = append(w.B, s...)
	w.B = append(w.B, '\r', '\n')
}

// Bool writes a boolean, which in RESP2 is :1 or :0.
func (w *Writer) Bool(v bool) {
	switch {
	case w.Proto == 3 && v:
		w.B = append(w.B, "#t\r\n"...)
	case w.Proto == 3:
		w.B = append(w.B, "#f\r\n"...)
	case v:
		w.Int(1)
	default:
		w.Int(0)
	}
}

// BigNumber writes an integer of any size, given in decimal. In RESP2, a string.
func (w *Writer) BigNumber(decimal string) {
	if w.Proto != 3 {
		w.BulkString(decimal)
		return
	}
	w.B = append(w.B, '(')
	w.B = append(w.B, decimal...)
	w.B = append(w.B, '\r', '\n')
}

// Verbatim writes a verbatim string, or in RESP2 a bulk string. format, such as "txt", is cut or padded to three bytes.
func (w *Writer) Verbatim(format, text string) {
	if w.Proto != 3 {
		w.BulkString(text)
		return
	}
	const prefix = 4 // the format and a colon
	w.header('=', len(text)+prefix)
	for i := range prefix - 1 {
		if i < len(format) {
			w.B = append(w.B, format[i])
		} else {
			w.B = append(w.B, ' ')
		}
	}
	w.B = append(w.B, ':')
	w.B = append(w.B, text...)
	w.B = append(w.B, '\r', '\n')
}

// Raw appends bytes that are RESP already.
func (w *Writer) Raw(p []byte) { w.B = append(w.B, p...) }

// header3 writes the header of a RESP3 aggregate, or of an array in RESP2.
func (w *Writer) header3(kind byte, n int) {
	if w.Proto == 3 {
		w.header(kind, n)
		return
	}
	w.Array(n)
}

func (w *Writer) header(kind byte, n int) { w.B = appendHeader(w.B, kind, n) }

func appendHeader(dst []byte, kind byte, n int) []byte {
	switch n := uint(n); {
	case n < 10:
		return append(dst, kind, byte('0'+n), '\r', '\n')
	case n < 100:
		return append(dst, kind, byte('0'+n/10), byte('0'+n%10), '\r', '\n')
	}
	dst = append(dst, kind)
	dst = strconv.AppendInt(dst, int64(n), 10)
	return append(dst, '\r', '\n')
}
