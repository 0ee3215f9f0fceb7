package replication

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
)

func idlePair(t *testing.T) (c *testCluster, p, r *testNode, l *testLink) {
	c, p, r, l = pair(t, 7)
	for range 2 * int(idlePingInterval/testTimeout) * 10 {
		c.advance(testTimeout / 10)
		c.settle()
	}
	return c, p, r, l
}

// An idle stream pings rarely, and its replica stays in sync.
func TestIdleStream(t *testing.T) {
	c, p, r, l := idlePair(t)
	before := l.sent
	for range 50 {
		c.advance(testTimeout / 10)
		if at := l.s.SilentAt(); l.down == nil && at < c.now+testTimeout {
			t.Fatalf("the replica has nothing to answer, and is silent in %v", at-c.now)
		}
		if lag := c.now - l.s.State().LastContact; lag >= testTimeout {
			t.Fatalf("the replica has nothing to answer, and is shown to be late by %v", lag)
		}
		c.settle()
	}
	if most := headerSize + 8; l.sent-before > most {
		t.Errorf("%d bytes in five seconds", l.sent-before)
	}
	if _, behind, _ := l.s.Report(); behind != nil || l.s.Broken() != nil {
		t.Errorf("the replica is given up: %v", l.s.Broken())
	}
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	if released(waits) {
		t.Error("a reply does not wait")
	}
	if c.settle(); !released(waits) {
		t.Error("a reply waits for ever")
	}
	c.equal(7, p, r)
	before = l.sent
	for range 10 {
		c.advance(testTimeout / 10)
		c.settle()
	}
	if l.sent-before < 3*(headerSize+8) {
		t.Error("the primary does not ping a replica for which writes wait")
	}
}

// The first write on an idle stream gets the normal replica timeout.
func TestTimeoutAfterIdle(t *testing.T) {
	c, p, _, l := idlePair(t)
	waits := p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.advance(testTimeout * timeoutEighths / 8)
	if _, behind, _ := l.s.Report(); behind != nil {
		t.Fatal("silent before its time")
	}
	c.advance(testTimeout / 5)
	if _, behind, _ := l.s.Report(); !behind.Has(7) || l.s.Broken() != ErrSilent || released(waits) {
		t.Fatal("silence is not noticed")
	}
}

// The primary keeps pinging for as long as the replica serves reads.
func TestReadsEndIdle(t *testing.T) {
	c, _, r, l := idlePair(t)
	number, fresh := r.pos.Following(7), 0
	const ticks = 200
	for range ticks {
		if _, at := r.recv.Confirmed(number); c.now-at < testTimeout*3/4 {
			fresh++
		}
		l.up = l.r.RequestPings(l.up, c.now)
		c.advance(testTimeout / 10)
		c.settle()
	}
	if fresh < ticks-10 {
		t.Errorf("replicas could be read at %d of %d ticks", fresh, ticks)
	}
	before := l.sent
	for range 2 * int(idlePingInterval/testTimeout) * 10 {
		l.up = l.r.RequestPings(l.up, c.now)
		c.advance(testTimeout / 10)
		c.settle()
	}
	if pings := (l.sent - before) / (headerSize + 8); pings > int((idleAfter+pingRequestInterval)/testTimeout)*pingDivisor+2 {
		t.Errorf("%d pings after the last read", pings)
	}
}

// A replica that receives nothing times out, even if it keeps requesting pings.
func TestPingRequestsDoNotPreventTimeout(t *testing.T) {
	c, p, r, l := pair(t, 7)
	c.advance(pingRequestInterval)
	c.settle()
	p.run(7, 0, writeid.ID{}, "SET", "k", "v")
	c.advance(testTimeout / 2)
	r.recv.Confirmed(r.pos.Following(7))
	if l.up = l.r.RequestPings(l.up, c.now); len(l.up) == 0 {
		t.Fatal("the replica does not ask")
	}
	c.deliverBack(l, len(l.up))
	c.advance(testTimeout * 3 / 8)
	if l.s.Broken() != ErrSilent {
		t.Errorf("the primary waits for it still: %v", l.s.Broken())
	}
}

// Repeated acknowledgements of one offset, sent while a long frame arrives, must not advance Confirmed.
func TestRepeatedAckConfirmsNothing(t *testing.T) {
	c, p, r, l := pair(t, 7)
	number := r.pos.Following(7)
	for range 5 {
		c.advance(testTimeout / 10)
		c.settle()
	}
	p.run(7, 0, writeid.ID{}, "SET", "k", strings.Repeat("v", 2<<20))
	c.advance(testTimeout / 2) // queues a ping after the effect
	pinged := c.now
	c.take(l, 8<<20)
	for len(l.down) > 100<<10 {
		c.now += testTimeout / 10
		c.deliver(l, 100<<10)
	}
	c.deliver(l, len(l.down))
	if _, at := r.recv.Confirmed(number); at > pinged {
		t.Errorf("a ping proves the stream as of %v after it was sent", at-pinged)
	}
}
