package control

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// TestHeartbeatSchedule checks that heartbeats are evenly spaced and aligned with the renewal windows.
func TestHeartbeatSchedule(t *testing.T) {
	m := renewalSchedule(time.Second)
	every, now := controller.RenewInterval(time.Second)/heartbeatsPerRenewal, m.slack()
	for range 100 {
		in := m.nextHeartbeat(now)
		if in <= 0 || in > every {
			t.Fatalf("at %v, the next heartbeat is due in %v", now, in)
		}
		now += in
		if at := now % controller.RenewInterval(time.Second); at%every != m.slack() {
			t.Fatalf("a heartbeat is due %v after a renewal window begins", at)
		}
		now += 3 * time.Millisecond // the timer fires late
	}
}

// TestHeartbeatsOfIdleNodes checks the heartbeat rate of an idle cluster.
func TestHeartbeatsOfIdleNodes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		const seconds, most = 2, 12 // Raft alone sends some thirty a second
		heard := map[raft.ServerID]int{}
		leader := leading(nodes...).node.cons.Load()
		last := map[raft.ServerID]time.Duration{}
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for began := Mono(); Mono()-began < seconds*time.Second; <-tick.C {
			leader.trans.mu.Lock()
			for id, a := range leader.trans.mu.acks {
				if a.sent != last[id] {
					last[id] = a.sent
					heard[id]++
				}
			}
			leader.trans.mu.Unlock()
		}
		if leading(nodes...) == nil || leading(nodes...).node.cons.Load() != leader {
			t.Fatal("an idle cluster has changed its leader")
		}
		for id, n := range heard {
			if n > seconds*most {
				t.Errorf("%s got %d heartbeats in %d seconds", id, n, seconds)
			}
		}
		if len(heard) != len(nodes)-1 {
			t.Errorf("%d followers answered", len(heard))
		}
	})
}

// TestLeaseWithoutHeartbeats checks that a node that can reach the leader keeps its lease without heartbeats.
func TestLeaseWithoutHeartbeats(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		x := without(nodes, leading(nodes...))[0]
		beats := &x.node.cons.Load().trans.heartbeats
		refuse := func(all bool) {
			beats.Lock()
			defer beats.Unlock()
			beats.closed = all // rejects heartbeats, as during shutdown
		}
		refuse(true)
		defer refuse(false)

		end := Mono() + 4*testTimeout
		wait(t, "the time to pass", func() bool {
			if !x.leased() {
				t.Fatal("it has no lease")
			}
			return Mono() > end
		})
	})
}
