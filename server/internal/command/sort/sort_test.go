package sort

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// sortScore must accept the same strings as C's strtod.
func TestSortScores(t *testing.T) {
	for text, want := range map[string]float64{
		"": 0, "0": 0, "-0": 0, "7": 7, " 7": 7, "\t\n\v\f\r7": 7, "+7": 7, "007": 7, ".5": .5, "5.": 5, "1e3": 1000, "1E+3": 1000,
		"0x10": 16, "0x1.8p1": 3, "0X.8": .5, "-0x1P-1": -.5, "inf": math.Inf(1), "-Infinity": math.Inf(-1), "7\x00rest": 7, "\x00": 0,
		"9223372036854775807": 1 << 63, "-9223372036854775808": -1 << 63, "18446744073709551616": 1 << 64,
		"1e308": 1e308, "2.2250738585072014e-308": 0x1p-1022, "0e9999": 0, "-0x0.0p9": 0, strings.Repeat("0", 1<<20): 0,
		"0x1p-1074": 5e-324,
	} {
		if got, ok := sortScore([]byte(text)); !ok || got != want {
			t.Errorf("%q: %v %v, want %v", text, got, ok, want)
		}
	}
	for _, text := range []string{
		" ", "x", "1x", "1 ", "--1", "+-1", "1e", "1e+", "e5", ".", "0x", "0x1p", "1_0", "0x_1", "nan", "-nan", "nan(1)", "infinite",
		"1e309", "-1e309", "0." + strings.Repeat("0", 1<<20) + "1", "1e-400", "4.9e-324", "1e-320", "0x1p1024", "0x1p-1075", "1 2", "²",
	} {
		if got, ok := sortScore([]byte(text)); ok {
			t.Errorf("%q is no score, but %v", text, got)
		}
	}
}

func TestSortPatterns(t *testing.T) {
	for text, want := range map[string]string{
		"#": "self", "##": "nothing", "": "nothing", "constant": "nothing", "a\x00*": "nothing",
		"w_*": "w_|", "*": "|", "w_*_x*": "w_|_x*", "h_*->f": "h_| f", "h->*": "h->|", "h_*->": "h_|->", "h_*->a->b": "h_| a->b",
		"h_*x->f": "h_|x f", "h_*->\x00f": "h_|->\x00f", "w_*\x00->f": "w_|\x00->f", "h_*->f\x00g": "h_| f\x00g",
	} {
		p := parseSortPattern([]byte(text))
		got := string(p.before) + "|" + string(p.after)
		switch {
		case p.self:
			got = "self"
		case !p.star:
			got = "nothing"
		case p.field != nil:
			got += " " + string(p.field)
		}
		if got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// sortScore must agree with strconv.ParseFloat wherever both accept the input.
func FuzzSortScore(f *testing.F) {
	for _, s := range []string{"1", "-0x1p3", " 1e5", "inf", "1_0", "4.9e-324", ""} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, ok := sortScore(text)
		want, err := strconv.ParseFloat(string(text), 64)
		if ok && (math.IsNaN(got) || err == nil && got != want) {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
		if !ok && err == nil && math.Abs(want) >= minNormal && !strings.Contains(string(text), "_") {
			t.Errorf("%q is no score", text)
		}
	})
}

// A SORT that must wait for its turn copies nothing.
func TestWaitingSortCopiesNothing(t *testing.T) {
	c := command.NewCtx(command.Env{
		KS: store.New(store.Options{Hash: func([]byte) uint64 { return 1 }}), SlotOf: func([]byte) uint16 { return 0 },
		ReserveOffload: func(int64) command.Admission { return command.AdmitLater },
	})
	c.Load(command.Caller{Proto: 2}, nil, bytes.Fields([]byte("SORT_RO l")), 0, nil)
	rows := Rows()
	c.Row = rows[slices.IndexFunc(rows, func(r *command.Row) bool { return r.Name == "sort_ro" })]
	c.KS.LockSlot(c.Slot)
	defer c.KS.UnlockSlot(c.Slot)
	l := c.KS.List(c.Ref(1), c.LookupWrite(c.Ref(1)), c.Now)
	l.Push(false, slices.Repeat([][]byte{[]byte("1")}, command.OffloadThreshold)...)
	s := &sorter{count: -1}
	if s.run(&c); !c.WillRestart() || len(s.elems) > 0 {
		t.Errorf("it has copied %d elements", len(s.elems))
	}
}
