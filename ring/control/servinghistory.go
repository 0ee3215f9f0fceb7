package control

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// maxPeriods limits a servingHistory. Beyond it, the two oldest periods are merged.
const maxPeriods = 64

// servingHistory records when this node's cluster was serving, from the node's own leases and from peers at startup.
//
// It decides whether the cluster yields to a successor. If the cluster was down when the successor started, it yields,
// unless it has served for yieldLimit since. If it was serving, the recovery ran on the wrong side of a partition, and
// the cluster never yields.
type servingHistory struct {
	sync.Mutex
	times []period // sorted, disjoint Mono intervals
}

// period is an interval of Mono time. On the wire, both ends are expressed as time before now.
type period struct {
	From  time.Duration `json:"from"`
	Until time.Duration `json:"until"` // end of the last lease, possibly in the future
}

// add records periods, merging those separated by less than gap.
func (s *servingHistory) add(gap time.Duration, more ...period) {
	s.Lock()
	defer s.Unlock()
	all := append(s.times, more...)
	slices.SortFunc(all, func(a, b period) int { return cmp.Compare(a.From, b.From) })
	times := all[:0]
	for _, p := range all {
		if k := len(times); k > 0 && p.From-times[k-1].Until < gap {
			times[k-1].Until = max(times[k-1].Until, p.Until)
			continue
		}
		times = append(times, p)
	}
	for len(times) > maxPeriods {
		times[1].From = times[0].From
		times = slices.Delete(times, 0, 1)
	}
	s.times = times
}

// at reports whether the Mono time moment lies in the history or in others.
func (s *servingHistory) at(moment time.Duration, others []period) bool {
	s.Lock()
	defer s.Unlock()
	in := func(p period) bool { return p.From <= moment && moment <= p.Until }
	return slices.ContainsFunc(s.times, in) || slices.ContainsFunc(others, in)
}

// ago returns the periods as time before now, which other nodes can use despite different clocks.
func (s *servingHistory) ago(now time.Duration) []period {
	s.Lock()
	defer s.Unlock()
	return flipPeriods(s.times, now)
}

// flipPeriods converts periods from Mono time to time before now, or back.
func flipPeriods(times []period, now time.Duration) []period {
	out := make([]period, len(times))
	for i, p := range times {
		out[i] = period{now - p.From, now - p.Until}
	}
	return out
}

// yieldLimit is how long a cluster may serve after a successor started and still yield to it. A reachable successor is
// found within seconds. After a longer time, yielding would discard writes that only this cluster has.
const yieldLimit = 5 * time.Minute

// since returns the total time served after the Mono time moment.
func (s *servingHistory) since(moment time.Duration) (sum time.Duration) {
	s.Lock()
	defer s.Unlock()
	for _, p := range s.times {
		sum += max(0, p.Until-max(p.From, moment))
	}
	return sum
}
