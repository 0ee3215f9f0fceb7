package decimal

import (
	"math"
	"strconv"
	"testing"
)

// The expected strings come from redis-server 7.2.4.
func TestAppend(t *testing.T) {
	for f, want := range map[float64]string{
		0: "0", math.Copysign(0, -1): "-0", 3: "3", -1: "-1", 0.1: "0.1", 1e17: "100000000000000000", 5e-324: "5e-324", -1e300: "-1e+300",
		123456789012345678: "123456789012345680", 0.0001: "0.0001", 0.000001: "0.000001", 0.0000001: "1e-7", 0.00000012: "1.2e-7", -3.25: "-3.25",
		0.6666666666666666: "0.6666666666666666", math.MaxFloat64: "1.7976931348623157e+308", 9007199254740992: "9007199254740992",
		2251799813685249.5: "2251799813685249.5", 5e18: "5e+18", 9223372036854775808: "9223372036854776000", 1e19: "1e+19", 1e22: "1e+22",
		1.5e-5: "0.000015", 1.5e-7: "1.5e-7", -0.00001234: "-1.234e-5", 12345678901234567890123: "12345678901234568000000",
		4611686018427387904: "4611686018427387904", 1e-310: "1e-310", math.Inf(1): "inf", math.Inf(-1): "-inf", math.NaN(): "nan",
	} {
		if got := string(Append(nil, f)); got != want {
			t.Errorf("%v: %q, want %q", f, got, want)
		}
	}
	var buf [MaxLen]byte
	if allocs := testing.AllocsPerRun(100, func() { _ = Append(buf[:0], -1.2345678901234567e-300) }); allocs > 0 {
		t.Errorf("%v allocations", allocs)
	}
}

// FuzzAppend checks that every number round-trips.
func FuzzAppend(f *testing.F) {
	f.Add(0.1)
	f.Add(5e18)
	f.Fuzz(func(t *testing.T, x float64) {
		text := string(Append(nil, x))
		got, err := strconv.ParseFloat(text, 64)
		if err != nil || len(text) > MaxLen || math.Float64bits(got) != math.Float64bits(x) && !math.IsNaN(x) {
			t.Errorf("%v: %q reads as %v, %v", x, text, got, err)
		}
	})
}
