package listpack

// Reader reads an untrusted listpack once, from its first element to its last. Unlike [Check], it never copies the
// input, and it ignores the header's count. The zero value has no elements.
type Reader struct {
	rest []byte // the unread elements, without the terminator
}

// NewReader checks the header and the terminator of b. Its error wraps ErrMalformed.
func NewReader(b []byte) (Reader, error) {
	if !isFramed(b) {
		return Reader{}, errHeader
	}
	return Reader{b[HeaderSize : len(b)-1]}, nil
}

// More reports whether any element is unread.
func (r *Reader) More() bool { return len(r.rest) > 0 }

// Next returns the next element, whose string aliases the input. If that is invalid or missing, the error wraps
// ErrMalformed.
func (r *Reader) Next() (Element, error) {
	head, data, backlen, err := checkElement(r.rest)
	if err != nil {
		return Element{}, err
	}
	e := Packed(r.rest).At(0)
	r.rest = r.rest[head+data+backlen:]
	return e, nil
}
