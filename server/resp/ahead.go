package resp

// KeyOf guesses the first key of the request at the start of p, as a cheap hint for prefetching. That is the first
// argument, or the third for a script or function, or nil if there is none. size is the request's length in bytes. It
// is 0 unless p starts with a complete multibulk request of at most nine elements of at most 999 bytes each.
func KeyOf(p []byte) (key []byte, size int) {
	if len(p) < 4 || p[0] != '*' || p[2] != '\r' || p[1]-'1' >= 9 {
		return nil, 0
	}
	pos, at := 4, 1
	for i, count := 0, int(p[1]-'0'); i < count; i++ {
		if len(p)-pos < len("$0\r\n\r\n") {
			return nil, 0
		}
		h := p[pos : pos+6]
		n, header := int(h[1]-'0'), 4
		switch ones := int(h[2] - '0'); {
		case h[0] != '$' || n > 9:
			return nil, 0
		case h[2] == '\r':
		case h[3] == '\r' && n > 0 && ones <= 9:
			n, header = n*10+ones, 5
		default:
			n, header = smallBulk(h)
		}
		if header == 0 || len(p)-pos < header+n+len(crlf) {
			return nil, 0
		}
		pos += header
		if i == at {
			key = p[pos : pos+n : pos+n]
		} else if i == 0 && count > 3 && runsScript(p[pos:pos+n]) {
			at = 3
		}
		pos += n + len(crlf)
	}
	return key, pos
}

// runsScript reports whether a name begins like EVAL or FCALL. No other command does.
func runsScript(name []byte) bool {
	const lower = 0x20
	return len(name) >= len("eval") && (name[0]|lower == 'e' && name[1]|lower == 'v' || name[0]|lower == 'f' && name[1]|lower == 'c')
}

// smallBulk parses the header of a bulk string of at most 999 bytes. header is its length, or 0 if p has no such
// header.
func smallBulk(p []byte) (size, header int) {
	if len(p) < 6 || p[0] != '$' {
		return 0, 0
	}
	for i := 1; i < 5; i++ {
		switch d := p[i] - '0'; {
		case d <= 9 && (size > 0 || i == 1): // a number has no leading zeros
			size = size*10 + int(d)
		case p[i] == '\r' && i > 1:
			return size, i + 2
		default:
			return 0, 0
		}
	}
	return 0, 0
}

// Ahead fills keys with [KeyOf] of the next requests, without consuming them, and returns their number. It stops at the
// first request that KeyOf does not recognize. The keys are valid as long as the arguments from Next.
func (r *Reader) Ahead(keys [][]byte) (n int) {
	if r.left != 0 {
		return 0
	}
	for rest := r.in[r.pos:]; n < len(keys); n++ {
		key, size := KeyOf(rest)
		if size == 0 {
			break
		}
		keys[n], rest = key, rest[size:]
	}
	return n
}

// Unread returns a prefix of the unconsumed input, which is valid as long as the last request.
func (r *Reader) Unread() []byte {
	if r.start < len(r.in) {
		return r.in[r.start:]
	}
	return r.rest
}
