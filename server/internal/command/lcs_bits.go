package command

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// The lengths of the longest common subsequences of all prefixes of a and b make a table (Cormen et al., "Introduction to Algorithms", 15.4). From one
// place to the next in a row they grow by one or not at all, so a row is kept as bits, of which a word is worked out at once: H. Hyyrö, "Bit-parallel
// LCS-length computation revisited" (2004). That takes a 32nd of the room of numbers, and much less time.

// lcsRow is a row of the table, for a prefix of a. It has a bit for each byte of b, which is 0 if the length grows by one
// there.
type lcsRow struct {
	words []uint64
	in    [256][]uint64 // for each byte of a: where b has it
}

// newLCSRow is the row of the empty prefix of a.
func newLCSRow(a, b []byte) *lcsRow {
	n := (len(b) + 63) / 64
	r := &lcsRow{words: make([]uint64, n)}
	for i := range r.words {
		r.words[i] = ^uint64(0)
	}
	for _, x := range a {
		if r.in[x] == nil {
			r.in[x] = make([]uint64, n)
		}
	}
	for j, y := range b {
		if in := r.in[y]; in != nil {
			in[j/64] |= 1 << (j % 64)
		}
	}
	return r
}

// add makes it the row of a prefix that is longer by x.
func (r *lcsRow) add(x byte) {
	carry, in := uint64(0), r.in[x]
	for i, w := range r.words {
		var sum uint64
		sum, carry = bits.Add64(w, w&in[i], carry)
		r.words[i] = sum | w&^in[i]
	}
}

// length is the last number of the row. Behind the end of b all bits are set.
func (r *lcsRow) length() (n int) {
	for _, w := range r.words {
		n += bits.OnesCount64(^w)
	}
	return n
}

// lcsRoom is about how many bytes of memory the work on strings of two lengths takes: rows of bits, and as much again for
// the places at which the bytes of one string are in the other.
func lcsRoom(a, b int) int {
	if lcsTooLong(a, b) {
		return 0
	}
	return a*(b/8+1) + min(a, 256)*(b/8+8)
}

// lcsLength is the length of the longest common subsequence. It needs one row, of the shorter string.
func lcsLength(a, b []byte) int {
	if len(a) < len(b) {
		a, b = b, a
	}
	r := newLCSRow(a, b)
	for _, x := range a {
		r.add(x)
	}
	return r.length()
}

// lcsTable is all rows, from which the subsequence itself is read.
type lcsTable struct {
	a, b   []byte
	rows   []byte // for each prefix of a but the empty one
	width  int    // bytes of a row
	length int
}

func newLCSTable(a, b []byte) *lcsTable {
	t := &lcsTable{a: a, b: b, width: (len(b) + 7) / 8}
	t.rows = make([]byte, 0, len(a)*t.width+8)
	r := newLCSRow(a, b)
	for i, x := range a {
		r.add(x)
		for _, w := range r.words {
			t.rows = binary.LittleEndian.AppendUint64(t.rows, w)
		}
		t.rows = t.rows[:(i+1)*t.width] // the last word may have more bytes than b needs
	}
	t.length = r.length()
	return t
}

// grows reports whether the length for i bytes of a and j of b is more than for j-1.
func (t *lcsTable) grows(i, j int) bool {
	return t.rows[(i-1)*t.width+(j-1)/8]>>((j-1)%8)&1 == 0
}

// ranges returns the longest common subsequence as runs, the last one first. Of several longest ones Redis's choice is kept: going back from the
// ends, it drops a byte of a where that leaves strictly more than dropping one of b. As one of the two leaves all, that is where the row grows.
func (t *lcsTable) ranges() (runs []lcsRange) {
	run := lcsRange{}
	for i, j := len(t.a), len(t.b); i > 0 && j > 0; {
		switch {
		case t.a[i-1] == t.b[j-1]:
			i--
			j--
			run = lcsRange{i, j, run.n + 1}
			continue
		case t.grows(i, j):
			i--
		default:
			j--
		}
		if run.n > 0 {
			runs = append(runs, run)
			run = lcsRange{}
		}
	}
	if run.n > 0 {
		runs = append(runs, run)
	}
	return runs
}

// common returns the longest common subsequence itself.
func (t *lcsTable) common() []byte {
	s := make([]byte, 0, t.length)
	for _, r := range slices.Backward(t.ranges()) {
		s = append(s, t.a[r.a:r.a+r.n]...)
	}
	return s
}
