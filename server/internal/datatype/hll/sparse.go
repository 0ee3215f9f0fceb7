package hll

import (
	"encoding/binary"
	"strconv"
)

// Setting a sparse register splits its run into up to three, and then merges adjacent runs of equal rank, up to four
// registers. To produce the same bytes as Redis, merging starts at the previous run and stops after five steps. A
// search resumes at the run before the last match, which edits do not move, so ascending updates avoid rescanning.

const (
	maxZeros      = 64 // longest run of zeros in one byte
	maxRun        = 4  // longest run of a non-zero rank
	maxSparseRank = 32 // the highest rank of a run
	mergeSteps    = 5  // runs examined for merging
)

// run decodes the run of n registers at an offset. As in Redis, a truncated two-byte run reads as if 0 followed.
func (s Sketch) run(at int) (rank uint8, n, size int) {
	switch b := s[at]; {
	case b>>7 == 1:
		return b>>2&0x1f + 1, int(b&3) + 1, 1
	case b>>6 == 0:
		return 0, int(b) + 1, 1
	case at+1 < len(s):
		return 0, int(b&0x3f)<<8 + int(s[at+1]) + 1, 2
	default:
		return 0, int(b&0x3f)<<8 + 1, 2
	}
}

// runs calls do with each run's first register, length and rank. It returns false unless the runs cover exactly
// NumRegisters, and never passes a register out of range.
func (s Sketch) runs(do func(from, n int, rank uint8)) bool {
	from := 0
	for at := HeaderLen; at < len(s); {
		rank, n, size := s.run(at)
		if n > NumRegisters-from {
			return false
		}
		do(from, n, rank)
		from += n
		at += size
	}
	return from == NumRegisters
}

func appendZeros(dst []byte, n int) []byte {
	if n > maxZeros {
		return append(dst, 0x40|byte((n-1)>>8), byte(n-1))
	}
	return append(dst, byte(n-1))
}

func appendRun(dst []byte, rank uint8, n int) []byte {
	switch {
	case n == 0:
		return dst
	case rank == 0:
		return appendZeros(dst, n)
	}
	return append(dst, 0x80|(rank-1)<<2|byte(n-1))
}

// sparseEdit is a sparse sketch that is being changed.
type sparseEdit struct {
	s      Sketch
	maxLen int       // size limit in bytes
	from   sparseRun // where searches for later registers resume; zero = the start
}

// sparseRun locates one run of a sparse sketch. Offsets are in bytes from the end of the header.
type sparseRun struct {
	at     int
	first  int // index of the run's first register
	before int // offset of the previous run, if any
}

// registerPos describes the run that contains a register.
type registerPos struct {
	sparseRun
	prev    sparseRun
	hasPrev bool // prev is set, so a search may resume there
	n, size int
	rank    uint8
}

// runLengths maps a run's first byte to its length in registers, or to 0 for a two-byte run.
var runLengths = func() (t [256]uint8) {
	for b := range t {
		if _, n, size := (Sketch{byte(b)}).run(0); size == 1 {
			t[b] = uint8(n)
		}
	}
	return t
}()

// eightRuns returns the total length of eight one-byte runs and that of the last, or 0 if any run takes two bytes.
func eightRuns(w uint64) (sum, last int) {
	const (
		ones   = 0x0101_0101_0101_0101
		tops   = 0x80 * ones
		zeros  = 0x3f * ones // length bits of a run of zeros
		ranked = 0x3c        // the length bits that a non-zero run uses for its rank instead
		evens  = 0x00ff_00ff_00ff_00ff
	)
	if w<<1&^w&tops != 0 {
		return 0, 0
	}
	n := w & zeros &^ (w & tops >> 7 * ranked)
	pairs := n&evens + n>>8&evens
	return int(pairs*0x0001_0001_0001_0001>>48) + 8, int(n>>56) + 1
}

