package replication

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
)

// Repeated timeouts extend the replica timeout up to a limit, unless the node is down. A quiet period resets it.
func TestReplicaTimeoutGrows(t *testing.T) {
	c, p, _, l := pair(t, 7)
	const tick, usual = testTimeout / 20, testTimeout * timeoutEighths / 8
	well := func(d time.Duration) {
		for range d / (2 * tick) {
			c.advance(2 * tick)
			c.settle()
		}
	}
	silence := func(want time.Duration, up, told bool) {
		t.Helper()
		p.run(7, 0, writeid.ID{}, "SET", "k", "v")
		well(2 * tick)
		p.run(7, 0, writeid.ID{}, "SET", "k", "w")
		began := c.now
		for l.s.Broken() == nil && c.now-began < 20*testTimeout {
			c.advance(tick)
		}
		if took := c.now - began; took < want-2*tick || took > want+2*tick {
			t.Fatalf("the replica is given up after %v, not %v", took, want)
		}
		l.s.Slow(up)
		c.disconnect(l, false)
		c.settle()
		if _, _, again := l.s.Slow(true); again != told {
			t.Errorf("after a silence of %v, logged: %v", want, again)
		}
	}
	well(testTimeout)
	for i, want := range []time.Duration{usual, usual, 2 * usual, 4 * usual, 4 * usual} {
		silence(want, true, i > 0)
	}
	l.s.SetDown(true)
	silence(usual, false, false)
	l.s.SetDown(false)
	well((historyLifetime + 1) * testTimeout)
	silence(usual, true, false)
}
