// Package nodetimeout describes the node timeouts of a cluster, which differ while a rolling restart changes them.
//
// The cluster map stores their range. Whoever waits for a lease to expire uses the longest, and whoever sends
// heartbeats the shortest. The map has no range until two timeouts first differ, so that it stays readable for versions
// without settings. See docs/internals/failover.md.
package nodetimeout

import (
	"cmp"
	"strings"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// Setting is the name under which the cluster map stores the range.
const Setting = "node-timeouts"

// Bounds of a stored timeout.
const (
	Min = 100 * time.Millisecond
	Max = time.Hour
)

// Range spans some node timeouts. The zero value is empty.
type Range struct{ Shortest, Longest time.Duration }

// With returns r, widened to include the timeouts. It ignores those that are 0.
func (r Range) With(timeouts ...time.Duration) Range {
	for _, t := range timeouts {
		if t != 0 {
			r = Range{min(cmp.Or(r.Shortest, t), t), max(r.Longest, t)}
		}
	}
	return r
}

// Mixed reports whether the timeouts differ.
func (r Range) Mixed() bool { return r.Shortest != r.Longest }

// Valid reports whether the map can store r.
func (r Range) Valid() bool { return Min <= r.Shortest && r.Shortest <= r.Longest && r.Longest <= Max }

// String returns the value of Setting, such as "1s-5s".
func (r Range) String() string { return r.Shortest.String() + "-" + r.Longest.String() }

// Parse reads a value of Setting. The range is empty if the value is invalid.
func Parse(value string) (r Range, ok bool) {
	shortest, longest, ok := strings.Cut(value, "-")
	if !ok {
		return Range{}, false
	}
	r.Shortest, _ = time.ParseDuration(shortest) // 0 after an error
	r.Longest, _ = time.ParseDuration(longest)
	if !r.Valid() {
		return Range{}, false
	}
	return r, true
}

// Stored returns the range in m, which is empty if there is none.
func Stored(m *ring.Map) (r Range, found bool) {
	s, _ := m.Setting(Setting)
	return Parse(s.Value)
}

// Known returns the timeouts that a node must allow for. former is the one with which it ran before, or 0. That stands
// for its peers until the map has a range.
func Known(m *ring.Map, own, former time.Duration) Range {
	r, found := Stored(m)
	if !found && len(m.Nodes) > 1 {
		r = r.With(former)
	}
	return r.With(own)
}

// InCluster returns the timeouts of all lease holders, for a node that has a lease with the timeout own.
func InCluster(m *ring.Map, own time.Duration) Range { return Known(m, own, 0) }
