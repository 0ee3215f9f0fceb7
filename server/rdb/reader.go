package rdb

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
)

// Reader decodes a value sequentially. It must not be used after an error. The zero value has no input.
type Reader struct {
	p      []byte // unread input
	budget int    // remaining limit for decoded strings, in bytes

	version uint16 // from the payload's footer
}

// Open verifies a payload's version and checksum, and returns a reader or ErrFooter. limit bounds the total decoded
// size of all strings, because LZF can expand 88-fold.
func Open(payload []byte, limit int) (Reader, error) {
	p, err := body(payload)
	if err != nil {
		return Reader{}, err
	}
	return Reader{p: p, budget: limit, version: binary.LittleEndian.Uint16(payload[len(p):])}, nil
}

// NewReader returns a reader for encoded data that has no footer, such as a part of an RDB file. limit is as in [Open].
func NewReader(data []byte, limit int) Reader { return Reader{p: data, budget: limit} }

// Valkey reports whether the payload has a version of Valkey, which gives type 22 the meaning [TypeValkeyHash].
func (r *Reader) Valkey() bool { return IsValkey(r.version) }

// Remaining returns the number of unread bytes, which is 0 after a complete value.
func (r *Reader) Remaining() int { return len(r.p) }

// Type reads the payload's type byte. It returns an [*UnknownError] for one that could be mistaken for another.
// It skips key metadata that its module has marked as optional, as a Redis without that module does.
func (r *Reader) Type() (Type, error) {
	if err := r.skipKeyMetadata(); err != nil {
		return 0, err
	}
	b, err := r.take(1)
	if err != nil {
		return 0, err
	}
	t := Type(b[0])
	if r.Valkey() && t > TypeValkeyHash { // callers would take it for a type of Redis
		return 0, &UnknownError{Version: r.version, Code: t}
	}
	if IsNewer(r.version) {
		err = CheckCode(r.version, t)
	}
	return t, err
}

// Length reads a length, without checking it against the remaining input: see Count.
func (r *Reader) Length() (uint64, error) {
	n, head, err := r.length()
	if err == nil && head&special == special {
		err = errLength
	}
	return n, err
}

// Count reads a number of elements of at least size bytes each (size >= 1). It fails if the remaining input cannot hold
// that many, so the result is safe to allocate for.
func (r *Reader) Count(size int) (int, error) {
	n, err := r.Length()
	if err == nil && n > uint64(len(r.p)/size) {
		err = errShort
	}
	if err != nil {
		return 0, err
	}
	return int(n), nil
}

// String reads a string. An unencoded one aliases the payload; others are decoded into buf, which grows if needed.
func (r *Reader) String(buf []byte) ([]byte, error) {
	n, head, err := r.length()
	if err != nil {
		return nil, err
	}
	switch head {
	case encInt8:
		b, err := r.take(1)
		if err != nil {
			return nil, err
		}
		return r.decimal(buf, int64(int8(b[0])))
	case encInt16:
		b, err := r.take(2)
		if err != nil {
			return nil, err
		}
		return r.decimal(buf, int64(int16(binary.LittleEndian.Uint16(b))))
	case encInt32:
		b, err := r.take(4)
		if err != nil {
			return nil, err
		}
		return r.decimal(buf, int64(int32(binary.LittleEndian.Uint32(b))))
	case encLZF:
		return r.lzf(buf)
	}
	if head&special == special {
		return nil, errEncoding
	}
	s, err := r.take(n)
	if err != nil {
		return nil, err
	}
	return s, r.charge(n)
}

// Float64 reads an 8-byte little-endian IEEE 754 number.
func (r *Reader) Float64() (float64, error) {
	b, err := r.take(8)
	if err != nil {
		return 0, err
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(b)), nil
}

// length reads a length and also returns its first byte. If that byte is a string encoding, n is meaningless.
func (r *Reader) length() (n uint64, head byte, err error) {
	b, err := r.take(1)
	if err != nil {
		return 0, 0, err
	}
	head = b[0]
	switch head & special {
	case len6:
		return uint64(head &^ special), head, nil
	case len14:
		if b, err = r.take(1); err != nil {
			return 0, 0, err
		}
		return uint64(head&^special)<<8 | uint64(b[0]), head, nil
	case special:
		return 0, head, nil
	}
	switch head {
	case len32:
		if b, err = r.take(4); err != nil {
			return 0, 0, err
		}
		return uint64(binary.BigEndian.Uint32(b)), head, nil
	case len64:
		if b, err = r.take(8); err != nil {
			return 0, 0, err
		}
		return binary.BigEndian.Uint64(b), head, nil
	}
	return 0, 0, errLength
}

func (r *Reader) take(n uint64) ([]byte, error) {
	if n > uint64(len(r.p)) {
		return nil, errShort
	}
	b := r.p[:n:n]
	r.p = r.p[n:]
	return b, nil
}

// OverLimit reports whether a read has failed because of the limit on strings.
func (r *Reader) OverLimit() bool { return r.budget < 0 }

// charge deducts n bytes from the string budget.
func (r *Reader) charge(n uint64) error {
	if r.budget < 0 || n > uint64(r.budget) {
		r.budget = -1
		return errLimit
	}
	r.budget -= int(n)
	return nil
}

func (r *Reader) decimal(buf []byte, n int64) ([]byte, error) {
	s := strconv.AppendInt(buf[:0], n, 10)
	return s, r.charge(uint64(len(s)))
}

// lzf reads the rest of a compressed string into buf.
func (r *Reader) lzf(buf []byte) ([]byte, error) {
	src, n, err := r.compressed()
	if err != nil {
		return nil, err
	}
	s := slices.Grow(buf[:0], n)[:n]
	if !decompress(s, src) {
		return nil, errLZF
	}
	return s, nil
}

// compressed reads the rest of a compressed string. It rejects a declared size that the data could not expand to.
func (r *Reader) compressed() (src []byte, size int, err error) {
	packed, err := r.Length()
	if err != nil {
		return nil, 0, err
	}
	n, err := r.Length()
	if err != nil {
		return nil, 0, err
	}
	if src, err = r.take(packed); err != nil {
		return nil, 0, err
	}
	if n == 0 || n > packed*lzfMaxRatio { // packed is the length of a slice: no overflow
		return nil, 0, errLZF
	}
	return src, int(n), r.charge(n)
}
