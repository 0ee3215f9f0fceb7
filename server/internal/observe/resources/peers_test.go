package resources

import (
	"math"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

func TestPeerHistory(t *testing.T) {
	h, now := peerHistories{}, midnight
	for i := range 2 * CoarseSpan / FineStep {
		now = now.Add(FineStep)
		h.add(now, map[ring.NodeID]*PeerSample{"b": {Keys: 7, Ops: float32(i%2) * 100}})
	}
	h.add(now, map[ring.NodeID]*PeerSample{"b": nil}) // down
	for i, want := range []int{180, 180, 288} {
		list := h.samples("b", now, tierSpans[i], math.MaxInt64)
		if len(list) != want || len(h["b"][i]) != want || list[0].Keys != 7 || i > 0 && math.Abs(float64(list[0].Ops)-50) > 0.01 {
			t.Errorf("%v: %d samples, want %d; the first is %+v", tierSpans[i], len(list), want, list[0])
		}
	}
	if list := h.samples("b", now, time.Minute, now.Add(-30*time.Second).UnixMilli()); len(list) != 5 {
		t.Errorf("before a restart: %v", list)
	}
	if h.add(now, nil); len(h) > 0 {
		t.Error("a removed node's history is kept")
	}
}
