package jsondoc

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
)

// Precision is a floating-point format, to which the option FPHA rounds arrays of numbers. Redis also stores them in
// that format. Here they are kept as text like all numbers, so that a document depends only on its text.
type Precision uint8

// The precisions.
const (
	AsWritten Precision = iota
	FP16
	BF16
	FP32
	FP64
)

var formats = [...]struct {
	name        string
	bits        int // of the significand
	minExponent int // of a normal number, as math.Frexp counts
	largest     float64
}{
	FP16: {"F16", 11, -13, 65504},
	BF16: {"BF16", 8, -125, 0x1.fep127},
	FP32: {"F32", 24, -125, math.MaxFloat32},
	FP64: {"F64", 53, -1021, math.MaxFloat64},
}

// fromBits decodes a number. A NaN may become an infinity.
func (p Precision) fromBits(bits uint64) float64 {
	switch p {
	case FP16:
		if bits>>10&31 == 31 {
			return math.Inf(1)
		}
		return float64(math.Float32frombits(uint32(bits>>15<<31|bits&0x7fff<<13))) * 0x1p112 // the biases differ
	case BF16:
		return float64(math.Float32frombits(uint32(bits << 16)))
	case FP32:
		return float64(math.Float32frombits(uint32(bits)))
	default:
		return math.Float64frombits(bits)
	}
}

func (p Precision) round(f float64) float64 {
	_, exponent := math.Frexp(f)
	shift := formats[p].bits - max(exponent, formats[p].minExponent)
	return math.Ldexp(math.RoundToEven(math.Ldexp(f, shift)), -shift)
}

// shorten returns the decimal with the fewest digits that rounds to f. Integers of 16-bit formats stay exact.
func (p Precision) shorten(f float64) float64 {
	const maxDigits = 5 // identify any 16-bit number
	if p == FP32 {
		var buf [32]byte
		f, _ = strconv.ParseFloat(string(strconv.AppendFloat(buf[:0], f, 'e', -1, 32)), 64)
		return f
	}
	if p == FP64 || f == math.Trunc(f) {
		return f
	}
	for digits := range maxDigits {
		var buf [32]byte
		text := strconv.AppendFloat(buf[:0], math.Nextafter(f, 2*f), 'e', digits, 64) // ties round away from zero
		if short, _ := strconv.ParseFloat(string(text), 64); p.round(short) == f {
			return short
		}
	}
	return f
}

// roundArray rounds the array at dst[start:], if it has only numbers.
func (p Precision) roundArray(dst []byte, start int) ([]byte, error) {
	for it := Value(dst[start:]).Children(); it.Next(); {
		if !it.Value.IsNumber() {
			return dst, nil
		}
	}
	array := Value(bytes.Clone(dst[start:]))
	dst = begin(dst[:start])
	for it := array.Children(); it.Next(); {
		f := p.round(it.Value.Float())
		if math.Abs(f) > formats[p].largest {
			return dst, fmt.Errorf("value out of range for %s", formats[p].name)
		}
		dst = AppendFloat(dst, p.shorten(f))
	}
	return finish(dst, start, Array, array.Len()), nil
}
