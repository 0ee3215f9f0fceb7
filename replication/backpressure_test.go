package replication

import (
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
)

func TestBackpressure(t *testing.T) {
	c, p, _, l := pair(t, 7)
	r := Receiver{started: true}
	for _, b := range []Backpressure{PauseSyncs, NoBackpressure, PauseWrites} {
		if _, err := l.s.Receive(r.ReportBackpressure(nil, b), c.now); err != nil || l.s.Backpressure() != b {
			t.Fatalf("%d has arrived as %d: %v", b, l.s.Backpressure(), err)
		}
		if l.s.windowOpen() != (b == NoBackpressure) {
			t.Errorf("%d has the wrong effect on full syncs", b)
		}
	}
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	for end := c.now + 2*idleAfter; c.now < end; c.settle() {
		c.advance(testTimeout / 10)
	}
	if _, behind, _ := l.s.Report(); behind != nil || !released(waits) {
		t.Error("backpressure counts as lag")
	}
	if l.s.Idle() {
		t.Error("held writes would not notice the replica's death")
	}
	if l.s.Closed(c.now, false); l.s.Backpressure() != NoBackpressure {
		t.Error("backpressure has outlived its connection")
	}
}
