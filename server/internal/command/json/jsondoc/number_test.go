package jsondoc

import (
	"cmp"
	"math"
	"strconv"
	"testing"
)

func FuzzNumbersAgreeWithStrconv(f *testing.F) {
	floats := []float64{0, 5e-324, 1.5e-310, 0x1p-1022, 1e-5, 0.000012345678901234567, 1, 1.5, 1 << 53, 1e16, 1 << 63, math.MaxFloat64}
	for i, x := range floats {
		for _, n := range []int64{0, 1, -1, 1<<53 + 1, math.MinInt64} {
			f.Add(math.Float64bits(x), n, uint8(3*i))
		}
	}
	f.Fuzz(func(t *testing.T, bits uint64, n int64, digits uint8) {
		x := math.Float64frombits(bits)
		if !IsFinite(x) {
			return
		}
		tiny := strconv.FormatInt(n, 10) + "e-" + strconv.Itoa(310+int(digits%40))
		for _, text := range []string{strconv.FormatFloat(-x, 'E', int(digits%40), 64), tiny, "2.4703282292062327e-324", "2.4703282292062328e-324"} {
			got, _ := parseFloat([]byte(text))
			if want, _ := strconv.ParseFloat(text, 64); math.Float64bits(got) != math.Float64bits(want) {
				t.Errorf("%s parses as %v", text, got)
			}
		}
		others := []Value{AppendInt(nil, n), appendUnsigned(nil, uint64(n))}
		for _, y := range append([]float64{x, math.Nextafter(x, 0)}, floats...) {
			others = append(others, AppendFloat(nil, y), AppendFloat(nil, -y))
		}
		for _, a := range others[2:] {
			for _, b := range others {
				if got := CompareNumbers(a, b); got != cmp.Compare(a.Float(), b.Float()) {
					t.Errorf("%s and %s compare as %d", a.Text(), b.Text(), got)
				}
			}
		}
	})
}
