package trace

import (
	"bytes"
	"compress/gzip"
	"math"
	"slices"
	"strings"
	"testing"
)

func zipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

func TestRead(t *testing.T) {
	const text = "user:1\r\n\n  b\t100\nuser:1 7"
	want := []Request{{0, 0}, {1, 100}, {0, 7}}
	for _, input := range []string{text, zipped(text)} {
		for limit, n := range map[int]int{0: 3, 2: 2, 9: 3} {
			if got, err := Read(strings.NewReader(input), limit); err != nil || !slices.Equal(got, want[:n]) {
				t.Errorf("%q, limit %d: %v, %v", input, limit, got, err)
			}
		}
	}
}

func TestReadErrors(t *testing.T) {
	const maxLines = 4
	whole := zipped("a\nb\n")
	for input, want := range map[string]string{
		"":                                    "no requests",
		"a\nb 1 2\n":                          "line 2: 3 fields, want KEY or KEY BYTES",
		"a 0":                                 `line 1: the size "0" is not 1 to 1048576 bytes`,
		"a 1048577":                           "is not 1 to",
		"a 1kb":                               "is not 1 to",
		"\xfd7zXZ\x00":                        "binary data",
		"a\n" + strings.Repeat("k", MaxLine):  "line 2 is longer than 4096 bytes",
		zipped(strings.Repeat("\n", 100_000)): "more than 4 lines",
		"\x1f\x8bnot gzip at all":             "invalid gzip data",
		whole[:len(whole)-4]:                  "unexpected EOF",
	} {
		if _, err := read(strings.NewReader(input), 0, maxLines); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: %v, want %q", input, err, want)
		}
	}
	if _, err := read(strings.NewReader("a\nb\nc\nd\n"), 0, maxLines); err != nil {
		t.Errorf("at the limit: %v", err)
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte("a\nb 10\n\na 1048576"))
	f.Add([]byte(zipped("a 1\nb\n")))
	f.Fuzz(func(t *testing.T, input []byte) {
		const maxLines = 1000
		requests, err := read(bytes.NewReader(input), 0, maxLines)
		if (err == nil) == (len(requests) == 0) || len(requests) > maxLines {
			t.Fatalf("%d requests, and the error %v", len(requests), err)
		}
		FillSizes(requests, 1000, 3, 1)
		keys, _ := WorkingSet(requests)
		for _, r := range requests {
			if int(r.Key) >= keys || r.Bytes < 1 || r.Bytes > MaxValue {
				t.Fatalf("%+v among %d keys", r, keys)
			}
		}
	})
}

func TestGenerate(t *testing.T) {
	const requests, keys = 40_000, 1000
	countOf := func(l Load) map[uint32]int {
		l.Requests, l.Keys, l.Skew = requests, keys, 1
		list := l.Generate()
		if !slices.Equal(list, l.Generate()) {
			t.Errorf("%+v is not repeatable", l)
		}
		count := map[uint32]int{}
		for _, r := range list {
			count[r.Key]++
		}
		return count
	}
	newReads := func(count map[uint32]int) (total, most int) {
		for key, n := range count {
			if key >= keys {
				total, most = total+n, max(most, n)
			}
		}
		return total, most
	}
	plain := countOf(Load{})
	if ratio := float64(plain[0]) / float64(plain[9]); math.Abs(ratio-10) > 1.5 || len(plain) > keys {
		t.Errorf("the first of %d keys is read %.1f times as often as the tenth", len(plain), ratio)
	}
	if total, most := newReads(countOf(Load{Scans: true})); total != requests/scanDivisor || most != 1 {
		t.Errorf("scans have %d reads, and up to %d of one key", total, most)
	}
	if total, most := newReads(countOf(Load{Shifts: true})); total < requests/4 || most < 100 {
		t.Errorf("shifted keys have %d reads, and the most popular has %d", total, most)
	}
}

func TestFillSizes(t *testing.T) {
	requests := Load{Requests: 5000, Keys: 2000}.Generate()
	requests[0].Bytes = 7
	FillSizes(requests, 1000, 1, 1)
	byKey, small := map[uint32]uint32{}, 0
	for _, r := range requests[1:] {
		if was, seen := byKey[r.Key]; seen && was != r.Bytes {
			t.Fatalf("key %d has %d and %d bytes", r.Key, was, r.Bytes)
		}
		if byKey[r.Key] = r.Bytes; r.Bytes < 1000 {
			small++
		}
	}
	if requests[0].Bytes != 7 || small < 2300 || small > 2700 {
		t.Errorf("a given size became %d, and %d of 5000 are below the median", requests[0].Bytes, small)
	}
}
