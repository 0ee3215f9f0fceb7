package replicator

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

type frozenLoop struct {
	EventLoop
	now time.Duration
}

func (s frozenLoop) Mono() time.Duration { return s.now }

// A node that receives a ping sends its own nearly due ping at once, and only once.
func TestPingsAnswerPings(t *testing.T) {
	a, b := startPair(t, 1, nil)
	both := []*member{a, b}
	changeMap(t, both, func(m *ring.Map) {
		m.Slots[1] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch, Replicas: [ring.MaxReplicas]ring.Index{0}, ReplicaCount: 1, InSync: 1}
	})
	there, back := a.to(b).sender, b.to(a).sender
	waitFor(t, "the other replica to be equal", func() bool { return back.Live(1) })
	for _, n := range both {
		n.onLoops(t, func(l *Loop) { l.ev = frozenLoop{l.ev, l.ev.Mono() + n.opt.NodeTimeout/6} })
	}
	sent, answered := there.End(), back.End()
	for range 3 {
		a.onLoops(t, func(l *Loop) { l.lastEarlyPing = 0; l.pingEarly() })
		waitFor(t, "a ping in return", func() bool { return back.End() > answered })
	}
	if ping := there.End() - sent; back.End()-answered != ping || ping > 16 {
		t.Errorf("%d bytes of pings, and %d in return", ping, back.End()-answered)
	}
}
