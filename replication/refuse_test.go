package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// A replica applies nothing of an atomic group that has an inapplicable effect.
func TestRefusedGroupIsNotApplied(t *testing.T) {
	c, p, r, l := pair(t, 7)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	run := AppendEffect(AppendEffect(nil, 7, 0, words("RPUSH", "k", "w"), writeid.ID{}, nil), 7, 0, words("NEWER", "k"), writeid.ID{}, nil)
	Chain(run)
	for range 2 {
		p.pos.Next(7, p.m.Slots[7].Epoch)
	}
	l.s.Append(7, run)
	c.settle()
	if text := r.ks.text(7); text != "0 k=v\n" || !r.pos.Get(7).Partial() {
		t.Errorf("the replica is at %v, and has %q", r.pos.Get(7), text)
	}
	if _, behind, _ := l.s.Report(); !behind.Has(7) || len(r.ks.lost) != 1 {
		t.Errorf("reported behind: %v; lost: %q", behind, r.ks.lost)
	}
}

// Failing full syncs back off without blocking writes, and succeed once the replica recovers.
func TestRefusedSyncsBackOff(t *testing.T) {
	c, p, r, l := pair(t, 7, 8)
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	p.run(8, 0, writeid.ID{}, "SET", "k", "v")
	c.settle()
	r.ks.syncErr = errors.New("something")
	for _, slot := range []uint16{7, 8} {
		r.pos.Set(slot, Position{1, 1})
		p.run(slot, 0, writeid.ID{}, "SET", "k", "w")
		c.settle()
		c.commit(ring.SetSlots{Slots: one(slot), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	}
	c.adoptAll()
	began, _ := l.s.Syncs()
	for range 200 {
		c.advance(testTimeout / 10)
		c.settle()
		if !released(p.run(7, 0, writeid.ID{}, "RPUSH", "k", "x")) {
			t.Fatal("a write waits for a replica that is refused")
		}
	}
	tried, _ := l.s.Syncs()
	if took := 200 * testTimeout / 10; tried-began < 4 || int(tried-began) > 2*int(took/minRetryDelay)/4 {
		t.Errorf("%d syncs were tried in %v", tried-began, took)
	}
	if len(r.ks.lost) < 4 || l.s.Live(7) || !r.pos.Get(7).Partial() {
		t.Errorf("the replica is live: %v, at %v; %d were lost", l.s.Live(7), r.pos.Get(7), len(r.ks.lost))
	}
	r.ks.syncErr = nil
	for end := c.now + 3*maxRetryDelay; c.now < end && (!l.s.Live(7) || !l.s.Live(8)); {
		c.advance(testTimeout / 10)
		c.settle()
	}
	c.equal(7, p, r)
	c.equal(8, p, r)
}

// The delay doubles up to a limit, and resets after a quiet period.
func TestRetries(t *testing.T) {
	var r retries
	now := time.Hour
	for i, want := range []time.Duration{0, minRetryDelay, 2 * minRetryDelay, 4 * minRetryDelay} {
		r.recordRefusal(7, now)
		if r.backingOff(7) != (want > 0) || r.backingOff(8) {
			t.Fatalf("refusal %d: held %v", i, r.backingOff(7))
		}
		if want > 0 {
			if due := r.tick(now + want - 1); due != nil {
				t.Fatalf("refusal %d: due before %v", i, want)
			}
			if due := r.tick(now + want); len(due) != 1 || r.backingOff(7) {
				t.Fatalf("refusal %d: not due after %v", i, want)
			}
		}
		now += want
	}
	for range 100 {
		r.recordRefusal(7, now)
	}
	if r.tick(now + maxRetryDelay); r.backingOff(7) {
		t.Error("held for longer than it may be")
	}
	if r.tick(now + 4*maxRetryDelay); len(r.bySlot) > 0 {
		t.Error("it is never forgotten")
	}
}
