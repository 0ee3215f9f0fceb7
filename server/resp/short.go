package resp

import "encoding/binary"

// A short request is a multibulk request of at most MaxShortArgs arguments, including the name, of at most 999 bytes
// each. Most requests are short, and [ParseShort] parses them without a Reader's state.
const (
	MaxShortArgs  = 9
	maxShortBulk  = 999
	maxShortBytes = len("*9\r\n") + MaxShortArgs*(len("$999\r\n\r\n")+maxShortBulk)
)

// ParseShort parses the request at the start of p into args, which then alias p. It returns their number and the
// request's length in bytes, or zeros unless p starts with a complete short request. It overwrites only the first n
// elements of args, except that a failure may set some to nil.
func ParseShort(p []byte, args *[MaxShortArgs][]byte) (n, size int) {
	if len(p) < 4 || p[0] != '*' || p[2] != '\r' || p[1]-'1' >= MaxShortArgs {
		return 0, 0
	}
	list, pos := args[:p[1]-'0'], 4
	for i := range list {
		length := 0
		if pos+len("$0\r\n\r\n") > len(p) {
			clear(list)
			return 0, 0
		}
		h := binary.LittleEndian.Uint32(p[pos : pos+4 : pos+4]) // as in Redis, the byte after '\r' is not checked
		first, second := int(uint8(h>>8)-'0'), int(uint8(h>>16)-'0')
		switch {
		case h&0x00FF00FF == '$'|'\r'<<16 && first <= 9:
			length, pos = first, pos+len("$0\r\n")
		case h&0xFF0000FF == '$'|'\r'<<24 && uint(first-1) < 9 && second <= 9:
			length, pos = first*10+second, pos+len("$10\r\n")
		case uint8(h) == '$' && uint(first-1) < 9 && second <= 9 && uint8(h>>24)-'0' <= 9 && p[pos+4] == '\r':
			length, pos = first*100+second*10+int(uint8(h>>24)-'0'), pos+len("$100\r\n")
		default:
			pos = len(p)
		}
		end := pos + length
		if end+len(crlf) > len(p) {
			clear(list)
			return 0, 0
		}
		list[i], pos = p[pos:end:end], end+len(crlf)
	}
	return len(list), pos
}

// Peek returns input from which the caller may parse the next requests with [ParseShort], and consume them with
// [Reader.Skip]. It is empty if a request is partly parsed, or if a short request could exceed the limits.
func (r *Reader) Peek() []byte {
	if l := &r.limits; r.left != 0 || l.Args < MaxShortArgs || l.Bulk < maxShortBulk || l.Buffer < maxShortBytes {
		return nil
	}
	return r.in[r.pos:]
}

// Skip consumes the next request, of size bytes, and returns it. It must be a short request from [Reader.Peek].
func (r *Reader) Skip(size int) (raw []byte) {
	end := r.pos + size
	raw = r.in[r.pos:end:end]
	r.start, r.pos = end, end
	return raw
}
