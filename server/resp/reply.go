package resp

import (
	"bytes"
	"errors"
)

// ErrReply means that the input is not a prefix of a valid reply.
var ErrReply = errors.New("malformed RESP reply")

const (
	// MaxReplyDepth limits the nesting of aggregates. Redis's deepest reply, COMMAND DOCS, stays under 16.
	MaxReplyDepth = 32

	// maxReplyCount limits the length or element count in a header. No frame between nodes is larger.
	maxReplyCount = 1 << 30

	// maxReplyHeader limits a numeric header line, in bytes: type, sign, 19 digits, CRLF and some slack.
	maxReplyHeader = 32
)

// ReplyScanner incrementally finds the end of a reply, without recursion or rescanning. The zero value is ready to use,
// and the scanner resets itself after each reply.
type ReplyScanner struct {
	pos   int // bytes of complete headers and strings scanned so far
	line  int // bytes after pos known to hold no line end
	depth int // entries of s.left in use; 0 = no reply begun
	// left counts the missing elements of each open aggregate. left[0] is the top level, which has one.
	left [MaxReplyDepth + 1]int
}

// ReplyLen returns the length in bytes of the RESP2 or RESP3 reply at the start of p, or ok=false if it is incomplete.
// An attribute counts as part of the reply that follows it. Malformed input returns ErrReply, as do RESP3's streamed
// types, which Redis does not use. To avoid rescanning a growing reply, use a [ReplyScanner].
func ReplyLen(p []byte) (n int, ok bool, err error) {
	var s ReplyScanner
	return s.Scan(p)
}

// CutReply splits off the reply at the start of p. Both results are nil if it is incomplete or malformed. Unlike
// [ReplyLen], it accepts any depth, because a script may nest its reply thousands of times.
func CutReply(p []byte) (reply, rest []byte) {
	var s ReplyScanner
	for left := int64(1); left > 0; {
		h, ok, _ := s.next(p)
		if !ok {
			return nil, nil
		}
		if left += int64(h.elements); h.kind != '|' {
			left--
		}
	}
	return p[:s.pos:s.pos], p[s.pos:]
}

// Scan is like [ReplyLen], but resumes where the last call stopped. p must begin with the bytes of that call.
func (s *ReplyScanner) Scan(p []byte) (n int, ok bool, err error) {
	if s.depth == 0 {
		s.depth, s.left[0] = 1, 1
	}
	for {
		h, ok, err := s.next(p)
		if !ok {
			return 0, false, err
		}
		if h.kind != '|' { // an attribute does not count as an element
			s.left[s.depth-1]--
		}
		if h.elements > 0 {
			if s.depth == len(s.left) {
				return 0, false, ErrReply
			}
			s.left[s.depth] = h.elements
			s.depth++
		}
		for s.depth > 0 && s.left[s.depth-1] == 0 {
			s.depth--
		}
		if s.depth == 0 {
			n, s.pos = s.pos, 0
			return n, true, nil
		}
	}
}

// next consumes the header at s.pos and its string, if both are complete and valid.
func (s *ReplyScanner) next(p []byte) (h replyHeader, ok bool, err error) {
	if h, ok, err = s.header(p); !ok {
		return h, false, err
	}
	end := h.end
	if h.text >= 0 {
		end += h.text + 2
		if end > len(p) {
			return h, false, nil
		}
		if p[end-2] != '\r' || p[end-1] != '\n' {
			return h, false, ErrReply
		}
	}
	s.pos, s.line = end, 0
	return h, true, nil
}

// replyHeader is the first line of a reply.
type replyHeader struct {
	kind     byte
	end      int // offset after the line
	text     int // length of the string that follows, without CRLF; -1 = none
	elements int // number of elements of an aggregate
}

// header reads the line at s.pos.
func (s *ReplyScanner) header(p []byte) (h replyHeader, ok bool, err error) {
	if s.pos >= len(p) {
		return h, false, nil
	}
	h.kind = p[s.pos]
	number := false
	switch h.kind {
	case '+', '-', ',', '(':
	case ':', '_', '#', '$', '!', '=', '*', '~', '>', '%', '|':
		number = true
	default:
		return h, false, ErrReply
	}
	i := bytes.IndexByte(p[s.pos+s.line:], '\n')
	if i < 0 {
		s.line = len(p) - s.pos
		if number && s.line > maxReplyHeader {
			return h, false, ErrReply
		}
		return h, false, nil
	}
	h.end = s.pos + s.line + i + 1
	if h.end-s.pos < 3 || p[h.end-2] != '\r' {
		return h, false, ErrReply
	}
	if !h.value(p[s.pos+1 : h.end-2]) {
		return h, false, ErrReply
	}
	return h, true, nil
}

// value parses the header text after the type byte, and reports whether it is valid.
func (h *replyHeader) value(s []byte) bool {
	h.text = -1
	switch h.kind {
	case '_':
		return len(s) == 0
	case '#':
		return len(s) == 1 && (s[0] == 't' || s[0] == 'f')
	case '+', '-', ',', '(':
		return bytes.IndexByte(s, '\r') < 0
	}
	n, ok := parseInt(s)
	if h.kind == ':' {
		return ok
	}
	if !ok || n < -1 || n > maxReplyCount || (n < 0 && h.kind != '$' && h.kind != '*') {
		return false
	}
	switch h.kind {
	case '$', '!', '=':
		h.text = int(n)
	case '%', '|':
		h.elements = 2 * int(n)
	default:
		h.elements = max(int(n), 0)
	}
	return true
}

func parseHeader(p []byte) (h replyHeader, ok bool) {
	var s ReplyScanner
	h, ok, err := s.header(p)
	return h, ok && err == nil
}

// ParseInt parses an integer reply.
func ParseInt(reply []byte) (n int64, ok bool) {
	h, ok := parseHeader(reply)
	if !ok || h.kind != ':' {
		return 0, false
	}
	return parseInt(reply[1 : h.end-2])
}

// ParseBulk parses a simple, bulk or verbatim string (without its format). The result aliases reply; a null is nil.
func ParseBulk(reply []byte) (s []byte, ok bool) {
	h, ok := parseHeader(reply)
	switch {
	case !ok:
		return nil, false
	case h.kind == '+':
		return reply[1 : h.end-2], true
	case h.kind == '_' || h.kind == '$' && h.text < 0:
		return nil, true
	case (h.kind != '$' && h.kind != '=') || len(reply) < h.end+h.text:
		return nil, false
	}
	s = reply[h.end : h.end+h.text]
	const format = len("txt:")
	if h.kind == '=' && len(s) >= format {
		s = s[format:]
	}
	return s, true
}

// ParseArray parses the header of an aggregate. body is the rest of reply, whose n elements [ReplyLen] can delimit. For
// a map, n counts keys and values. A null array has no elements.
func ParseArray(reply []byte) (n int, body []byte, ok bool) {
	h, ok := parseHeader(reply)
	if !ok {
		return 0, nil, false
	}
	switch h.kind {
	case '*', '~', '>', '%', '_':
		return h.elements, reply[h.end:], true
	}
	return 0, nil, false
}

// IsError reports whether reply is a simple or bulk error.
func IsError(reply []byte) bool { return len(reply) > 0 && (reply[0] == '-' || reply[0] == '!') }
