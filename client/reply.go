package client

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"unsafe"
)

// Limits on replies, in addition to MaxReply.
const (
	maxDepth         = 32       // nesting; Redis's deepest reply, COMMAND DOCS, has 7 levels
	maxLine          = 64 << 10 // most bytes in one RESP line, such as a header or an error
	maxFirstElements = 1024     // most elements to preallocate, whatever a header claims
	maxFirstBytes    = 64 << 10 // most string bytes to preallocate
	valueBytes       = 80       // size of a Value, rounded up
)

// ErrProtocol is wrapped by every error about a reply that is not RESP or exceeds a limit.
var ErrProtocol = errors.New("malformed reply")

func protocolErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrProtocol}, args...)...)
}

// replyReader reads replies, RESP2 and RESP3. The memory that it takes is limited by max, and by a small multiple of
// the bytes that have arrived. So a header that announces a gigabyte costs nothing until the gigabyte arrives.
type replyReader struct {
	r    *bufio.Reader
	max  int // memory budget per reply, in bytes
	left int // remaining budget of the current reply
}

// read reads one whole reply. Attributes before a value are read and dropped.
func (r *replyReader) read() (Value, error) {
	r.left = r.max
	return r.value(0)
}

// take charges n bytes to the reply's budget.
func (r *replyReader) take(n int) error {
	if n > r.left {
		return protocolErrorf("more than %d bytes", r.max)
	}
	r.left -= n
	return nil
}

func (r *replyReader) value(depth int) (Value, error) {
	if depth > maxDepth {
		return Value{}, protocolErrorf("nested deeper than %d levels", maxDepth)
	}
	for {
		line, err := r.line()
		if err != nil {
			return Value{}, err
		}
		if line[0] != '|' {
			return r.rest(line[0], line[1:], depth)
		}
		if _, err := r.aggregate(KindMap, line[1:], depth); err != nil {
			return Value{}, err
		}
	}
}

// rest reads the rest of a value, given the type byte and text of its first line.
func (r *replyReader) rest(kind byte, text string, depth int) (Value, error) {
	if err := r.take(valueBytes + len(text)); err != nil {
		return Value{}, err
	}
	switch kind {
	case '+':
		return Value{Kind: KindSimple, Str: text}, nil
	case '-':
		return Value{Kind: KindError, Str: text}, nil
	case ':':
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return Value{}, protocolErrorf("integer %.40q", text)
		}
		return Value{Kind: KindInt, Int: n}, nil
	case '$', '=', '!':
		return r.bulk(kind, text)
	case '*':
		return r.aggregate(KindArray, text, depth)
	case '~':
		return r.aggregate(KindSet, text, depth)
	case '>':
		return r.aggregate(KindPush, text, depth)
	case '%':
		return r.aggregate(KindMap, text, depth)
	}
	return scalar(kind, text)
}

// scalar parses a single-line RESP3 value.
func scalar(kind byte, text string) (Value, error) {
	switch kind {
	case '_':
		if text == "" {
			return Value{}, nil
		}
	case '#':
		switch text {
		case "t":
			return Value{Kind: KindBool, Int: 1}, nil
		case "f":
			return Value{Kind: KindBool}, nil
		}
	case ',':
		f, err := strconv.ParseFloat(text, 64)
		if err == nil || math.IsInf(f, 0) { // accept an out-of-range number as ±Inf
			return Value{Kind: KindDouble, Float: f, Str: text}, nil
		}
	case '(':
		digits := strings.TrimPrefix(text, "-")
		if digits != "" && strings.Trim(digits, "0123456789") == "" {
			return Value{Kind: KindBigInt, Str: text}, nil
		}
	}
	return Value{}, protocolErrorf("%.40q", string(kind)+text)
}

// line reads a non-empty line and strips its CRLF.
func (r *replyReader) line() (string, error) {
	var long []byte
	for {
		part, err := r.r.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return "", unexpectedEOF(err)
		}
		if len(long)+len(part) > maxLine {
			return "", protocolErrorf("line longer than %d bytes", maxLine)
		}
		if err != nil {
			long = append(long, part...)
			continue
		}
		if long != nil {
			part = append(long, part...)
		}
		if len(part) < 3 || part[len(part)-2] != '\r' {
			return "", protocolErrorf("line %.40q", part)
		}
		return string(part[:len(part)-2]), nil
	}
}

// size reads the length in a header; -1 is null.
func size(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < -1 {
		return 0, protocolErrorf("length %.40q", text)
	}
	return n, nil
}

// bulk reads a length-prefixed string. It strips the format prefix ("txt:") of a verbatim string.
func (r *replyReader) bulk(kind byte, text string) (Value, error) {
	n, err := size(text)
	if err != nil || n < 0 {
		return Value{}, err
	}
	if err := r.take(n); err != nil {
		return Value{}, err
	}
	body := make([]byte, 0, min(n+2, maxFirstBytes))
	for len(body) < n+2 {
		if len(body) == cap(body) {
			body = grow(body, n+2)
		}
		next := body[len(body):min(cap(body), n+2)]
		if _, err := io.ReadFull(r.r, next); err != nil {
			return Value{}, unexpectedEOF(err)
		}
		body = body[:len(body)+len(next)]
	}
	if body[n] != '\r' || body[n+1] != '\n' {
		return Value{}, protocolErrorf("string does not have its declared length %d", n)
	}
	v := Value{Kind: KindBulk, Str: unsafe.String(&body[0], n)} // body is not written again
	if n < maxFirstBytes {
		v.Str = string(body[:n]) // the two bytes of the line end may have cost a larger size class
	}
	switch {
	case kind == '!':
		v.Kind = KindError
	case kind == '=' && (n < 4 || body[3] != ':'):
		return Value{}, protocolErrorf("a verbatim string without a format")
	case kind == '=':
		v.Str = v.Str[4:]
	}
	return v, nil
}

// grow enlarges a full buffer that will end up with total bytes. Its sizes are total divided by powers of the factor,
// so that all discarded buffers together take only a seventh of the last one.
func grow(full []byte, total int) []byte {
	const factor = 8
	size := total
	for size/factor > len(full) {
		size /= factor
	}
	return append(make([]byte, 0, size), full...)
}

// aggregate reads the elements that a header announces.
func (r *replyReader) aggregate(kind Kind, text string, depth int) (Value, error) {
	n, err := size(text)
	if err != nil || n < 0 {
		return Value{}, err
	}
	if kind == KindMap {
		if n > math.MaxInt/2 {
			return Value{}, protocolErrorf("length %d", n)
		}
		n *= 2
	}
	if n > r.left/valueBytes {
		return Value{}, protocolErrorf("more than %d bytes", r.max)
	}
	v := Value{Kind: kind, Elems: make([]Value, 0, min(n, maxFirstElements))}
	for range n {
		e, err := r.value(depth + 1)
		if err != nil {
			return Value{}, err
		}
		v.Elems = append(v.Elems, e)
	}
	return v, nil
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
