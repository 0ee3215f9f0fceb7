//go:build !amd64

package simd

func onesCountVector([]byte) (ones, done int) { return 0, 0 }

func (Op) applyVector(_, _ []byte) (done int) { return 0 }

func maxSixBitVector(_, _ []byte) (done int) { return 0 }

func packSixBitVector(_, _ []byte) (done int) { return 0 }
