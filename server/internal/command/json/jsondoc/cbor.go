package jsondoc

import (
	"errors"
	"math"
	"slices"
	"unicode/utf8"
)

// The major types of CBOR (RFC 8949).
const (
	cborUnsigned = iota
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple
)

// The low five bits of an item's first byte.
const (
	cborFalse = 20 + iota
	cborTrue
	cborNull
	_
	cborOneByte
	cborTwoBytes
	cborFourBytes
	cborEightBytes
)

type elementType struct {
	size   int // bytes
	signed bool
	float  Precision
}

// typedArrays has the little-endian tags of RFC 8746, and Redis's own for bfloat16.
var typedArrays = map[uint64]elementType{
	64: {size: 1}, 69: {size: 2}, 70: {size: 4}, 71: {size: 8},
	72: {size: 1, signed: true}, 77: {size: 2, signed: true}, 78: {size: 4, signed: true}, 79: {size: 8, signed: true},
	84: {size: 2, float: FP16}, 85: {size: 4, float: FP32}, 86: {size: 8, float: FP64}, 1 << 16: {size: 2, float: BF16},
}

var errCBOR = errors.New("invalid CBOR in a JSON document")

// cborReader keeps its first error, after which it has no input.
type cborReader struct {
	in, out []byte
	maxSize int
	names   nameTable
	err     error
}

// FromCBOR converts a document as Redis 8.8 encodes it: items of definite length, and typed arrays.
func FromCBOR(data []byte, maxSize int) (Value, error) {
	r := cborReader{in: data, maxSize: maxSize}
	r.value(0)
	r.require(len(r.in) == 0, errCBOR)
	return r.out, r.err
}

// require fails with err unless ok is true, and reports whether reading may continue.
func (r *cborReader) require(ok bool, err error) bool {
	if !ok && r.err == nil {
		r.in, r.err = nil, err
	}
	return r.err == nil
}

func (r *cborReader) take(n uint64) (b []byte) {
	if r.require(n <= uint64(len(r.in)), errCBOR) {
		b, r.in = r.in[:n], r.in[n:]
	}
	return b
}

func (r *cborReader) bigEndian(size uint64) (n uint64) {
	for _, c := range r.take(size) {
		n = n<<8 | uint64(c)
	}
	return n
}

func (r *cborReader) head() (major, info, argument uint64) {
	first := r.bigEndian(1)
	if major, info = first>>5, first&31; info < cborOneByte {
		return major, info, info
	}
	r.require(info <= cborEightBytes, errCBOR)
	return major, info, r.bigEndian(1 << (info - cborOneByte))
}

func (r *cborReader) value(depth int) (major uint64) {
	major, info, n := r.head()
	if major >= cborArray && major <= cborTag {
		r.require(depth < MaxDepth, ErrTooDeep)
	}
	switch major {
	case cborUnsigned:
		r.out = appendUnsigned(r.out, n)
	case cborNegative:
		r.require(n <= math.MaxInt64, errCBOR)
		r.out = AppendInt(r.out, ^int64(n))
	case cborText:
		if s := r.take(n); r.require(len(s) <= r.maxSize, ErrTooLarge) && r.require(utf8.Valid(s), errCBOR) {
			r.out = AppendString(r.out, s)
		}
	case cborArray, cborMap:
		r.container(major == cborMap, n, depth+1)
	case cborTag:
		r.typedArray(typedArrays[n])
	case cborSimple:
		r.simple(info, n)
	default:
		r.require(false, errCBOR)
	}
	r.require(len(r.out) <= r.maxSize, ErrTooLarge)
	return major
}

func (r *cborReader) container(named bool, count uint64, depth int) {
	start := len(r.out)
	r.out = begin(r.out)
	for i := uint64(0); i < count && r.err == nil; i++ {
		if named {
			r.require(r.value(depth) == cborText, errCBOR)
		}
		r.value(depth)
	}
	switch {
	case r.err != nil:
	case named:
		r.out = r.names.finishObject(r.out, start, int(count))
	default:
		r.out = finish(r.out, start, Array, int(count))
	}
}

func (r *cborReader) simple(info, bits uint64) {
	switch info {
	case cborFalse, cborTrue:
		r.out = AppendBool(r.out, info == cborTrue)
	case cborNull:
		r.out = AppendNull(r.out)
	case cborTwoBytes:
		r.float(FP16.fromBits(bits))
	case cborFourBytes:
		r.float(FP32.fromBits(bits))
	case cborEightBytes:
		r.float(FP64.fromBits(bits))
	default:
		r.require(false, errCBOR)
	}
}

func (r *cborReader) float(f float64) {
	if r.require(IsFinite(f), errCBOR) {
		r.out = AppendFloat(r.out, f)
	}
}

func (r *cborReader) typedArray(t elementType) {
	major, _, n := r.head()
	data := r.take(n)
	if !r.require(major == cborBytes && t.size > 0 && len(data)%t.size == 0, errCBOR) {
		return
	}
	start, unused := len(r.out), 64-8*t.size
	r.out = begin(r.out)
	for element := range slices.Chunk(data, t.size) {
		var bits uint64
		for i, c := range element {
			bits |= uint64(c) << (8 * i)
		}
		switch {
		case t.float != AsWritten:
			r.float(t.float.shorten(t.float.fromBits(bits)))
		case t.signed:
			r.out = AppendInt(r.out, int64(bits<<unused)>>unused)
		default:
			r.out = appendUnsigned(r.out, bits)
		}
		if !r.require(len(r.out) <= r.maxSize, ErrTooLarge) {
			return
		}
	}
	r.out = finish(r.out, start, Array, len(data)/t.size)
}
