package stats

import (
	"iter"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// Co-access tracking finds slots that are used together, by sampling transactions, scripts and multi-key commands. Each
// slot is paired with the first one, which suffices to find groups. When the table of pairs is full, all counts are
// decremented and empty pairs dropped (Misra and Gries: Finding Repeated Elements, 1982), so frequent pairs survive any
// number of rare ones. Counts also decay over time.

const (
	coAccessEvery    = 16 // one multi-slot request in this many is sampled
	coAccessMaxSlots = 64 // requests with more slots are ignored: they cannot be colocated
	coAccessMaxPairs = 1024
	coAccessTau      = 5 * time.Second // time constant of the exponential decay
)

type coAccessTable struct {
	sync.Mutex // leaf lock
	pairs      map[[2]uint16]float64
	decayed    time.Duration // monotonic time of the last decay
}

// RecordCoAccess records one sample of slots used together. It stands for coAccessEvery requests.
func (n *Totals) RecordCoAccess(slots []uint16) {
	m := &n.coAccess
	m.Lock()
	defer m.Unlock()
	m.decay(clock.Mono())
	if m.pairs == nil {
		m.pairs = map[[2]uint16]float64{}
	}
	for i, slot := range slots {
		if slot == slots[0] || slices.Contains(slots[:i], slot) {
			continue
		}
		pair := [2]uint16{min(slots[0], slot), max(slots[0], slot)}
		if _, known := m.pairs[pair]; !known && len(m.pairs) >= coAccessMaxPairs {
			m.shrink(func(count float64) float64 { return count - coAccessEvery })
		}
		if len(m.pairs) < coAccessMaxPairs {
			m.pairs[pair] += coAccessEvery
		}
	}
}

func (m *coAccessTable) decay(now time.Duration) {
	if now-m.decayed < coAccessTau/16 {
		return
	}
	part := math.Exp(-(now - m.decayed).Seconds() / coAccessTau.Seconds())
	m.decayed = now
	m.shrink(func(count float64) float64 { return count * part })
}

// shrink replaces every count with by(count), and drops pairs left with less than half a sample.
func (m *coAccessTable) shrink(by func(float64) float64) {
	for pair, count := range m.pairs {
		if count = by(count); count < coAccessEvery/2 {
			delete(m.pairs, pair)
		} else {
			m.pairs[pair] = count
		}
	}
}

// CoAccesses returns the slot pairs recently used together on this node or in transactions it coordinated.
func (n *Totals) CoAccesses() []ring.Meeting {
	m := &n.coAccess
	m.Lock()
	defer m.Unlock()
	m.decay(clock.Mono())
	if len(m.pairs) == 0 {
		return nil
	}
	list := make([]ring.Meeting, 0, len(m.pairs))
	for pair, count := range m.pairs {
		list = append(list, ring.Meeting{A: pair[0], B: pair[1], PerSec: count / coAccessTau.Seconds()})
	}
	return list
}

// SampleCoAccess counts a multi-slot request, and records the slots of one in coAccessEvery.
func (u *Counters) SampleCoAccess(slots []uint16) {
	if u.multiSlotRuns++; u.multiSlotRuns%coAccessEvery == 0 && len(slots) <= coAccessMaxSlots {
		u.node.RecordCoAccess(slots)
	}
}

// UndeclaredSampler samples the slots of the keys that scripts build themselves. It is not safe for concurrent use.
type UndeclaredSampler struct {
	node *Totals
	runs uint32
}

// NewUndeclaredSampler returns a sampler that records into n.
func (n *Totals) NewUndeclaredSampler() *UndeclaredSampler { return &UndeclaredSampler{node: n} }

// Sample counts a script that has used undeclared slots. Pairs of declared slots are left to SampleCoAccess.
func (s *UndeclaredSampler) Sample(declared []uint16, used iter.Seq[uint16]) {
	if s.runs++; s.runs%coAccessEvery == 0 {
		s.node.recordUndeclared(declared, used)
	}
}

func (n *Totals) recordUndeclared(declared []uint16, used iter.Seq[uint16]) {
	list, usesDeclared := slices.Clone(declared[:min(1, len(declared))]), false
	for slot := range used {
		if slices.Contains(declared, slot) {
			usesDeclared = true
		} else {
			list = append(list, slot)
		}
		if len(declared)+len(list) > coAccessMaxSlots+1 {
			return
		}
	}
	n.RecordCoAccess(list)
	if len(declared) == 1 && !usesDeclared { // a script without keys gets an arbitrary slot, which links nothing
		n.RecordCoAccess(list[1:])
	}
}
