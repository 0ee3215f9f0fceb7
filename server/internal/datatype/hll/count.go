package hll

import (
	"bytes"
	"math"
)

// The estimator is algorithm 6 of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017
// (https://arxiv.org/abs/1702.01284), which needs no bias tables. The float64 conversions prevent fused multiply-add,
// so the estimate equals Redis's on every CPU.

// histogram counts registers by rank. Ranks above maxRank, which a client can write, do not affect the estimate's sum.
type histogram [rankMask + 1]int

// count makes one pass for each rank up to the highest, which is about log2 of the cardinality. bytes.Count uses vector
// instructions, so that is faster than one pass that increments a counter for each register.
func (r *Registers) count() (h histogram) {
	for rank, left := 0, NumRegisters; left > 0 && rank < len(h); rank++ {
		h[rank] = bytes.Count(r[:], []byte{byte(rank)})
		left -= h[rank]
	}
	return h
}

// count returns the histogram of the registers, or false if the sketch is corrupt.
func (s Sketch) count() (h histogram, ok bool) {
	if !s.Dense() {
		ok = s.runs(func(_, n int, rank uint8) { h[rank] += n })
		return h, ok
	}
	var r Registers
	r.Merge(s)
	return r.count(), true
}

// estimate returns the cardinality. If all registers are saturated or invalid, it returns 1<<63, as Redis does.
func (h *histogram) estimate() uint64 {
	const (
		m     = float64(NumRegisters)
		alpha = 0.5 / math.Ln2
	)
	z := m * tau((m-float64(h[maxRank]))/m)
	for rank := rankBits; rank >= 1; rank-- {
		z = (z + float64(h[rank])) * 0.5
	}
	z += float64(m * sigma(float64(h[0])/m))
	n := math.Round(alpha * m * m / z)
	if !(n < 1<<63) {
		return 1 << 63
	}
	return uint64(n)
}

// sigma returns x + Σ x^(2^k)·2^(k-1) over k >= 1, for x in [0, 1].
func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	y, z := 1.0, x
	for {
		was := z
		x *= x
		z += float64(x * y)
		y += y
		if z == was {
			return z
		}
	}
}

// tau returns (1 - x - Σ (1 - x^(2^-k))^2·2^-k) / 3 over k >= 1, for x in [0, 1].
func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	y, z := 1.0, 1-x
	for {
		was := z
		x = math.Sqrt(x)
		y *= 0.5
		d := 1 - x
		z -= float64(float64(d*d) * y)
		if z == was {
			return z / 3
		}
	}
}

// Estimate returns the estimated cardinality.
func (r *Registers) Estimate() uint64 {
	h := r.count()
	return h.estimate()
}

// Estimate computes the estimated cardinality, ignoring the cached one. It returns false if the sketch is corrupt.
func (s Sketch) Estimate() (n uint64, ok bool) {
	h, ok := s.count()
	if !ok {
		return 0, false
	}
	return h.estimate(), true
}
