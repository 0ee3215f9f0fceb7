package listpack

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrMalformed is wrapped by all errors of [Check] and [Reader].
var ErrMalformed = errors.New("malformed listpack")

var (
	errHeader  = fmt.Errorf("%w: invalid header or terminator", ErrMalformed)
	errElement = fmt.Errorf("%w: invalid element", ErrMalformed)
	errBacklen = fmt.Errorf("%w: invalid element back-length", ErrMalformed)
	errCount   = fmt.Errorf("%w: wrong element count", ErrMalformed)
	errTooMany = fmt.Errorf("%w: too many elements", ErrMalformed)
)

// Check validates untrusted bytes, such as a RESTORE payload, as a Packed of at most maxElements, so that no method
// reads out of bounds. Redis accepts non-minimal encodings, but lookups here compare encodings, so such input is
// re-encoded into a new slice. Errors wrap ErrMalformed.
func Check(b []byte, maxElements int) (Packed, error) {
	if !isFramed(b) || len(b) > MaxSize {
		return nil, errHeader
	}
	p := Packed(b)
	n, canonical := 0, true
	for pos := HeaderSize; pos < len(b)-1; n++ {
		if n >= maxElements {
			return nil, errTooMany
		}
		rest := b[pos : len(b)-1]
		head, data, backlen, err := checkElement(rest)
		if err != nil {
			return nil, err
		}
		size := head + data
		canonical = canonical && backlen == backlenSize(size) && isShortest(rest, head, data)
		pos += size + backlen
	}
	if c := p.Count(); c != n && c != uncounted {
		return nil, errCount
	}
	if !canonical {
		p = p.rewritten()
	}
	return p, nil
}

// isFramed reports whether b has a header with its size, and a terminator.
func isFramed(b []byte) bool {
	return len(b) > HeaderSize && int(binary.LittleEndian.Uint32(b)) == len(b) && b[len(b)-1] == Terminator
}

// checkElement returns the sizes of the three parts of the untrusted element that b begins with.
func checkElement(b []byte) (head, data, backlen int, err error) {
	head, data = decodeHead(b)
	size := head + data
	if head == 0 || size >= len(b) {
		return 0, 0, 0, errElement
	}
	if backlen = matchBacklen(b[size:], size); backlen == 0 {
		return 0, 0, 0, errBacklen
	}
	return head, data, backlen, nil
}

// isShortest reports whether the element that b begins with has the encoding that Append would give it.
func isShortest(b []byte, head, data int) bool {
	e := Encode(b[head : head+data])
	if n, ok := decodeInt(b, head); ok {
		e = EncodeInt(n)
	}
	return e.head == head && len(e.text) == data
}

// rewritten returns a copy of p with each element encoded as by Append.
func (p Packed) rewritten() Packed {
	to := New(make([]byte, 0, len(p)))
	for pos := p.First(); !p.AtEnd(pos); {
		if e := p.At(pos); e.IsInt {
			to = to.AppendInt(e.Int)
		} else {
			to = to.Append(e.Str)
		}
		head, data := decodeHead(p[pos:])
		pos += Pos(head + data)
		pos += Pos(matchBacklen(p[pos:], head+data))
	}
	return to
}
