package importlease

import (
	"fmt"
	"math"
	"slices"
	"testing"
)

func TestApply(t *testing.T) {
	var table Table
	for i, step := range []struct {
		name             string
		req              Lease
		token, watermark int64
	}{
		{"acquire", Lease{"a", 0, 9, 0, ""}, 1, 0},
		{"repeat", Lease{"a", 0, 9, 0, ""}, 1, 0},
		{"second import", Lease{"b", 0, 9, 5, ""}, 3, 5},
		{"advance", Lease{"b", 3, 9, 7, ""}, 3, 7},
		{"delayed renewal", Lease{"b", 3, 9, 5, ""}, 3, 7},
		{"third import", Lease{"c", 0, 9, 1, ""}, 6, 1},
		{"release", Lease{"c", 6, 0, 1, ""}, 0, 7},
		{"renewal after the end", Lease{"c", 6, 9, 1, ""}, 0, 7},
		{"delayed acquisition", Lease{"c", 0, 9, 1, ""}, 9, 1},
		{"renewal after a gap", Lease{"c", 6, 9, 1, ""}, 0, 1},
	} {
		var token int64
		if table, token = table.Apply(step.req, int64(i+1)); token != step.token || table.Watermark() != step.watermark {
			t.Fatalf("%s: token %d, table %q", step.name, token, table)
		}
	}
}

func TestScopeLastsFromAcquisition(t *testing.T) {
	var table Table
	for _, req := range []Lease{{ID: "a", Millis: 9, Scope: "first"}, {ID: "b", Millis: 9}, {ID: "a", Token: 1, Millis: 9}, {ID: "b", Token: 1, Millis: 9, Scope: "late"}} {
		table, _ = table.Apply(req, 1)
		table = Parse(table.String())
	}
	if len(table) != 2 || table[0].Scope != "first" || table[1].Scope != "" {
		t.Errorf("the table is %q", table)
	}
}

func TestFullTableFitsSetting(t *testing.T) {
	const settingBytes = 1 << 10 // ring.MaxSettingValue
	var table Table
	for i := range maxLeases + 1 {
		table, _ = table.Apply(Lease{fmt.Sprintf("%0*d", MaxIDBytes, i), 0, maxMillis, maxWatermark, "a scope"}, math.MaxInt64)
	}
	if size := len(table.String()); len(table) != maxLeases || size > settingBytes {
		t.Errorf("%d leases in %d bytes", len(table), size)
	}
}

func FuzzTable(f *testing.F) {
	f.Add("a", int64(1), int64(2), int64(3))
	f.Add("a 1 2 3\nb", int64(1), int64(2), int64(3))
	f.Add("+ first\na 1 2 3\n+ scope", int64(1), int64(2), int64(3))
	f.Fuzz(func(t *testing.T, text string, token, millis, watermark int64) {
		table := Parse(text)
		if l := (Lease{text, token, millis, watermark, ""}); l.Validate() == nil {
			table = append(table, l)
		}
		if got := Parse(table.encode(true)); !slices.Equal(got, table) {
			t.Errorf("%q became %q", table, got)
		}
	})
}
