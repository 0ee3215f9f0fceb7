package simd

import (
	"bytes"
	"math/bits"
	"math/rand/v2"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// eachInput calls test with two unaligned random strings, of each length around the blocks and of one beyond a step.
func eachInput(t *testing.T, test func(x, y []byte)) {
	source := rand.NewChaCha8([32]byte{byte(testenv.Seed(t))})
	for n := range 402 {
		if n == 401 {
			n = 300_001
		}
		b := make([]byte, 1+2*n)
		source.Read(b)
		test(b[1:1+n], b[1+n:])
	}
	test(bytes.Repeat([]byte{0xff}, 9000), make([]byte, 9000))
}

func TestOnesCount(t *testing.T) {
	eachInput(t, func(x, _ []byte) {
		want := 0
		for _, b := range x {
			want += bits.OnesCount8(b)
		}
		if got, portable := OnesCount(x), onesCountPortable(x); got != want || portable != want {
			t.Fatalf("%d bytes: got %d and %d, want %d", len(x), got, portable, want)
		}
	})
}

func TestOps(t *testing.T) {
	for table := range uint64(16) {
		f := func(x, y uint64) uint64 {
			return -(table&1)&^x&^y | -(table>>1&1)&x&^y | -(table>>2&1)&^x&y | -(table>>3)&x&y
		}
		eachInput(t, func(x, y []byte) {
			short := len(y) * 2 / 3
			padded := append(bytes.Clone(y[:short]), make([]byte, len(y)-short)...)
			want, portable := make([]byte, len(x)), bytes.Clone(x)
			for i := range want {
				want[i] = byte(f(uint64(x[i]), uint64(padded[i])))
			}
			OpOf(f).Apply(x, y[:short])
			OpOf(f).applyPortable(portable, padded)
			if !bytes.Equal(x, want) || !bytes.Equal(portable, want) || !bytes.Equal(y[:short], padded[:short]) {
				t.Fatalf("truth table %04b, %d bytes", table, len(x))
			}
		})
	}
}

func TestMaxSixBit(t *testing.T) {
	eachInput(t, func(x, packed []byte) {
		x = x[:len(x)&^7]
		want := make([]byte, len(x))
		for i := range x {
			x[i] &= 63
			want[i] = max(x[i], byte(le.Uint16(packed[i*6/8:])>>(i*6%8))&63)
		}
		portable := bytes.Clone(x)
		MaxSixBit(x, packed)
		if maxSixBitPortable(portable, packed); !bytes.Equal(x, want) || !bytes.Equal(portable, want) {
			t.Fatalf("%d numbers", len(x))
		}
	})
}

func TestPackSixBit(t *testing.T) {
	eachInput(t, func(x, y []byte) {
		numbers := make([]byte, len(x)&^7)
		MaxSixBit(numbers, x)
		want, portable := bytes.Clone(y), bytes.Clone(y)
		copy(want, x[:len(numbers)/8*6]) // the bytes beyond must stay
		PackSixBit(y, numbers)
		if packSixBitPortable(portable, numbers); !bytes.Equal(y, want) || !bytes.Equal(portable, want) {
			t.Fatalf("%d numbers", len(numbers))
		}
	})
}
