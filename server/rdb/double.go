package rdb

import (
	"math"
	"strconv"
)

// Length bytes that stand for special values, with no text after them.
const (
	textNaN    = 253
	textInf    = 254
	textNegInf = 255
)

// TextFloat64 reads a score in the format used before Redis 4.0: a length byte, followed by decimal text.
func (r *Reader) TextFloat64() (float64, error) {
	head, err := r.take(1)
	if err != nil {
		return 0, err
	}
	switch head[0] {
	case textNaN:
		return math.NaN(), nil
	case textInf:
		return math.Inf(1), nil
	case textNegInf:
		return math.Inf(-1), nil
	}
	text, err := r.take(uint64(head[0]))
	if err != nil {
		return 0, err
	}
	f, err := strconv.ParseFloat(string(text), 64)
	if err != nil {
		return 0, errNumber
	}
	return f, nil
}
