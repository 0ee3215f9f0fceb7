package store

import (
	"math"
	"strconv"
)

// StreamID identifies a stream entry by a time in unix milliseconds and a sequence number.
type StreamID struct {
	Ms, Seq uint64
}

// MaxStreamID is the greatest id.
var MaxStreamID = StreamID{math.MaxUint64, math.MaxUint64}

// StreamIDText is the maximum length of a formatted ID.
const StreamIDText = 2*20 + 1

// Less reports whether a comes before b.
func (a StreamID) Less(b StreamID) bool { return a.Ms < b.Ms || a.Ms == b.Ms && a.Seq < b.Seq }

// Compare returns -1, 0 or 1 if a is less than, equal to or greater than b.
func (a StreamID) Compare(b StreamID) int {
	switch {
	case a.Less(b):
		return -1
	case a == b:
		return 0
	}
	return 1
}

// Zero reports whether a is 0-0, which no entry has.
func (a StreamID) Zero() bool { return a == StreamID{} }

// Next returns the ID after a, or false on overflow.
func (a StreamID) Next() (StreamID, bool) {
	switch {
	case a.Seq < math.MaxUint64:
		a.Seq++
	case a.Ms < math.MaxUint64:
		a.Ms++
		a.Seq = 0
	default:
		return StreamID{}, false
	}
	return a, true
}

// Prev returns the ID before a, or false if a is 0-0.
func (a StreamID) Prev() (StreamID, bool) {
	switch {
	case a.Seq > 0:
		a.Seq--
	case a.Ms > 0:
		a.Ms--
		a.Seq = math.MaxUint64
	default:
		return MaxStreamID, false
	}
	return a, true
}

// Append appends the text of the id to dst: "1526919030474-55".
func (a StreamID) Append(dst []byte) []byte {
	dst = strconv.AppendUint(dst, a.Ms, 10)
	dst = append(dst, '-')
	return strconv.AppendUint(dst, a.Seq, 10)
}

// String formats the ID as Append does.
func (a StreamID) String() string { return string(a.Append(nil)) }
