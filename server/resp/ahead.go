package resp

// KeyOf returns the first argument after the name of the request at the start of p. For nearly all commands that is a key.
// For a script or a function it returns the third, which is the first key if there is any.
// It is a cheap hint for code that looks ahead. size is the length of the request in bytes. It is 0 unless p begins with a
// whole request in the common form, with up to nine arguments of up to 999 bytes. For a request without arguments, key is
// nil.
func KeyOf(p []byte) (key []byte, size int) {
	if len(p) < 4 || p[0] != '*' || p[2] != '\r' || p[1]-'1' >= 9 {
		return nil, 0
	}
	pos, at := 4, 1
	for i, count := 0, int(p[1]-'0'); i < count; i++ {
		n, header := smallBulk(p[pos:])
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

// smallBulk reads the header of an argument of up to 999 bytes at the start of p: the argument's size, and that of the header, which is 0 where
// there is none.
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

// Ahead returns the keys (KeyOf) of the requests that the next calls of Next will return, in their order. It stops at a
// request that has not arrived whole or is not in the common form, and when keys is full. n is the number of these
// requests. It consumes nothing. The keys are valid as long as the arguments of Next.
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

// Unread returns bytes with which the next request begins. More may have been fed. They are valid as long as the last request is.
func (r *Reader) Unread() []byte {
	if r.start < len(r.in) {
		return r.in[r.start:]
	}
	return r.rest
}
