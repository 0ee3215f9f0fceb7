package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// halfRandom returns n bytes that compress to a little over half.
func halfRandom(n int, seed byte) []byte {
	val := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(val[:n/2])
	return val
}

func newCompressingKeyspace(tb testing.TB) *Keyspace {
	ks := newKeyspace(Options{Hash: hash, Poison: true})
	ks.SetCompression(CompressAll)
	tb.Cleanup(ks.Close)
	return ks
}

func setString(ks *Keyspace, key string, val []byte) (Ref, Item) {
	r := ks.Ref(5, 0, []byte(key))
	return r, ks.Set(r, ks.Lookup(r, now, 0), val, 0, now)
}

// wantString checks everything that shows a key's value, and the accounting.
func wantString(tb testing.TB, ks *Keyspace, r Ref, want []byte) {
	tb.Helper()
	it := ks.Lookup(r, now, 0)
	if !bytes.Equal(it.Value(), want) || it.Len() != len(want) || it.Type() != TypeString {
		tb.Fatalf("a %v of %d bytes %.20q, want %d bytes %.20q", it.Type(), it.Len(), it.Value(), len(want), want)
	}
	if _, isInt := it.Int(); len(want) >= minCompressible && (isInt || it.Encoding() != EncRaw) {
		tb.Fatalf("the encoding is %v, and Int returns %v", it.Encoding(), isInt)
	}
	if least := len(want) + len(r.Key()); min(it.PlainSize(), int(ks.PlainSlotBytes(r.Slot)), int(ks.PlainKeyBytes())) < least {
		tb.Fatalf("plain sizes %d, %d and %d, for %d bytes", it.PlainSize(), ks.PlainSlotBytes(r.Slot), ks.PlainKeyBytes(), least)
	}
	if err := ks.audit(); err != nil {
		tb.Fatal(err)
	}
}

func TestWhichStringsAreCompressed(t *testing.T) {
	for name, c := range map[string]struct {
		key        string
		val        []byte
		compressed bool
	}{
		"too short":             {"k", make([]byte, minCompressible-1), false},
		"a few bytes remain":    {"k", bytes.Repeat([]byte("1"), minCompressible), true},
		"half remains":          {"k", halfRandom(6000, 1), true},
		"the longest":           {"k", make([]byte, maxCompressible), true},
		"too long":              {"k", make([]byte, maxCompressible+1), false},
		"random":                {"k", halfRandom(6000, 1)[:3000], false},
		"saves too little":      {"k", halfRandom(6000, 1)[:3600], false},
		"remains above a block": {"k", halfRandom(2*maxBlock, 1), false},
		"a long key":            {strings.Repeat("k", 5000), halfRandom(6000, 1), true},
		"a key above a block":   {strings.Repeat("k", maxBlock), make([]byte, 6000), false},
		"a HyperLogLog":         {"k", append([]byte("HYLL"), make([]byte, 12000)...), false},
	} {
		t.Run(name, func(t *testing.T) {
			ks := newCompressingKeyspace(t)
			r, it := setString(ks, c.key, c.val)
			if it.IsCompressed() != c.compressed || ks.SavedBytes() > 0 != c.compressed || c.compressed && it.Image() != nil {
				t.Errorf("compressed: %v, with %d bytes saved", it.IsCompressed(), ks.SavedBytes())
			}
			wantString(t, ks, r, c.val)
		})
	}
}

// A compressed entry must not move into a large block when it gets an expiry.
func TestCompressedStringsNearABlock(t *testing.T) {
	ks, compressed := newCompressingKeyspace(t), 0
	const first, last = 2*maxBlock - 1100, 2*maxBlock - 700
	for n := first; n < last; n += 2 {
		val := halfRandom(n, 1)
		r, it := setString(ks, strings.Repeat("k", 300), val)
		if it = ks.SetExpire(r, it, now+1); it.IsCompressed() {
			compressed++
		}
		if it.IsCompressed() == it.InLargeBlock() || !bytes.Equal(it.Value(), val) {
			t.Fatalf("%d bytes: compressed is %v, or the value has changed", n, it.IsCompressed())
		}
	}
	if compressed == 0 || compressed == (last-first)/2 {
		t.Errorf("%d were compressed, so the lengths miss the limit", compressed)
	}
}

