package store

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
)

func anyKey([]byte) bool { return true }

// TestLoad checks that loading images reproduces keys, including their access metadata.
func TestLoad(t *testing.T) {
	from, to, counts := newKeyspace(Options{Hash: goodHash}), newKeyspace(Options{Hash: goodHash}), newKeyspace(Options{Hash: goodHash})
	defer from.Close()
	defer to.Close()
	defer counts.Close()
	counts.SetAccessMode(AccessLFU)
	const at, idle = now + 5000, 77
	var images []byte
	keys := map[string]string{"a": "", "b": "-17", "c": "text", string(make([]byte, 300)): string(make([]byte, 400)), "": "123456789012"}
	for key, val := range keys {
		r := from.Ref(7, 3, []byte(key))
		it := from.Set(r, from.Lookup(r, now, 0), []byte(val), at, now)
		from.SetAccess(it, idle, -1, now)
		images = append(images, it.Image()...)
	}
	for _, ks := range []*Keyspace{to, counts} {
		for range 2 { // the second load overwrites
			if err := ks.Load(7, 3, images, AccessOrigin{}, now, anyKey); err != nil {
				t.Fatal(err)
			}
		}
		for key, val := range keys {
			it := ks.Lookup(ks.Ref(7, 3, []byte(key)), now, 0)
			if !it.Exists() || string(it.Value()) != val || it.ExpireAt() != at || it.Encoding() != EncodingOf([]byte(val)) {
				t.Errorf("%.20q is %.20q until %d", key, it.Value(), it.ExpireAt())
			}
			if ks == to && it.Idle(now) != idle || ks == counts && ks.Freq(it, now) != lfuInit {
				t.Errorf("%.20q has been idle for %d s, and was used %d times", key, it.Idle(now), ks.Freq(it, now))
			}
		}
		if n := ks.VolatileLen(3); n != int64(len(keys)) || ks.DBLen(3) != n {
			t.Errorf("%d keys, %d of them volatile, should be %d", ks.DBLen(3), n, len(keys))
		}
		if err := ks.audit(); err != nil {
			t.Error(err)
		}
	}
	if err := to.Load(7, 3, images, AccessOrigin{}, now, func(key []byte) bool { return len(key) != 1 }); !errors.Is(err, ErrImage) {
		t.Errorf("keys of another slot are accepted: %v", err)
	}
}

// FuzzLoad checks that any image that Load accepts can be looked up and changed, and round-trips.
func FuzzLoad(f *testing.F) {
	ks := newKeyspace(Options{Hash: goodHash})
	for i, val := range []string{"", "x", "42", "-70000", "5000000000", string(make([]byte, 300))} {
		r := ks.Ref(1, 0, []byte{byte(i)})
		it := ks.Set(r, ks.Lookup(r, now, 0), []byte(val), int64(i%2*now), now)
		f.Add(bytes.Clone(it.Image()))
		_, raw := ks.Resize(r, it, 3, now)
		copy(raw, "raw")
		f.Add(bytes.Repeat(ks.Lookup(r, now, 0).Image(), 2))
	}
	long := ks.Ref(1, 0, make([]byte, 256))
	f.Add(bytes.Clone(ks.Set(long, Item{}, []byte("1"), 0, now).Image()))
	f.Fuzz(func(t *testing.T, p []byte) {
		ks := newKeyspace(Options{Hash: goodHash, Poison: true})
		defer ks.Close()
		err := ks.Load(5, 1, bytes.Clone(p), AccessOrigin{}, now, anyKey)
		if auditErr := ks.audit(); auditErr != nil {
			t.Fatal(auditErr)
		}
		for left := p; len(left) > 0; {
			im, bad := parseImage(left)
			if bad != nil {
				if err == nil {
					t.Fatal("what is malformed was loaded")
				}
				break
			}
			r := ks.Ref(5, 1, bytes.Clone(im.key))
			it := ks.Lookup(r, now, Expired)
			if !it.Exists() || len(it.Image()) == 0 {
				t.Fatalf("%q is not there", im.key)
			}
			again := it.Image()
			if bytes.Count(p, im.key) == 1 && !bytes.Equal(again, left[:im.size]) {
				t.Fatalf("%q is %q", left[:im.size], again)
			}
			ks.Set(r, it, []byte("other"), 0, now)
			left = left[im.size:]
		}
		if auditErr := ks.audit(); auditErr != nil {
			t.Fatal(auditErr)
		}
	})
}

// BenchmarkCopySlot compares a replica's cost per key in a full sync: loading an image or running SET.
func BenchmarkCopySlot(b *testing.B) {
	const keys = 128 // 17-byte keys with 32-byte values
	from := newKeyspace(Options{Hash: goodHash})
	defer from.Close()
	var images []byte
	var refs []Ref
	val := make([]byte, 32)
	for i := range keys {
		r := from.Ref(1, 0, fmt.Appendf(nil, "key:%013d", i))
		from.Set(r, Item{}, val, 0, now)
		refs = append(refs, r)
	}
	from.Walk(1, 0, 0, keys, 0, func(it Item) { images = append(images, it.Image()...) })
	to := newKeyspace(Options{Hash: goodHash})
	defer to.Close()
	copies := func(b *testing.B, fill func()) {
		for i := 0; i < b.N; i += keys {
			to.FlushSlot(1)
			to.Reserve(1, keys)
			fill()
		}
	}
	b.Run("images", func(b *testing.B) {
		copies(b, func() {
			if err := to.Load(1, 0, images, AccessOrigin{}, now, anyKey); err != nil {
				b.Fatal(err)
			}
		})
	})
	b.Run("sets", func(b *testing.B) {
		copies(b, func() {
			for i := range refs {
				to.Set(refs[i], to.Lookup(refs[i], now, 0), val, 0, now)
			}
		})
	})
}
