package replication

import (
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// A slot that a replica changes locally diverges, and the primary is notified even if it sends nothing.
func TestLocalChangeDiverges(t *testing.T) {
	for _, term := range []uint64{0, 1, 1 << 40} { // no term, an old one, and one that the streams do not know yet
		c, p, r, l := pair(t, 7, 8)
		p.run(7, 0, writeid.ID{}, "SET", "k", "v")
		c.settle()
		r.ks.Lock(7)
		for range 2 {
			var followed uint32
			if term == 0 {
				followed = r.pos.Invalidate(7)
			} else {
				followed = r.pos.Next(7, term)
			}
			r.recv.Unfollow(followed, 7)
		}
		r.ks.Unlock(7)
		if r.pos.Get(7).same(p.pos.Get(7)) {
			t.Fatalf("term %d: both are at %v", term, p.pos.Get(7))
		}
		if !l.r.HasUnfollowed() {
			t.Fatalf("term %d: there is nothing to tell", term)
		}
		l.up = l.r.ReportUnfollowed(l.up)
		c.settle()
		if _, behind, _ := l.s.Report(); !behind.Has(7) || behind.Has(8) {
			t.Errorf("term %d: reported behind: %v", term, ring.Ranges(behind))
		}
		if l.r.HasUnfollowed() || len(l.r.ReportUnfollowed(nil)) > 0 {
			t.Errorf("term %d: it is told twice", term)
		}
	}
}

// A promoted replica reports no divergence to the deposed primary.
func TestPromotedReplicaReportsNothing(t *testing.T) {
	c, p, r, l := pair(t, 7)
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, Primary: r.id})
	c.adopt(r)
	r.ks.Lock(7)
	r.recv.Unfollow(r.pos.Next(7, r.m.Slots[7].Epoch), 7)
	r.ks.Unlock(7)
	if !l.r.HasUnfollowed() || len(l.r.ReportUnfollowed(nil)) > 0 {
		t.Error("a deposed primary is told of a replica")
	}
	if at := r.pos.Get(7); at.Term != r.m.Slots[7].Epoch || at.same(p.pos.Get(7)) {
		t.Errorf("the new primary is at %v", at)
	}
}

// A deposed primary writes with its old term to a slot that already follows the successor. Only that slot diverges, and
// the stream does not stall.
func TestStrayEffectStopsNoStream(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	p.ks.Lock(7)
	p.pos.Set(7, Position{Term: p.m.Slots[7].Epoch + 1, Seq: 5})
	p.ks.Unlock(7)
	p.run(7, 0, writeid.ID{}, "SET", "k", "w")
	waits := p.run(8, 0, writeid.ID{}, "SET", "k", "x")
	c.settle()
	if !released(waits) {
		t.Error("a write to another slot waits for ever")
	}
	if _, behind, _ := l.s.Report(); !behind.Has(7) || behind.Has(8) {
		t.Errorf("reported behind: %v", behind)
	}
	c.equal(8, p, r)
	c.commit(ring.SetSlots{Slots: one(7), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	for range 20 {
		c.advance(testTimeout / 10)
		c.settle()
	}
	c.equal(7, p, r)
}
