package replication

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// lazyPair is pair for slots 7 and 8, with one acknowledged write and nothing to report.
func lazyPair(t *testing.T) (c *testCluster, p, r *testNode, l *testLink) {
	t.Helper()
	c, p, r, l = pair(t, 7, 8)
	c.lazy = true
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	if l.s.ReportUnconfirmed() || l.s.NeedsReport() {
		t.Fatal("a healthy replica is reported")
	}
	return c, p, r, l
}

func wantBehind(t *testing.T, s *Sender, want ...uint16) {
	t.Helper()
	var got []uint16
	if _, behind, _ := s.Report(); behind != nil {
		got = slices.Collect(behind.All())
	}
	if !slices.Equal(got, want) || !s.ReportUnconfirmed() || s.NeedsReport() != (want != nil) {
		t.Fatalf("behind in %v, want %v; unconfirmed %v, needs a report %v", got, want, s.ReportUnconfirmed(), s.NeedsReport())
	}
}

func TestSilentReplicaLeavesForWhatItMisses(t *testing.T) {
	for name, miss := range map[string]func(*testCluster, *testNode, *Sender){
		"write":        func(_ *testCluster, p *testNode, _ *Sender) { p.run(8, 0, writeid.ID{}, "SET", "k", "w") },
		"sync request": func(_ *testCluster, _ *testNode, s *Sender) { s.RequestSync() },
		"level drops":  func(c *testCluster, _ *testNode, _ *Sender) { c.lazy = false },
	} {
		t.Run(name, func(t *testing.T) {
			c, p, _, l := lazyPair(t)
			c.advance(10 * testTimeout)
			wantBehind(t, l.s)
			if !l.s.Unresponsive() || l.s.End() == l.s.Acked() || l.s.Written() > l.s.Acked() {
				t.Fatalf("pings must be unanswered, and hold no reply: %+v", l.s.State())
			}
			miss(c, p, l.s)
			miss(c, p, l.s)
			wantBehind(t, l.s, 7, 8)
			if c.lazy && c.misses != 1 {
				t.Errorf("OnMiss was called %d times", c.misses)
			}
		})
	}
}

func TestUnsyncedWriteIsMissed(t *testing.T) {
	c, p, _, l := lazyPair(t)
	p.run(7, 0, writeid.ID{}, "SET", "k", "w")
	c.take(l, 1<<20)
	l.up = appendFrame(nil, frameAck, infoUnsynced, 0, l.s.End())
	c.deliverBack(l, len(l.up))
	c.disconnect(l, true)
	wantBehind(t, l.s, 7, 8)
}

// A replica exits while slot 9 is attached and slot 10 is copied to it.
func TestMovingSlotsSpareTheOthers(t *testing.T) {
	c, p, r, l := lazyPair(t)
	c.commit(ring.SetSlots{Slots: one(10), Primary: p.id, Add: []ring.NodeID{r.id}})
	c.adoptAll()
	p.run(10, 0, writeid.ID{}, "SET", "k", "v")
	l.s.Attach(c.now, 1)
	c.take(l, 1<<20)
	c.deliver(l, len(l.down))
	c.deliverBack(l, len(l.up))
	c.assign(9)
	c.adoptAll()
	if l.s.Sync(c.now, 1<<20); l.s.State().Syncing != 1 {
		t.Fatalf("no full sync has begun: %+v", l.s.State())
	}
	c.stop(r)
	wantBehind(t, l.s, 9)
}

func TestConfirmationIsReportedAtOnce(t *testing.T) {
	c, _, _, l := lazyPair(t)
	c.lazy = false
	if c.disconnect(l, false); !l.s.NeedsReport() {
		t.Error("a lost connection needs no report")
	}
	wantBehind(t, l.s)
	if c.settle(); !l.s.NeedsReport() || l.s.ReportUnconfirmed() {
		t.Error("the replica is not confirmed again")
	}
}
