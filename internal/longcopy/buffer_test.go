package longcopy

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// The buffer preserves its input for any chunking and with reused blocks, and allocates at most twice that much.
func TestChunkBuffer(t *testing.T) {
	const least = 1 << minBlockShift
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{0, 1, least, least + 1, 3<<maxBlockShift + 5, 5 * least} {
		want := make([]byte, size+1)
		for i := 0; i < size; i += 97 {
			want[i] = byte(rnd.Uint32())
		}
		h := NewChunkBuffer(size)
		for h.Received() < size {
			upTo := min(size+1, h.Received()+1+rnd.IntN(2*least))
			if rest := h.Add(want[h.Received():upTo]); len(rest) != max(0, upTo-size) {
				t.Fatalf("%d bytes are left of those up to %d, of %d", len(rest), upTo, size)
			}
			capacity := 0
			for _, p := range h.parts {
				capacity += cap(p)
			}
			if capacity > min(size, 2*h.Received())+least {
				t.Fatalf("%d of %d bytes received, but the capacity is %d", h.Received(), size, capacity)
			}
		}
		borrowed := h.Borrow([]byte("b"), want[size:])
		if borrowed.Len() != size+2 || !bytes.Equal(borrowed.AppendTo([]byte("a")), append([]byte("ab"), want...)) {
			t.Errorf("%d bytes were added, but the contents differ", size)
		}
		if h.blocks != nil {
			t.Error("the blocks were not released")
		}
	}
}
