package simd

import "golang.org/x/sys/cpu"

const (
	// blockBytes divides the length that each assembly function gets, which is never 0.
	blockBytes = 128
	// stepBytes limits that length, because a goroutine cannot be preempted in assembly.
	stepBytes = 256 << 10
)

// nextStep returns how many of n remaining bytes the next assembly function takes. Its prologue is a preemption point
// only because it calls another function.
//
//go:noinline
func nextStep(n int) int {
	if n < blockBytes || !hasAVX2() {
		return 0
	}
	return min(n, stepBytes) &^ (blockBytes - 1)
}

//go:noinline
func hasAVX2() bool { return cpu.X86.HasAVX2 }

func onesCountVector(b []byte) (ones, done int) {
	for n := nextStep(len(b)); n > 0; n = nextStep(len(b) - done) {
		ones += onesCountAVX2(&b[done], n)
		done += n
	}
	return ones, done
}

func (op Op) applyVector(x, y []byte) (done int) {
	for n := nextStep(len(x)); n > 0; n = nextStep(len(x) - done) {
		applyAVX2(&op, &x[done], &y[done], n)
		done += n
	}
	return done
}

func maxSixBitVector(dst, packed []byte) (done int) {
	for n := nextStep(len(dst)); n > 0; n = nextStep(len(dst) - done) {
		maxSixBitAVX2(&dst[done], &packed[done/8*6], n)
		done += n
	}
	return done
}

func packSixBitVector(packed, src []byte) (done int) {
	for n := nextStep(len(src)); n > 0; n = nextStep(len(src) - done) {
		packSixBitAVX2(&packed[done/8*6], &src[done], n)
		done += n
	}
	return done
}

//go:noescape
func onesCountAVX2(b *byte, n int) int

//go:noescape
func applyAVX2(op *Op, x, y *byte, n int)

//go:noescape
func maxSixBitAVX2(dst, packed *byte, n int)

//go:noescape
func packSixBitAVX2(packed, src *byte, n int)