// find locates a register. It returns false if the sketch ends too early.
func (e *sparseEdit) find(index int) (spot registerPos, ok bool) {
	var begin sparseRun
	if index >= e.from.first {
		begin = e.from
	}
	runs := e.s[HeaderLen:]
	at, first, before := begin.at, begin.first, begin.before
	prevFirst, prevBefore := 0, 0
	for at < len(runs) {
		n, size := int(runLengths[runs[at]]), 1
		if n == 0 {
			n, size = int(runs[at]&0x3f)<<8+1, 2
			if at+1 < len(runs) {
				n += int(runs[at+1])
			}
		} else if index >= first+maxZeros && at+8 <= len(runs) {
			if sum, last := eightRuns(binary.LittleEndian.Uint64(runs[at:])); sum > 0 && index >= first+sum {
				first += sum
				at += 8
				before, prevFirst, prevBefore = at-1, first-last, at-2
				continue
			}
		}
		if index < first+n {
			spot = registerPos{sparseRun: sparseRun{at, first, before}, hasPrev: at > begin.at, n: n, size: size}
			if spot.hasPrev {
				spot.prev = sparseRun{before, prevFirst, prevBefore}
				e.from = spot.prev
			}
			spot.rank, _, _ = runs.run(at)
			return spot, true
		}
		prevFirst, prevBefore = first, before
		before = at
		at += size
		first += n
	}
	return spot, false
}

// put raises the register at spot to rank. If the sketch must become dense first, it changes nothing and returns false.
func (e *sparseEdit) put(spot *registerPos, index int, rank uint8) bool {
	if rank > maxSparseRank {
		return false
	}
	var buf [5]byte
	left := index - spot.first
	seq := appendRun(buf[:0], spot.rank, left)
	seq = appendRun(seq, rank, 1)
	seq = appendRun(seq, spot.rank, spot.n-left-1)
	grown := len(seq) - spot.size
	if grown > 0 && len(e.s)+grown > e.maxLen {
		return false
	}
	at := HeaderLen + spot.at
	cut := at+spot.size > len(e.s)
	if cut {
		e.s = append(e.s, 0)
	}
	end := len(e.s)
	if grown > 0 {
		e.s = append(e.s, buf[:grown]...)
	}
	copy(e.s[at+len(seq):], e.s[at+spot.size:end])
	e.s = e.s[:end+grown]
	copy(e.s[at:], seq)
	if cut { // keep a truncated sketch truncated
		e.s = e.s[:len(e.s)-1]
	}

	e.from = sparseRun{}
	if spot.hasPrev {
		e.from = spot.prev
	}
	e.join(HeaderLen + spot.before)
	return true
}

// join merges adjacent runs of equal rank, starting at offset at.
func (e *sparseEdit) join(at int) {
	s := e.s
	for steps := mergeSteps; steps > 0 && at < len(s); steps-- {
		rank, n, size := s.run(at)
		if rank > 0 && at+1 < len(s) {
			if next, m, _ := s.run(at + 1); next == rank && n+m <= maxRun {
				appendRun(s[:at+1], rank, n+m)
				s = append(s[:at], s[at+1:]...)
				continue
			}
		}
		at += size
	}
	e.s = s
}

// AppendRuns appends the runs of a sparse sketch as text, in the format of PFDEBUG DECODE.
func (s Sketch) AppendRuns(dst []byte) []byte {
	begin := len(dst)
	for at := HeaderLen; at < len(s); {
		rank, n, size := s.run(at)
		switch {
		case size == 2:
			dst = append(dst, "Z:"...)
		case rank == 0:
			dst = append(dst, "z:"...)
		default:
			dst = append(dst, "v:"...)
			dst = strconv.AppendInt(dst, int64(rank), 10)
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(dst, int64(n), 10)
		dst = append(dst, ' ')
		at += size
	}
	if len(dst) > begin {
		dst = dst[:len(dst)-1]
	}
	return dst
}
