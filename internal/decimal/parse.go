package decimal

import "math"

// MaxIntLen is the length of the longest int64 in decimal.
const MaxIntLen = len("-9223372036854775808")

// ParseInt parses a canonical decimal int64, like Redis's string2ll: no '+', leading zeros or spaces.
func ParseInt(b []byte) (int64, bool) {
	if len(b) == 0 || len(b) > MaxIntLen {
		return 0, false
	}
	neg := b[0] == '-'
	d := b
	if neg {
		d = b[1:]
	}
	if len(d) == 0 {
		return 0, false
	}
	if leadingZero := d[0] == '0' && len(b) > 1; leadingZero { // or -0
		return 0, false
	}
	var v uint64
	for i, c := range d {
		c -= '0'
		if c > 9 {
			return 0, false
		}
		if i == 19 || i == 18 && (v > math.MaxUint64/10) {
			return 0, false
		}
		v = v*10 + uint64(c)
	}
	if neg {
		if v > 1<<63 {
			return 0, false
		}
		return -int64(v), true // 1<<63 wraps to the least int64
	}
	if v > math.MaxInt64 {
		return 0, false
	}
	return int64(v), true
}
