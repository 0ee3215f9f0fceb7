package resp

// The server does not use KeyOf and Ahead. They remain for other importers of this package.

// KeyOf guesses the first key of the request at the start of p, as a cheap hint for prefetching. That is the first
// argument, or the third for a script or function, or nil if there is none. size is the request's length in bytes. It
// is 0 unless [ParseShort] accepts the request.
func KeyOf(p []byte) (key []byte, size int) {
	var args [MaxShortArgs][]byte
	n, size := ParseShort(p, &args)
	if n > 3 && runsScript(args[0]) {
		return args[3], size
	}
	return args[1], size
}

// runsScript reports whether a name begins like EVAL or FCALL. No other command does.
func runsScript(name []byte) bool {
	const lower = 0x20
	return len(name) >= len("eval") && (name[0]|lower == 'e' && name[1]|lower == 'v' || name[0]|lower == 'f' && name[1]|lower == 'c')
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
