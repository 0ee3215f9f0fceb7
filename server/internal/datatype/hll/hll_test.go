package hll

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestSparseAgainstRegisters compares a sparse sketch with plain registers, and resumed searches with fresh ones.
func TestSparseAgainstRegisters(t *testing.T) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for range 300 {
		var want Registers
		e := sparseEdit{s: appendSketch(nil), maxLen: 1 << 20}
		plain := sparseEdit{s: appendSketch(nil), maxLen: 1 << 20}
		index, stride := 0, 1+rnd.IntN(60)
		for range rnd.IntN(600) {
			if index += rnd.IntN(stride); rnd.IntN(50) == 0 || index >= NumRegisters {
				index = rnd.IntN(NumRegisters)
			}
			rank := uint8(1 + rnd.IntN(3))
			spot, ok := e.find(index)
			plain.from = sparseRun{}
			other, _ := plain.find(index)
			if !ok || spot.rank != want[index] || spot.sparseRun != other.sparseRun {
				t.Fatalf("seed %d: register %d is %+v, from the beginning %+v, want %d", seed, index, spot, other, want[index])
			}
			if rank > want[index] {
				want[index] = rank
				if !e.put(&spot, index, rank) || !plain.put(&other, index, rank) || !bytes.Equal(e.s, plain.s) {
					t.Fatalf("seed %d: register %d:\n% x\n% x", seed, index, e.s, plain.s)
				}
			}
		}
		var got, dense Registers
		d, ok := e.s.ToDense()
		if !got.Merge(e.s) || got != want || !ok || !dense.Merge(d) || dense != want {
			t.Fatalf("seed %d: the registers differ", seed)
		}
		h, _ := e.s.count()
		if fromDense, _ := d.count(); h != want.count() || h != fromDense {
			t.Fatalf("seed %d: the ranks are counted differently", seed)
		}
	}
}

func TestDenseRegisters(t *testing.T) {
	testenv.SkipUnderRace(t, "arithmetic of one goroutine")
	if msg := SelfTest(3000); msg != "" { // the default of hll-sparse-max-bytes
		t.Error(msg)
	}
	var want, got Registers
	s := Sketch(make([]byte, DenseLen))
	for i := range want {
		want[i] = uint8(i*7) & rankMask
		s.SetRegister(i, want[i])
	}
	for i := range want {
		if s.Register(i) != want[i] {
			t.Fatalf("register %d is %d, want %d", i, s.Register(i), want[i])
		}
	}
	packed := Sketch(make([]byte, DenseLen))
	want.pack(packed)
	if !got.Merge(s) || got != want || !bytes.Equal(packed, s) {
		t.Error("the registers differ")
	}
}

func TestHistogramAndNextSet(t *testing.T) {
	var r Registers
	want := histogram{0: NumRegisters}
	for rank := 1; rank <= rankMask; rank++ {
		at := NumRegisters - rank*(rank+1)/2 // the gaps have every length
		if next := r.nextSet(at); next != at+rank {
			t.Fatalf("the first register from %d on is %d, want %d", at, next, at+rank)
		}
		r[at] = uint8(rank)
		want[0]--
		want[rank]++
		if got := r.count(); got != want {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}
