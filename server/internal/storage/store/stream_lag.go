package store

import (
	"math"
	"math/bits"
)

// deletedFrom reports whether there may be a tombstone at or after id.
func (s *Stream) deletedFrom(id StreamID) bool {
	return s.length > 0 && !s.maxDeleted.Zero() && !s.maxDeleted.Less(s.first) && !s.maxDeleted.Less(id)
}

// readUpTo returns the number of entries ever added up to and including id, or ReadUnknown.
func (s *Stream) readUpTo(id StreamID) int64 {
	added := int64(min(s.added, math.MaxInt64))
	switch {
	case added == 0:
		return 0
	case s.length == 0 && !s.last.Less(id), id == s.last:
		return added
	case s.last.Less(id):
		return ReadUnknown
	}
	if s.maxDeleted.Zero() || s.maxDeleted.Less(s.first) { // no tombstones among the current entries
		switch {
		case id.Less(s.first):
			return added - int64(s.length)
		case id == s.first:
			return added - int64(s.length) + 1
		}
	}
	return ReadUnknown
}

// Delivered advances the group to id, which must be the first entry after Last.
func (g *StreamGroup) Delivered(id StreamID) {
	s := g.s
	// The count can simply be incremented if no entry after Last was trimmed or deleted.
	if g.Read != ReadUnknown && !g.Last.Less(s.first) && !s.deletedFrom(g.Last) {
		g.Read = SaturatingInc(g.Read)
	} else if s.added > 0 {
		g.Read = s.readUpTo(id)
	}
	g.Last = id
}

// SaturatingInc returns n+1, capped at MaxInt64, because clients may set a group's counters to any value.
func SaturatingInc(n int64) int64 {
	if n == math.MaxInt64 {
		return n
	}
	return n + 1
}

// Lag returns the number of undelivered entries, or false if it is unknown.
func (g *StreamGroup) Lag() (int64, bool) {
	s := g.s
	switch {
	case s.length == 0:
		return 0, true
	case g.Last.Less(s.first) && s.maxDeleted.Less(s.first):
		return int64(s.length), true
	case g.Read != ReadUnknown && !s.deletedFrom(g.Last):
		return int64(s.added) - g.Read, true
	}
	if read := s.readUpTo(g.Last); read != ReadUnknown {
		return int64(s.added) - read, true
	}
	if last, _ := s.LastEntry(); !g.Last.Less(last) {
		return 0, true
	}
	return 0, false
}

// RadixNodes returns, for XINFO, how many nodes Redis's radix tree would need for the stream's node IDs: one per ID,
// one per branch point, and one per compressed run of bytes between them.
func (s *Stream) RadixNodes() int {
	const idBytes = 16
	if len(s.nodes) == 0 {
		return 1
	}
	count := 0
	var stack [idBytes + 1]int // prefix lengths of the open branch points
	depth := 0
	edge := func(from, to int) { // counts a compressed run; the branch point itself consumes one byte
		if to > from+1 {
			count++
		}
	}
	for i := range s.nodes {
		count++ // one leaf per ID
		common := -1
		if i+1 < len(s.nodes) {
			common = commonBytes(s.nodes[i].id, s.nodes[i+1].id)
		}
		child := idBytes
		for depth > 0 && stack[depth-1] > common {
			edge(stack[depth-1], child)
			child = stack[depth-1]
			depth--
		}
		switch {
		case common < 0:
			if child > 0 {
				count++ // the compressed prefix that all IDs share
			}
		case depth > 0 && stack[depth-1] == common:
			edge(common, child)
		default:
			count++ // a new branch point
			stack[depth] = common
			depth++
			edge(common, child)
		}
	}
	return count
}

// commonBytes returns the length of the common prefix of two IDs in their 16-byte big-endian form.
func commonBytes(a, b StreamID) int {
	if a.Ms != b.Ms {
		return bits.LeadingZeros64(a.Ms^b.Ms) / 8
	}
	return 8 + bits.LeadingZeros64(a.Seq^b.Seq)/8
}
