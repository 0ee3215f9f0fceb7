package resp

import "bytes"

const crlf = "\r\n"

type parseStatus uint8

const (
	needMore parseStatus = iota // the input ends inside a request
	complete                    // a request was read
	failed                      // Reader.err is set
	lineDone                    // a line was consumed; continue
)

// parse continues the request at r.start until it is complete or the input ends.
//
// One-digit counts and lengths of up to two digits take a fast path. All other headers, including incomplete and
// invalid ones, go to countLine and bulkLine. The result is not a Command, because the compiler keeps two slices in
// registers, but not a struct of them.
func (r *Reader) parse() (_ [][]byte, raw []byte, _ parseStatus) {
	in, pos, args, left, need := r.in, r.pos, r.args, r.left, r.need
	if left == 0 {
		for left == 0 {
			r.start = pos
			if pos == len(in) {
				return nil, nil, needMore
			}
			if in[pos] != '*' {
				if v := r.inline(); v == complete {
					r.start = r.pos
					return r.args, r.line, complete
				} else if v != lineDone {
					return nil, nil, v
				}
				pos = r.pos
				continue
			}
			if h := in[pos:]; len(h) >= 4 && h[2] == '\r' && h[1]-'1' < 9 && int(h[1]-'0') <= r.limits.Args {
				left = int(h[1] - '0')
				pos += 4
				break
			}
			if v := r.countLine(); v != lineDone {
				return nil, nil, v
			}
			pos, left = r.pos, r.left
		}
		args = r.few[:0]
		if left > len(r.few) {
			args = r.longList(left)
		}
	}
	for {
		if need == 0 {
			n, size := r.limits.Bulk+1, 0
			if h := in[pos:]; len(h) >= 5 && h[0] == '$' {
				tens := h[1] - '0'
				if ones := h[2] - '0'; h[2] == '\r' && tens <= 9 {
					n, size = int(tens), 4
				} else if h[3] == '\r' && tens-1 < 9 && ones <= 9 {
					n, size = int(tens)*10+int(ones), 5
				}
			}
			if n <= r.limits.Bulk {
				pos += size
				need = n + len(crlf)
			} else {
				r.pos, r.left, r.args, r.need = pos, left, args, 0
				if v := r.bulkLine(); v != lineDone {
					return nil, nil, v
				}
				pos, need = r.pos, r.need
			}
			if pos-r.start+need > r.limits.Buffer {
				return nil, nil, r.fail(errBufferFull)
			}
		}
		// As in Redis, the CRLF after an argument is skipped without being checked.
		if len(in)-pos < need {
			r.pos, r.left, r.args, r.need = pos, left, args, need
			return nil, nil, needMore
		}
		if len(args) == cap(args) {
			switch {
			case r.skims:
				args = args[:1]
			case len(args) >= r.limits.Args:
				return nil, nil, r.fail(errCountInvalid)
			default:
				args = r.growArgs(args, min(len(args)+left, r.limits.Args))
			}
		}
		end := pos + need - len(crlf)
		args = append(args, in[pos:end:end])
		pos += need
		need = 0
		left--
		if left == 0 {
			raw = in[r.start:pos:pos]
			r.start, r.pos, r.left, r.need = pos, pos, 0, 0
			return args, raw, complete
		}
	}
}

// countLine parses the line "*count" at r.pos. A count below one is ignored, and leaves r.left at 0.
func (r *Reader) countLine() parseStatus {
	s, v := r.headerLine(errCountTooBig)
	if v != lineDone {
		return v
	}
	n, ok := parseInt(s[1:])
	if !ok {
		return r.fail(errCountInvalid)
	}
	if err := r.limits.countError(n); err != nil {
		return r.fail(err)
	}
	r.left = int(max(n, 0))
	return lineDone
}

// bulkLine parses the line "$length" at r.pos, and sets r.need.
func (r *Reader) bulkLine() parseStatus {
	s, v := r.headerLine(errBulkTooBig)
	if v != lineDone {
		return v
	}
	if first := r.in[r.pos-len(s)-len(crlf)]; first != '$' {
		return r.fail(errExpectedDollar(first))
	}
	n, ok := parseInt(s[1:])
	if !ok {
		return r.fail(errBulkInvalid)
	}
	if err := r.limits.bulkError(n); err != nil {
		return r.fail(err)
	}
	r.need = int(n) + len(crlf)
	return lineDone
}

// headerLine returns the line at r.pos up to '\r'. As in Redis, it skips the next byte without checking it.
func (r *Reader) headerLine(tooBig *ProtocolError) ([]byte, parseStatus) {
	end, found := r.lineEnd('\r', maxHeaderBytes)
	switch {
	case found && end+1 < len(r.in):
		s := r.in[r.pos:end]
		r.pos = end + len(crlf)
		return s, lineDone
	case !found && len(r.in)-r.pos > maxHeaderBytes:
		return nil, r.fail(tooBig)
	}
	return nil, needMore
}

// lineEnd returns the offset in r.in of the byte end, if it is within limit+1 bytes of r.pos. As in Redis, the search
// stops at a zero byte, so a line that contains one never ends.
func (r *Reader) lineEnd(end byte, limit int) (at int, found bool) {
	line := r.in[r.pos:]
	line = line[:min(len(line), limit+1)]
	seen := max(r.seen-r.pos, 0)
	if seen >= len(line) || line[seen] == 0 {
		return 0, false
	}
	unseen := line[seen:]
	i := bytes.IndexByte(unseen, end)
	if i >= 0 {
		unseen = unseen[:i]
	}
	if zero := bytes.IndexByte(unseen, 0); zero >= 0 {
		r.seen = r.pos + seen + zero
		return 0, false
	}
	r.seen = r.pos + seen + len(unseen)
	return r.seen, i >= 0
}

// longList returns an empty argument list for a request too long for r.few. It starts small, because n is untrusted.
func (r *Reader) longList(n int) [][]byte {
	if cap(r.list) > 1<<maxArgsBits { // do not retain a huge list
		r.list = nil
	}
	if r.list == nil {
		r.list = getArgs(min(n, 1<<minArgsBits))
	}
	return r.list[:0]
}

// growArgs returns args with capacity for at least one more argument, out of an expected total.
func (r *Reader) growArgs(args [][]byte, total int) [][]byte {
	if cap(args) >= cap(r.list) { // otherwise args is r.few, and r.list is free
		old, size := r.list, 2*cap(args)
		if size > 1<<maxArgsBits { // too large for the pools, so grow faster to make less garbage
			size *= 2
		}
		r.list = getArgs(max(1<<minArgsBits, min(size, total)))
		copy(r.list[:len(args)], args)
		if old != nil {
			putArgs(old)
		}
		return r.list[:len(args)]
	}
	return append(r.list[:0], args...)
}
