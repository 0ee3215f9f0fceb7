package ring

import "math"

// The dimensions of a load.
const (
	inSlots = iota
	inBytes
	inOps
	dimensions
)

// load holds the slot count, bytes, and operations per second (scaled by opsUnit) of a slot or node.
type load [dimensions]int64

// opsUnit converts operation rates to fixed point, so that sums do not depend on their order.
const opsUnit = 1024

var (
	// targetTolerance is the relative deviation from a node's share that triggers no moves.
	targetTolerance = [dimensions]float64{0.02, 0.02, 0.04}
	// hardTolerance is the relative deviation that a step may cause in one dimension to improve another.
	hardTolerance   = [dimensions]float64{0.045, 0.045, math.Inf(1)}
	dimensionWeight = [dimensions]float64{1, 1, 0.5}
)

const (
	// minGainPerSlot is the gain from moving an average slot off a node that is 0.5% beyond its tolerance.
	minGainPerSlot = 0.01 / Slots

	// oversizedGainFactor multiplies minGainPerSlot for a node that can never reach its share.
	oversizedGainFactor = 8

	// linearAbove is the deviation above which deviationPenalty grows linearly.
	linearAbove = 0.1

	// balanceSteps bounds the search, which usually takes tens to hundreds of steps.
	balanceSteps = Slots

	// Per node pair, the search tries stepSamples evenly spaced slots, and stepWindow slots near the ideal size.
	stepSamples = 32
	stepWindow  = 6
	// The search tries stepPartners partner nodes, and up to lastPartners if those yield no step.
	stepPartners = 3
	lastPartners = 8
)

func loadOf(c Cost) load {
	c = c.Bounded()
	return load{inSlots: 1, inBytes: c.Bytes, inOps: int64(c.Ops * opsUnit)}
}

func (l *load) add(x load, by int64) {
	for d := range l {
		l[d] += by * x[d]
	}
}

// deviationPenalty returns the square of the relative deviation beyond tolerance, growing linearly for large overloads.
func deviationPenalty(over, tolerance float64) float64 {
	switch e := math.Abs(over) - tolerance; {
	case e <= 0:
		return 0
	case over > linearAbove:
		far := linearAbove - tolerance
		return far * (far + 2*(over-linearAbove))
	default:
		return e * e
	}
}
