package control

import (
	"context"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// TestLeasesNeedNoHeartbeat checks that the leader grants shortened leases from its last quorum, and resends its view
// only after a change.
func TestLeasesNeedNoHeartbeat(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		leader := leading(nodes...)
		x := newOldNode(ctx, t, leader)
		x.req.SupportsAge, x.req.Level = true, feature.Current
		aged, views, same := 0, 0, 0
		var known uint64
		wait(t, "leases that count from the last heartbeat, and a view that is not repeated", func() bool {
			x.req.ViewNumber = known
			if !x.ask(ctx, leader) {
				return false
			}
			switch r := x.reply; {
			case r.Age < 0 || r.Age > testTimeout*maxLeaseAge/16 || !r.RenewOnHeartbeat:
				t.Fatalf("a lease counts from %v before it was asked for; with heartbeats: %v", r.Age, r.RenewOnHeartbeat)
			case r.Age > 0:
				aged++
			}
			if x.reply.View != nil {
				views, known = views+1, x.reply.View.Number
			} else if same++; !x.reply.SameView || known == 0 {
				t.Fatal("the leader says nothing of the cluster")
			}
			return aged > 0 && same > 0 && views > 0
		})
	})
}

// TestHalfRateHeartbeats checks that a responsive non-voter gets every second heartbeat.
func TestHalfRateHeartbeats(t *testing.T) {
	a := newAckTransport(nil)
	a.nodeTimeout = time.Minute
	a.mu.acks["x"] = ack{term: 3, sent: Mono()}
	if a.canSkipHeartbeat("x", 3) {
		t.Error("a voter lacks a heartbeat")
	}
	a.setHalfRate("x", true)
	if !a.canSkipHeartbeat("x", 3) || a.canSkipHeartbeat("x", 4) || a.canSkipHeartbeat("y", 3) {
		t.Error("it is not the heartbeat after an answer that is left out")
	}
	a.mu.acks["x"] = ack{term: 3, sent: Mono() - controller.RenewInterval(time.Minute)}
	if a.canSkipHeartbeat("x", 3) {
		t.Error("two heartbeats in a row are left out")
	}
	a.setHalfRate("x", false)
	if a.mu.acks["x"] = (ack{term: 3, sent: Mono()}); a.canSkipHeartbeat("x", 3) {
		t.Error("a node that votes by now lacks a heartbeat")
	}
}
