package command

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/testenv"
)

// plainLCS works the table of lengths out number by number, and goes back through it as Redis does.
func plainLCS(a, b []byte) (length int, runs []lcsRange) {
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
	last := lcsRange{a: -1}
	for i, j := len(a), len(b); i > 0 && j > 0; {
		switch {
		case a[i-1] == b[j-1]:
			i--
			j--
			if last.a == i+1 && last.b == j+1 {
				last = lcsRange{i, j, last.n + 1}
				runs[len(runs)-1] = last
			} else {
				last = lcsRange{i, j, 1}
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
		table := newLCSTable(a, b)
		if table.length != length || lcsLength(a, b) != length || len(table.common()) != length || !slices.Equal(table.ranges(), runs) {
			t.Fatalf("seed %d: %q and %q: %d, %d, %v, want %d, %v", seed, a, b, table.length, lcsLength(a, b), table.ranges(), length, runs)
		}
	}
}

// TestLCSTakesLittleRoom is about the longest strings that LCS takes: their lengths as numbers would take 512 MB.
func TestLCSTakesLittleRoom(t *testing.T) {
	const most = 16 << 20 // bytes
	long := make([]byte, 11000)
	for i := range long {
		long[i] = byte(i * i >> 3)
	}
	if n := cap(newLCSTable(long, long[1:]).rows); n > most || n > lcsRoom(len(long), len(long)) {
		t.Errorf("the table takes %d bytes", n)
	}
	wide := make([]byte, 1<<20)
	if n := lcsLength(long[:100], wide); n == 0 || n != newLCSTable(long[:100], wide).length {
		t.Errorf("a short and a long string have %d bytes in common", n)
	}
}

// TestLCSInTransaction has LCS give the same replies inside a transaction as outside, on both sides of the limit.
func TestLCSInTransaction(t *testing.T) {
	for _, sizes := range [][2]int{{0, 0}, {1, 1}, {11_584, 11_584}, {11_585, 11_585}, {20_000, 20_000}, {63, 3 << 20}, {1 << 20, 200}} {
		cl := newCluster(1)
		cl.nodes[0].Watcher = noWatcher{}
		cl.do([]byte("SET"), []byte("a"), make([]byte, sizes[0]))
		cl.do([]byte("SET"), []byte("b"), make([]byte, sizes[1]))
		for _, line := range []string{"LCS a b LEN", "LCS a b IDX", "LCS a b WHAT", "LCS a b LEN IDX"} {
			want := "*1\r\n" + string(cl.do(words(line)...))
			args := request(t, line)
			if got := string(cl.on(0, args, func(c *Ctx) { c.Run(testTable.LookupInner(args)) })); got != want {
				t.Errorf("%s with lengths %v: got %.100q, want %.100q", line, sizes, got, want)
			}
		}
	}
}
