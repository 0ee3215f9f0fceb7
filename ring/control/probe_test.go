package control

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// A leader that is briefly cut off must not blame other nodes for its failed probes.
func TestProbesOfIsolatedLeader(t *testing.T) {
	const long = 1000 * time.Hour // the test does not depend on the clock
	l := &leadership{plane: &Plane{cfg: Config{NodeTimeout: long, Self: ring.Node{ID: "a"}}}, probes: map[ring.NodeID]nodeProbe{}}
	heard, silent := Mono(), Mono()-long
	l.mu.nodes = map[ring.NodeID]*Liveness{"a": {LastRequest: heard}, "b": {LastRequest: silent}}
	expect := func(failed, want bool, why string) {
		t.Helper()
		l.recordProbe(probeResult{id: "b", lastRequest: silent, unreachable: failed})
		if got := l.mu.nodes["b"].Unreachable; got != want {
			t.Errorf("%s: Unreachable is %v", why, got)
		}
	}
	expect(true, true, "of two nodes")
	expect(false, false, "a later probe has succeeded")
	l.mu.nodes["c"], l.mu.nodes["d"] = &Liveness{LastRequest: silent}, &Liveness{LastRequest: silent}
	expect(true, false, "all others are silent")
	l.mu.nodes["d"].LastRequest = heard
	expect(true, true, "one other is heard")
}