// FuzzCompressedString changes a string, rolls the change back, and repeats it.
func FuzzCompressedString(f *testing.F) {
	changes := []func(ks *Keyspace, r Ref, it Item){
		func(ks *Keyspace, r Ref, it Item) { ks.Delete(r, it) },
		func(ks *Keyspace, r Ref, it Item) { ks.Set(r, it, []byte("short"), 0, now) },
		func(ks *Keyspace, r Ref, it Item) { ks.Set(r, it, it.Value()[it.Len()/4:], now+1, now) },
		func(ks *Keyspace, r Ref, it Item) { ks.SetInt(r, it, 7, 0, now) },
		func(ks *Keyspace, r Ref, it Item) { ks.SetExpire(r, it, now+1) },
		func(ks *Keyspace, r Ref, it Item) { ks.Resize(r, it, it.Len()+1, now) },
		func(ks *Keyspace, r Ref, _ Item) { ks.FlushSlot(r.Slot) },
		func(ks *Keyspace, r Ref, _ Item) { ks.SwapSlot(r.Slot, 0, 1) },
	}
	for change := range changes {
		f.Add([]byte("1"), uint16(2000), uint8(change))
		f.Add(halfRandom(3000, 1), uint16(20), uint8(change))
	}
	f.Fuzz(func(t *testing.T, piece []byte, repeats uint16, change uint8) {
		val := bytes.Repeat(piece, min(int(repeats), 2*maxCompressible/(len(piece)+1)))
		if len(val) <= EmbstrMax {
			return
		}
		ks, undo := newCompressingKeyspace(t), new(UndoLog)
		r, it := setString(ks, "key", val)
		ks.SetUndoLog(ks.SetOf(r.Slot), undo)
		undo.Record(ks, r)
		changes[int(change)%len(changes)](ks, r, it)
		ks.SetUndoLog(ks.SetOf(r.Slot), nil)
		undo.Rollback(r.Slot, now)
		wantString(t, ks, r, val)

		changes[int(change)%len(changes)](ks, r, ks.Lookup(r, now, 0))
		if err := ks.audit(); err != nil {
			t.Fatal(err)
		}
		if ks.FlushSlot(r.Slot); ks.SavedBytes() != 0 {
			t.Errorf("%d bytes are saved without keys", ks.SavedBytes())
		}
	})
}

func TestResizeMakesAStringPlain(t *testing.T) {
	ks, val := newCompressingKeyspace(t), halfRandom(4000, 1)
	r, it := setString(ks, "key", val)
	it, bytes := ks.Resize(r, it, len(val), now)
	if bytes[0]++; it.IsCompressed() || ks.SavedBytes() != 0 {
		t.Errorf("%d bytes are still saved", ks.SavedBytes())
	}
	val[0]++
	wantString(t, ks, r, val)
}

func TestDecompressionBufferIsPoisoned(t *testing.T) {
	ks, val := newCompressingKeyspace(t), halfRandom(4000, 1)
	_, it := setString(ks, "key", val)
	kept := it.Value()
	if next := it.Value(); !filled(kept, poisonFreed) || !bytes.Equal(next, val) {
		t.Errorf("two reads have %.8q and %.8q", kept, next)
	}
}

func TestCompressCopies(t *testing.T) {
	ks := newCompressingKeyspace(t)
	want := func(compressed bool, when string) {
		t.Helper()
		if _, it := setString(ks, when, make([]byte, 4000)); it.IsCompressed() != compressed {
			t.Errorf("%s: compressed is %v", when, !compressed)
		}
	}
	ks.SetCompression(CompressCopies)
	want(false, "without a limit")
	ks.BeginCopy()
	want(true, "in a copy")
	ks.EndCopy()
	ks.CompressAbove(ks.MemoryUsed())
	want(false, "at the limit")
	want(true, "above the limit")
	ks.SetCompression(CompressNone)
	ks.BeginCopy()
	want(false, "never turned on")
}

func TestEstimateCompression(t *testing.T) {
	for _, slots := range []int{1, 50, Slots} {
		ks := newKeyspace(Options{Hash: hash})
		defer ks.Close()
		write := func() {
			for i := range 3000 {
				key := fmt.Append(nil, "key", i)
				val := [][]byte{key, halfRandom(4000, 1), halfRandom(4000, 1)[:2000]}[i%3]
				r := ks.Ref(uint16(hash(key)%uint64(slots)), i%2, key)
				ks.Set(r, ks.Lookup(r, now, 0), val, 0, now)
			}
		}
		write()
		estimate := ks.EstimateCompression()
		ks.SetCompression(CompressAll)
		write()
		if saved := estimate.Used - ks.KeyBytes(); estimate.Saving < saved*8/10 || estimate.Saving > saved*12/10 {
			t.Errorf("%d slots: the estimate was %+v, and %d bytes are saved", slots, estimate, saved)
		}
		if left := ks.EstimateCompression(); left.Saving != 0 || left.Sampled > estimatePoints*keysPerPoint {
			t.Errorf("%d slots: %+v after compression", slots, left)
		}
	}
}
