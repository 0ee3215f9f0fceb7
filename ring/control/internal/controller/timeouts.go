package controller

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/ring"
)

// A node counts its lease by its own timeout, and a leader waits by the longest one that it knows (State.NodeTimeout).
// That is safe if every later leader knows of a timeout at least as long as that of each running lease:
//   - While the map has no range, leases go only to nodes with the leader's timeout. A node that was restarted with
//     another one remembers the former (nodetimeout.Known), and as leader stores the range before it grants a lease.
//   - Once the map has a range, a lease is granted only if the committed range covers it.
//   - The range narrows only when every member has reported its timeout in this term. Its earlier processes have
//     exited, and a later one gets no lease until another commit has admitted it.
//
// Older versions ignore the range. So the timeouts may begin to differ only when no member runs one, and such a version
// is refused until they agree again (SettingLevel).

// MayMixTimeouts reports whether the members may have different timeouts, given the level that all of them support.
func MayMixTimeouts(m *ring.Map, level int) bool {
	stored, found := nodetimeout.Stored(m)
	return stored.Mixed() || level >= feature.MixedTimeouts && (found || len(m.Settings) < ring.MaxSettings)
}

// CoversLease reports whether all later leaders will wait for the lease of a node with the timeout theirs. own and
// known are this leader's timeout and its result of nodetimeout.Known.
func CoversLease(m *ring.Map, level int, known nodetimeout.Range, own, theirs time.Duration) bool {
	if stored, found := nodetimeout.Stored(m); found {
		return theirs <= stored.Longest
	}
	willStore := known.Mixed() && MayMixTimeouts(m, level)
	return theirs == own && !willStore
}

// ReconcileTimeouts returns the change that makes the map's range fit the nodes' timeouts, if one is needed.
func ReconcileTimeouts(s *State) []ring.Change {
	var next nodetimeout.Range
	for _, l := range s.Nodes {
		next = next.With(l.Timeout)
	}
	stored, found := nodetimeout.Stored(s.Map)
	unheard := func(n ring.Node) bool { return s.Nodes[n.ID].Timeout == 0 }
	if !found || slices.ContainsFunc(s.Map.Nodes, unheard) {
		next = next.With(s.ShortestTimeout, s.NodeTimeout)
	}
	if !MayMixTimeouts(s.Map, s.Level) {
		next.Shortest = next.Longest // the whole cluster has restarted, and must stay open to older versions
	}
	if next == stored || !found && !next.Mixed() || !next.Valid() {
		return nil
	}
	return []ring.Change{ring.SetSetting{Setting: ring.Setting{Name: nodetimeout.Setting, Value: next.String()}}}
}
