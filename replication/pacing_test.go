package replication

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// The window grows until it saturates the replica with little queueing delay, and shrinks when latency rises.
func TestPacing(t *testing.T) {
	for _, v := range []struct {
		name        string
		rtt         time.Duration // round-trip time
		rate        float64       // bytes per second that the replica applies
		least, most time.Duration // bounds of the final acknowledgement latency
		share       float64       // minimum fraction of rate to reach
	}{
		{"loopback", 100 * time.Microsecond, 100e6, 300 * time.Microsecond, 900 * time.Microsecond, 0.95},
		{"a rack", 400 * time.Microsecond, 400e6, 400 * time.Microsecond, 1000 * time.Microsecond, 0.95},
		// the minimum window
		{"a busy replica", 200 * time.Microsecond, 5e6, 6 * time.Millisecond, 8 * time.Millisecond, 0.95},
		{"another region", 20 * time.Millisecond, 100e6, 20 * time.Millisecond, 26 * time.Millisecond, 0.9},
	} {
		p := newPacing()
		now, offset, idle := time.Duration(0), uint64(0), time.Duration(0)
		free := now // when the replica becomes idle
		type flight struct {
			end uint64
			at  time.Duration
		}
		var acks []flight
		acked, took, bytes, begun := uint64(0), time.Duration(0), 0, time.Duration(0)
		for step := range 60_000 {
			if step == 30_000 {
				bytes, idle, begun = 0, 0, now
			}
			if int(offset-acked) < p.window {
				const piece = 8 << 10
				offset += piece
				bytes += piece
				arrives := now + v.rtt/2
				if arrives > free {
					idle += arrives - free
					free = arrives
				}
				free += time.Duration(piece / v.rate * float64(time.Second))
				p.sent(offset, now)
				acks = append(acks, flight{offset, free + v.rtt/2})
				continue
			}
			now = max(now, acks[0].at)
			measured := p.measure != 0 && acks[0].end >= p.measure
			from := p.sentAt
			acked = acks[0].end
			acks = acks[1:]
			p.acked(acked, now)
			if measured {
				took = now - from
			}
		}
		if took < v.least || took > v.most {
			t.Errorf("%s: an acknowledgement takes %v with a window of %d", v.name, took, p.window)
		}
		if got := float64(bytes) / (now - begun).Seconds(); got < v.share*v.rate {
			t.Errorf("%s: %.1f MB/s of %.1f; the replica was idle for %v of %v", v.name, got/1e6, v.rate/1e6, idle, now-begun)
		}
	}
	p := newPacing()
	for i := range uint64(10_000) {
		p.sent(i+1, 0)
		p.acked(i+1, 100*time.Microsecond)
	}
	if p.window != syncWindow {
		t.Errorf("the window grew to %d", p.window)
	}
	for i := range uint64(100) {
		p.sent(i+1, 0)
		p.acked(i+1, 10*time.Millisecond)
	}
	if p.window != syncWindowMin {
		t.Errorf("the window shrank to %d", p.window)
	}
}

// A full sync finishes even if writes to other slots always fill the window.
func TestSyncUnderWriteLoad(t *testing.T) {
	const busy, lacks, onItsWay = 7, 8, 2 * syncWindowMin
	c := newCluster(t, 2)
	c.assign(busy, lacks)
	p, r := c.nodes[0], c.nodes[1]
	r.pos.Set(lacks, Position{1, 1})
	c.commit(ring.SetSlots{Slots: one(lacks), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	for i := range 50 {
		p.run(lacks, 0, writeid.ID{}, "SET", fmt.Sprint("k", i), strings.Repeat("v", 4<<10))
	}
	l := p.out[r.id]
	c.dial(p, l)
	value := strings.Repeat("w", onItsWay)
	for round := 0; !l.s.Live(lacks); round++ {
		if round == 1000 {
			t.Fatalf("the slot is not synced, with %+v", l.s.State())
		}
		if l.s.Live(busy) {
			p.run(busy, 0, writeid.ID{}, "SET", "k", value)
		}
		if l.s.NeedsSync() {
			l.s.Sync(c.now, 8<<10)
		}
		c.take(l, 1<<20)
		if left := len(l.down); left > onItsWay {
			c.deliver(l, left-onItsWay)
		} else if !l.s.Live(busy) {
			c.deliver(l, left)
		}
		c.deliverBack(l, len(l.up))
	}
	c.settle()
	c.equal(lacks, p, r)
	c.equal(busy, p, r)
}

// startLargeSync returns a link on which the full sync of a slot with that many bytes may begin.
func startLargeSync(t *testing.T, slot uint16, bytes, buffer int) (*testCluster, *testLink) {
	c := newCluster(t, 2)
	c.assign(slot)
	p, r := c.nodes[0], c.nodes[1]
	r.pos.Set(slot, Position{1, 1})
	c.commit(ring.SetSlots{Slots: one(slot), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	c.adoptAll()
	for i := range bytes / (4 << 10) {
		p.run(slot, 0, writeid.ID{}, "SET", fmt.Sprint("k", i), strings.Repeat("v", 4<<10))
	}
	l := p.out[r.id]
	l.s.opt.Buffer = buffer
	c.dial(p, l)
	for l.s.State().Waiting == 0 {
		l.s.Attach(c.now, 1)
		c.take(l, 1<<20)
		c.deliver(l, len(l.down))
		c.deliverBack(l, len(l.up))
	}
	return c, l
}

// An urgent sync has a larger window, but still leaves half of the buffer to writes, and obeys the replica.
func TestUrgentSync(t *testing.T) {
	for name, test := range map[string]struct {
		urgent       bool
		buffer, want int
		backpressure Backpressure
	}{
		"paced":        {false, 8 << 20, syncWindowMin, NoBackpressure},
		"urgent":       {true, 8 << 20, syncWindowUrgent, NoBackpressure},
		"small buffer": {true, 512 << 10, 256 << 10, NoBackpressure},
		"full replica": {true, 8 << 20, 0, PauseSyncs},
	} {
		c, l := startLargeSync(t, 7, 2*syncWindowUrgent, test.buffer)
		l.s.opt.Urgent = func() bool { return test.urgent }
		l.s.setBackpressure(test.backpressure)
		l.s.Sync(c.now, 1<<30)
		if got := l.s.Buffered(); got < test.want || got > test.want+2*syncStep {
			t.Errorf("%s: %d bytes are in flight, want about %d", name, got, test.want)
		}
	}
}

func TestSyncBytes(t *testing.T) {
	const slot, size = 7, 200 << 10
	c, l := startLargeSync(t, slot, size, 8<<20)
	l.s.Sync(c.now, 1<<30)
	window := l.s.SyncBytes()
	if l.s.Sync(c.now, 1<<30); window == 0 || l.s.SyncBytes() != window {
		t.Errorf("without acknowledgements: %d bytes, then %d", window, l.s.SyncBytes())
	}
	l.s.opt.Source.Lock(slot)
	l.s.Restart(slot)
	if l.s.opt.Source.Unlock(slot); l.s.SyncBytes() != 0 {
		t.Errorf("a restarted scan has %d bytes", l.s.SyncBytes())
	}
	c.settle()
	c.nodes[0].run(slot, 0, writeid.ID{}, "SET", "k", strings.Repeat("w", size))
	c.settle()
	if got := l.s.SyncBytes(); got < size || got > size+size/10 {
		t.Errorf("a sync of %d bytes and a write count as %d", size, got)
	}
	if l.s.overflow(); l.s.SyncBytes() != 0 {
		t.Errorf("a new stream has %d bytes", l.s.SyncBytes())
	}
}
