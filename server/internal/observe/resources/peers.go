package resources

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// PeerSample is another node's load, as the leader distributes it. Its JSON names are those of [Sample].
type PeerSample struct {
	TimeMilli  int64   `json:"time_ms"`
	MemoryUsed int64   `json:"memory_used"`
	Keys       int64   `json:"keys"`
	Ops        float32 `json:"ops"`
	Slots      int16   `json:"slots"`

	readings int16 // the number of readings of which Ops is the mean
}

// peerHistories keeps the load of the other members, because a node's own history ends with its process. It has the
// tiers of a [History], and needs about 25 KB per member.
type peerHistories map[ring.NodeID]*[len(tierSpans)][]PeerSample

// add records the result of [Source.Peers], and forgets nodes that are no longer members.
func (h peerHistories) add(now time.Time, peers map[ring.NodeID]*PeerSample) {
	maps.DeleteFunc(h, func(id ring.NodeID, _ *[len(tierSpans)][]PeerSample) bool {
		_, member := peers[id]
		return !member
	})
	for id, s := range peers {
		if s == nil {
			continue
		}
		if h[id] == nil {
			h[id] = new([len(tierSpans)][]PeerSample)
		}
		for i, span := range tierSpans {
			h[id][i] = addPeerSample(h[id][i], *s, now, span)
		}
	}
}

// addPeerSample adds s to the tier that covers span. Readings of one step are merged.
func addPeerSample(list []PeerSample, s PeerSample, now time.Time, span time.Duration) []PeerSample {
	s.TimeMilli, s.readings = now.Truncate(FineStep).UnixMilli(), 1
	for len(list) > 0 && list[len(list)-1].TimeMilli > s.TimeMilli { // the clock was set back
		list = list[:len(list)-1]
	}
	step := Step(span).Milliseconds()
	if last := len(list) - 1; last >= 0 && (list[last].TimeMilli-1)/step == (s.TimeMilli-1)/step {
		s.readings += list[last].readings
		s.Ops = list[last].Ops + (s.Ops-list[last].Ops)/float32(s.readings)
		list = list[:last]
	}
	if len(list) == int(span/Step(span)) {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, s)
}

// samples returns the samples of a node within span of now that are older than beforeMilli.
func (h peerHistories) samples(id ring.NodeID, now time.Time, span time.Duration, beforeMilli int64) (list []PeerSample) {
	if h[id] == nil {
		return nil
	}
	since := now.Add(-span).UnixMilli()
	for _, s := range h[id][tierOf(span)] {
		if s.TimeMilli > since && s.TimeMilli < beforeMilli {
			list = append(list, s)
		}
	}
	return list
}
