package command

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A pattern that may name keys in other slots must be rejected.
func TestSortPatternsKeepToTheSlot(t *testing.T) {
	cl := newCluster(1)
	for pattern, want := range map[string]bool{
		"{s}w_*": true, "x{s}*->f": true, "{s}*": true, "constant": true, "#": true, "{other}": true, "": true,
		"w_*": false, "{other}*": false, "*{s}": false, "{*}": false, "{s*}": false, "{}{s}*": false, "w_*->{s}": false,
	} {
		for option, text := range map[string]string{"BY": "BY", "GET": "GET"} {
			errText := "-ERR " + text + " option of SORT denied in Cluster mode.\r\n"
			for _, name := range []string{"SORT", "SORT_RO"} {
				got := string(cl.do([]byte(name), []byte("{s}list"), []byte(option), []byte(pattern)))
				if (got != errText) != want {
					t.Errorf("%s {s}list %s %s: %q", name, option, pattern, got)
				}
			}
		}
	}
}

// The requested range must equal that of a full sort.
func TestPartialSort(t *testing.T) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for range 5000 {
		a := make([]int, 1+rnd.IntN(200))
		kinds, up := 1+rnd.IntN(len(a)), rnd.IntN(4)
		for i := range a {
			a[i] = rnd.IntN(kinds)
			if up == 0 {
				a[i] += i
			}
		}
		want := slices.Sorted(slices.Values(a))
		from := rnd.IntN(len(a))
		to := from + rnd.IntN(len(a)-from)
		PartialSort(a, from, to, func(x, y *int) int { return cmp.Compare(*x, *y) })
		if !slices.Equal(a[from:to+1], want[from:to+1]) {
			t.Fatalf("seed %d: from %d to %d: %v", seed, from, to, a)
		}
		if slices.Sort(a); !slices.Equal(a, want) {
			t.Fatalf("seed %d: elements are lost", seed)
		}
	}
}
