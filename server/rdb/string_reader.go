package rdb

// windowBytes is how much a StringReader decompresses at a time, unless more is requested.
const windowBytes = 64 << 10

// StringReader reads a string in pieces, without holding all of a compressed one in its decompressed form.
type StringReader struct {
	window  []byte // the latest output
	unread  int    // bytes at the end of window
	src     []byte // the LZF items after window
	pending int    // bytes that src must expand to
}

// OpenString is like String, but decompresses only as the result is read.
func (r *Reader) OpenString() (StringReader, error) {
	if len(r.p) > 0 && r.p[0] == encLZF {
		r.p = r.p[1:]
		src, n, err := r.compressed()
		return StringReader{src: src, pending: n}, err
	}
	s, err := r.String(nil)
	return StringReader{window: s, unread: len(s)}, err
}

// Len returns the number of unread bytes.
func (s *StringReader) Len() int { return s.unread + s.pending }

// Take reads n bytes, which stay valid.
func (s *StringReader) Take(n uint64) ([]byte, error) {
	if n > uint64(s.Len()) {
		return nil, errShort
	}
	if int(n) > s.unread {
		kept := s.window[max(len(s.window)-max(s.unread, lzfMaxOffset), 0):]
		window := make([]byte, len(kept)+min(s.pending, max(int(n), windowBytes)+lzfMaxMatch))
		end, rest := decompressItems(window, copy(window, kept), s.src)
		s.window, s.src = window[:end], rest
		s.unread, s.pending = s.unread+end-len(kept), s.pending-(end-len(kept))
		if int(n) > s.unread || s.pending == 0 && len(rest) > 0 {
			return nil, errLZF
		}
	}
	from := len(s.window) - s.unread
	s.unread -= int(n)
	return s.window[from:][:n:n], nil
}
