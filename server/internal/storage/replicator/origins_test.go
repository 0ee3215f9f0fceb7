package replicator

import (
	"testing"
	"time"
)

// Connection numbers may wrap around while one connection stays open.
func TestOriginAfterManyConnections(t *testing.T) {
	var o origins
	join := func(conn uint16, since time.Duration) (b *PeerConn, ok bool) {
		b = &PeerConn{origins: [2]uint64{7}, Since: since}
		_, ok = o.join(b, 7, conn)
		return b, ok
	}
	first, ok := join(1, 0)
	if !ok {
		t.Fatal("the first connection is refused")
	}
	if _, ok := join(0, maxOvertaking/2); ok {
		t.Error("a connection that its successor has overtaken is taken")
	}
	o.leave(first)
	if _, ok := join(0, maxOvertaking/2); ok {
		t.Error("the same, once the successor is closed")
	}
	last, ok := join(1+32769, time.Hour)
	if !ok {
		t.Fatal("a new connection is refused")
	}
	if _, ok := join(32769, time.Hour+time.Second); ok {
		t.Error("an older one is taken")
	}
	if _, ok := join(1, 2*time.Hour); !ok || !last.stale.Load() {
		t.Error("a newer one is refused, or the older goes on")
	}
}
