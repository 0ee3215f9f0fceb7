package listpack

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func readAll(b []byte) (all []string, err error) {
	r, err := NewReader(b)
	for err == nil && r.More() {
		var e Element
		if e, err = r.Next(); err == nil {
			all = append(all, string(e.Append(nil)))
		}
	}
	return all, err
}

func TestReaderAcceptsBothBacklens(t *testing.T) {
	want := []string{strings.Repeat("x", 16378), "0", ""}
	p := New(nil)
	for _, s := range want {
		p = p.Append([]byte(s))
	}
	short := p.ShortenBacklens()
	if len(short) != len(p)-1 || !HasShortBacklen(short) || HasShortBacklen(p) {
		t.Fatalf("%d bytes were shortened to %d", len(p), len(short))
	}
	for _, b := range [][]byte{p, short} {
		if got, err := readAll(b); err != nil || !slices.Equal(got, want) {
			t.Errorf("from %d bytes: %.20q, %v", len(b), got, err)
		}
	}
	if _, err := new(Reader).Next(); !errors.Is(err, ErrMalformed) {
		t.Errorf("past the end: %v", err)
	}
}

// FuzzReader checks that a Reader agrees with Check on everything but the count.
func FuzzReader(f *testing.F) {
	seed := New(nil)
	for _, s := range []string{"", "1", "-1", "5000", "-40000", "9000000", "1234567890123", "abc", strings.Repeat("x", 130)} {
		seed = seed.Append([]byte(s))
		f.Add(slices.Clone([]byte(seed)))
	}
	for _, elements := range []string{"\x01\x02\x01\x01", "\xf5\x01\x01\x01", "\xf0\xff\xff\xff", "\x01\x01\x01\x01"} {
		f.Add([]byte("\x0b\x00\x00\x00\x01\x00" + elements + "\xff"))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := readAll(b)
		switch p, checkErr := Check(b, len(b)); {
		case checkErr == errCount && err == nil:
		case err != checkErr:
			t.Errorf("the error is %v, but that of Check is %v", err, checkErr)
		case err == nil && !slices.Equal(got, texts(p)):
			t.Errorf("%q, want %q", got, texts(p))
		}
	})
}
