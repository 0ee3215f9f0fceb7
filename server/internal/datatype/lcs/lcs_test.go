package lcs

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// plainLCS is the textbook dynamic program, with Redis's backtracking.
func plainLCS(a, b []byte) (length int, runs []Range) {
	rows := make([][]int, len(a)+1)
	rows[0] = make([]int, len(b)+1)
	for i, x := range a {
		rows[i+1] = make([]int, len(b)+1)
		for j, y := range b {
			if rows[i+1][j+1] = max(rows[i][j+1], rows[i+1][j]); x == y {
				rows[i+1][j+1] = rows[i][j] + 1
			}
		}
	}
	last := Range{A: -1}
	for i, j := len(a), len(b); i > 0 && j > 0; {
		switch {
		case a[i-1] == b[j-1]:
			i--
			j--
			if last.A == i+1 && last.B == j+1 {
				last = Range{i, j, last.Len + 1}
				runs[len(runs)-1] = last
			} else {
				last = Range{i, j, 1}
				runs = append(runs, last)
			}
		case rows[i-1][j] > rows[i][j-1]:
			i--
		default:
			j--
		}
	}
	return rows[len(a)][len(b)], runs
}

func TestLCSByBits(t *testing.T) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	text := func(letters int) []byte {
		s := make([]byte, rnd.IntN(200))
		for i := range s {
			s[i] = byte(rnd.IntN(letters))
		}
		return s
	}
	for range 2000 {
		letters := 1 + rnd.IntN(256)
		if rnd.IntN(2) == 0 {
			letters = 1 + rnd.IntN(4)
		}
		a, b := text(letters), text(letters)
		length, runs := plainLCS(a, b)
		table := NewTable(a, b)
		if table.Length != length || Length(a, b) != length || len(table.Common()) != length || !slices.Equal(table.Ranges(), runs) {
			t.Fatalf("seed %d: %q and %q: %d, %d, %v, want %d, %v", seed, a, b, table.Length, Length(a, b), table.Ranges(), length, runs)
		}
	}
}

// TestLCSMemory uses about the longest strings that LCS accepts, for which a table of integers would take 512 MB.
func TestLCSMemory(t *testing.T) {
	const most = 16 << 20 // bytes
	long := make([]byte, 11000)
	for i := range long {
		long[i] = byte(i * i >> 3)
	}
	if n := cap(NewTable(long, long[1:]).rows); n > most || n > Memory(len(long), len(long)) {
		t.Errorf("the table takes %d bytes", n)
	}
	wide := make([]byte, 1<<20)
	if n := Length(long[:100], wide); n == 0 || n != NewTable(long[:100], wide).Length {
		t.Errorf("a short and a long string have %d bytes in common", n)
	}
}
