package trace

import (
	"math"
	"math/rand/v2"
	"slices"
)

// Load describes a generated trace. The popularity of its keys follows Zipf's law.
type Load struct {
	Requests, Keys int     // 1 to MaxRequests
	Skew           float64 // the key of rank r is read in proportion to r^-Skew
	Seed           uint64

	// Scans makes the end of each period read keys that are never read again, as a crawler or a batch job does.
	Scans bool
	// Shifts replaces a part of the keys, popular or not, with new ones in each period.
	Shifts bool
}

const (
	periods      = 8 // of a trace, for scans and shifts
	scanDivisor  = 5 // a scan takes a fifth of its period
	shiftDivisor = 4 // a shift replaces a quarter of the keys
)

// Generate returns the load's requests, without sizes.
func (l Load) Generate() []Request {
	cumulative, keyAt := make([]float64, l.Keys), make([]uint32, l.Keys) // by rank
	total := 0.0
	for rank := range l.Keys {
		total += math.Pow(float64(rank+1), -l.Skew)
		cumulative[rank], keyAt[rank] = total, uint32(rank)
	}
	random := rand.New(rand.NewPCG(l.Seed, 0))
	period, newKey := (l.Requests+periods-1)/periods, uint32(l.Keys)
	requests := make([]Request, l.Requests)
	for i := range requests {
		if l.Shifts && i > 0 && i%period == 0 {
			for rank := range keyAt {
				if random.IntN(shiftDivisor) == 0 {
					keyAt[rank] = newKey
					newKey++
				}
			}
		}
		if l.Scans && i%period >= period-period/scanDivisor {
			requests[i].Key = newKey
			newKey++
			continue
		}
		rank, _ := slices.BinarySearch(cumulative, random.Float64()*total)
		requests[i].Key = keyAt[rank]
	}
	return requests
}
