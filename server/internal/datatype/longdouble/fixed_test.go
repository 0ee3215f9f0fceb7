package longdouble

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestAddFixedMatchesBigFloat(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	digits := func(most int) (s string) {
		from := []string{"0123456789", "0123456789", "0", "9", "00000005", "0123456789.-e "}[rng.IntN(6)]
		for range rng.IntN(most + 2) {
			s += string(from[rng.IntN(len(from))])
		}
		return s
	}
	number := func() []byte {
		sign := "-"[:rng.IntN(2)]
		if rng.IntN(4) == 0 { // exact in binary, which makes ties in the 18th decimal
			return strconv.AppendFloat([]byte(sign), float64(rng.IntN(1<<20))/(1<<18), 'f', -1, 64)
		}
		return []byte(sign + digits(maxFixedIntDigits) + "." + digits(maxFixedDecimals))
	}
	const cases = 20_000
	accepted := 0
	for i := range cases {
		a, b := number(), number()
		if i%8 == 0 { // nearly cancels a
			b = append([]byte("-"), a[:len(a)-rng.IntN(2)]...)
		}
		got, ok := addFixed(a, b)
		if !ok {
			continue
		}
		accepted++
		x, xOK := Parse(a)
		y, yOK := Parse(b)
		if !xOK || !yOK {
			t.Fatalf("%q + %q = %s, want an error", a, b, got)
		}
		if want := Format(Add(x, y)); string(got) != string(want) {
			t.Fatalf("%s + %s = %s, want %s", a, b, got, want)
		}
	}
	if accepted < cases/4 {
		t.Errorf("only %d of %d sums were accepted", accepted, cases)
	}
}
