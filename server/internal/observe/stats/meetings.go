package stats

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// Which slots are used together.
//
// One in meetEvery of the transactions, scripts and commands on several keys is looked at. Each of its slots meets the first
// one: that is enough to find groups. A table of bounded size counts the pairs. If it is full, all counts shrink, and pairs
// without a count go (Misra and Gries, Finding Repeated Elements, 1982). So pairs that meet often stay, however many others
// there are. Counts fade by themselves, too.

const (
	meetEvery = 16              // one in so many runs is looked at
	meetSlots = 64              // a run with more slots is left out: they cannot all live together
	meetPairs = 1024            // pairs that are counted
	meetTau   = 5 * time.Second // counts are means that forget by 1/e in this time
)

// meetings counts pairs of slots.
type meetings struct {
	sync.Mutex // a leaf
	pairs      map[[2]uint16]float64
	faded      time.Duration // monotonic: until when counts have faded
}

// Met notes slots that have been used together. It counts for meetEvery runs.
func (n *Totals) Met(slots []uint16) {
	m := &n.meetings
	m.Lock()
	defer m.Unlock()
	m.fade(clock.Mono())
	if m.pairs == nil {
		m.pairs = map[[2]uint16]float64{}
	}
	for i, slot := range slots {
		if slot == slots[0] || slices.Contains(slots[:i], slot) {
			continue
		}
		pair := [2]uint16{min(slots[0], slot), max(slots[0], slot)}
		if _, known := m.pairs[pair]; !known && len(m.pairs) >= meetPairs {
			m.shrink(func(count float64) float64 { return count - meetEvery })
		}
		if len(m.pairs) < meetPairs {
			m.pairs[pair] += meetEvery
		}
	}
}

func (m *meetings) fade(now time.Duration) {
	if now-m.faded < meetTau/16 {
		return
	}
	part := math.Exp(-(now - m.faded).Seconds() / meetTau.Seconds())
	m.faded = now
	m.shrink(func(count float64) float64 { return count * part })
}

// shrink changes all counts, and drops pairs that have less than half of one.
func (m *meetings) shrink(by func(float64) float64) {
	for pair, count := range m.pairs {
		if count = by(count); count < meetEvery/2 {
			delete(m.pairs, pair)
		} else {
			m.pairs[pair] = count
		}
	}
}

// Meetings says which slots have been used together lately, at this node or by transactions that began here.
func (n *Totals) Meetings() []ring.Meeting {
	m := &n.meetings
	m.Lock()
	defer m.Unlock()
	m.fade(clock.Mono())
	if len(m.pairs) == 0 {
		return nil
	}
	list := make([]ring.Meeting, 0, len(m.pairs))
	for pair, count := range m.pairs {
		list = append(list, ring.Meeting{A: pair[0], B: pair[1], PerSec: count / meetTau.Seconds()})
	}
	return list
}

// Met looks at one in meetEvery runs of the loop that had several slots.
func (u *Counters) Met(slots []uint16) {
	if u.meets++; u.meets%meetEvery == 0 && len(slots) <= meetSlots {
		u.node.Met(slots)
	}
}
