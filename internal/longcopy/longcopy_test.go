package longcopy

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

func TestLikeBuiltIn(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	all := make([]byte, 5*chunkSize)
	_, _ = random.Read(all)
	sizes := []int{0, 1, chunkSize - 1, chunkSize, chunkSize + 1, 2 * chunkSize, 2*chunkSize + 7}
	for _, n := range sizes {
		for _, m := range sizes {
			if got := Append(bytes.Clone(all[:n]), all[n:n+m]); !bytes.Equal(got, all[:n+m]) {
				t.Errorf("%d bytes appended to %d: wrong contents", m, n)
			}
			dst, want := make([]byte, n), make([]byte, n)
			if got := Copy(dst, all[:m]); got != copy(want, all[:m]) || !bytes.Equal(dst, want) {
				t.Errorf("%d bytes copied to %d: %d, or wrong contents", m, n, got)
			}
		}
	}
	moved := bytes.Clone(all)
	if Copy(moved, moved[100:]); !bytes.Equal(moved[:len(all)-100], all[100:]) {
		t.Error("bytes that overlap are lost")
	}
}

func TestGCRunsDuringCopy(t *testing.T) {
	src, dst := make([]byte, 256<<20), make([]byte, 256<<20)
	var collected atomic.Int64
	var stop atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for !stop.Load() {
			runtime.GC()
			collected.Add(1)
		}
	})
	defer wg.Wait()
	defer stop.Store(true)
	for range 100 {
		before := collected.Load()
		Copy(dst, src)
		if collected.Load() > before+2 { // two cycles may only partly overlap with the copy
			return
		}
	}
	t.Error("no garbage collection ends before the copy does")
}

func TestAppendGrowthIsAmortized(t *testing.T) {
	const values = 100
	value := make([]byte, chunkSize+1)
	var dst []byte
	moves := 0
	for range values {
		had := cap(dst)
		if dst = Append(dst, value); cap(dst) != had {
			moves++
		}
	}
	if moves > values/4 {
		t.Errorf("%d values moved the buffer %d times", values, moves)
	}
}

func TestPush(t *testing.T) {
	var s []int
	for i := range 5 * pushChunk {
		s = Push(s, i)
	}
	for i, v := range s {
		if v != i {
			t.Fatalf("element %d is %d", i, v)
		}
	}
	if len(s) != 5*pushChunk {
		t.Errorf("%d elements", len(s))
	}
}
