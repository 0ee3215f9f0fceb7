package rdbmodule

import (
	"bytes"
	"math"
	"testing"

	"github.com/ringcache/ringcache/server/rdb"
)

func TestRecordedID(t *testing.T) {
	if id := NewID("MBbloom--", 4); id != 0x3016e5a289bef804 {
		t.Errorf("got %x", id)
	}
}

// rewrite reads an integer, a number and a string that follow a type code, and writes them again.
func rewrite(value []byte) ([]byte, error) {
	in := rdb.NewReader(value, 1<<20)
	r := NewReader(&in)
	w := NewWriter(nil, NewID(r.ID.Name(), r.ID.Version()))
	w.Uint(r.Uint())
	w.Double(r.Double())
	w.Bytes(r.Bytes())
	return w.End()[1:], r.End()
}

func FuzzFields(f *testing.F) {
	f.Add(uint64(1), uint64(math.MaxUint64), 0.5, []byte("\x01\x02\x07\x04eight...\x05\x01s\x00"))
	f.Add(uint64(math.MaxUint64), uint64(0), math.Inf(1), make([]byte, 100))
	f.Fuzz(func(t *testing.T, id, n uint64, x float64, s []byte) {
		_, _ = rewrite(s) // must not panic
		w := NewWriter(nil, ID(id))
		w.Uint(n)
		w.Double(x)
		w.Bytes(s[:min(len(s), 1<<20)])
		value := w.End()[1:]
		if got, err := rewrite(value); err != nil || !bytes.Equal(got, value) {
			t.Errorf("%q became %q, %v", value, got, err)
		}
		if _, err := rewrite(value[:n%uint64(len(value))]); err == nil {
			t.Errorf("a part of %q was accepted", value)
		}
	})
}
