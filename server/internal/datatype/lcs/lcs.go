// Package lcs finds the longest common subsequence of two strings, with Hyyrö's bit-parallel algorithm.
//
// It knows nothing of keys or replies, and the caller limits the lengths. Of several longest subsequences it returns
// the one that Redis does.
package lcs

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// In the classic table of LCS lengths (Cormen et al., "Introduction to Algorithms", 15.4), adjacent cells of a row
// differ by 0 or 1. So a row is stored as bits, in 1/32 of the space, and is computed a word at a time: H. Hyyrö,
// "Bit-parallel LCS-length computation revisited" (2004).

// row is the table row for a prefix of a. It has one bit per byte of b, which is 0 where the length increases.
type row struct {
	words []uint64
	in    [256][]uint64 // for each byte value in a, a bitmap of its positions in b
}

// newRow returns the row for the empty prefix of a.
func newRow(a, b []byte) *row {
	n := (len(b) + 63) / 64
	r := &row{words: make([]uint64, n)}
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

// add advances the row by x, the next byte of a.
func (r *row) add(x byte) {
	carry, in := uint64(0), r.in[x]
	for i, w := range r.words {
		var sum uint64
		sum, carry = bits.Add64(w, w&in[i], carry)
		r.words[i] = sum | w&^in[i]
	}
}

// length returns the row's last LCS length. The padding bits beyond b are all 1.
func (r *row) length() (n int) {
	for _, w := range r.words {
		n += bits.OnesCount64(^w)
	}
	return n
}

// Length returns the length of the longest common subsequence. It keeps one row, as long as the shorter string.
func Length(a, b []byte) int {
	if len(a) < len(b) {
		a, b = b, a
	}
	r := newRow(a, b)
	for _, x := range a {
		r.add(x)
	}
	return r.length()
}

// Table holds all rows, so that the subsequence itself can be recovered.
type Table struct {
	a, b   []byte
	rows   []byte // one row per non-empty prefix of a
	width  int    // bytes of a row
	Length int    // length of the longest common subsequence
}

// NewTable computes the table of a and b. It keeps references to both.
func NewTable(a, b []byte) *Table {
	t := &Table{a: a, b: b, width: (len(b) + 7) / 8}
	t.rows = make([]byte, 0, len(a)*t.width+8)
	r := newRow(a, b)
	for i, x := range a {
		r.add(x)
		for _, w := range r.words {
			t.rows = binary.LittleEndian.AppendUint64(t.rows, w)
		}
		t.rows = t.rows[:(i+1)*t.width] // the last word may have more bytes than b needs
	}
	t.Length = r.length()
	return t
}

// grows reports whether the LCS of a[:i] and b[:j] is longer than that of a[:i] and b[:j-1].
func (t *Table) grows(i, j int) bool {
	return t.rows[(i-1)*t.width+(j-1)/8]>>((j-1)%8)&1 == 0
}

// Ranges returns the longest common subsequence as runs, last first. It breaks ties as Redis does: backtracking drops a
// byte of a only if that is strictly better than dropping one of b, which is exactly where the row grows.
func (t *Table) Ranges() (runs []Range) {
	run := Range{}
	for i, j := len(t.a), len(t.b); i > 0 && j > 0; {
		switch {
		case t.a[i-1] == t.b[j-1]:
			i--
			j--
			run = Range{i, j, run.Len + 1}
			continue
		case t.grows(i, j):
			i--
		default:
			j--
		}
		if run.Len > 0 {
			runs = append(runs, run)
			run = Range{}
		}
	}
	if run.Len > 0 {
		runs = append(runs, run)
	}
	return runs
}

// Common returns the longest common subsequence itself.
func (t *Table) Common() []byte {
	s := make([]byte, 0, t.Length)
	for _, r := range slices.Backward(t.Ranges()) {
		s = append(s, t.a[r.A:r.A+r.Len]...)
	}
	return s
}

// Range is a run of bytes that a and b have in common: a[A:A+Len] and b[B:B+Len].
type Range struct{ A, B, Len int }

// Memory estimates how many bytes [NewTable] needs for strings of lengths a and b.
func Memory(a, b int) int { return a*(b/8+1) + min(a, 256)*(b/8+8) }
