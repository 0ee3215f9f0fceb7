package session

import (
	"net/netip"
	"testing"
)

func TestFences(t *testing.T) {
	var f fences
	host, other := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	first, second, third := f.raise(host, 0), f.raise(host, 1), f.raise(host, 2)
	if f.holds(other, third, 2) {
		t.Error("a fence holds the clients of another host")
	}
	if f.lower(host, second) || !f.holds(host, second, 2) {
		t.Error("a command passes an older fence")
	}
	if !f.lower(host, first) || f.holds(host, second, 2) {
		t.Error("a command is not woken, or waits for a fence that was raised after it arrived")
	}
	if !f.holds(host, third, maxFence+1) || f.holds(host, third, maxFence+2) {
		t.Error("a fence does not expire after maxFence")
	}
	if f.lower(host, third); f.raised.Load() != 0 || len(f.byHost) != 0 {
		t.Errorf("%d fences of %d hosts are left", f.raised.Load(), len(f.byHost))
	}
}
