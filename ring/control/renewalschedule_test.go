package control

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// TestRenewalsAlign checks that renewals synchronize, so that the heartbeat rate does not grow with the cluster.
func TestRenewalsAlign(t *testing.T) {
	rng := testenv.Rand(t)
	const nodes, way = 20, 500 * time.Microsecond // way is the maximum message latency
	m, every := renewalSchedule(time.Second), controller.RenewInterval(time.Second)
	var due [nodes]time.Duration
	for i := range due {
		due[i] = time.Duration(rng.Int64N(int64(every)))
	}
	rounds := map[time.Duration]bool{} // send times of the heartbeats in the last second
	for i := range due {
		for at := due[i]; at < 5*time.Second; {
			received := at + time.Duration(rng.Int64N(int64(way)))
			sent := received + m.wait(received)
			if received > 4*time.Second {
				rounds[sent] = true
			}
			in := m.next(sent + way)
			if in <= 0 || in > every {
				t.Fatalf("a node is to ask again in %v", in)
			}
			at = sent + 2*way + in
		}
	}
	if len(rounds) > 5 {
		t.Errorf("%d nodes caused %d heartbeats a second", nodes, len(rounds))
	}
}

// TestRenewalWindowIsShort checks that batching delays an urgent request by at most 10 ms for any NodeTimeout.
func TestRenewalWindowIsShort(t *testing.T) {
	for _, timeout := range []time.Duration{100 * time.Millisecond, time.Second, time.Minute} {
		m, most := renewalSchedule(timeout), time.Duration(0)
		for now := time.Duration(0); now < timeout; now += timeout / 10000 {
			most = max(most, m.wait(now))
		}
		if most == 0 || most > 10*time.Millisecond {
			t.Errorf("with a NodeTimeout of %v, a request waits for others for up to %v", timeout, most)
		}
	}
}
