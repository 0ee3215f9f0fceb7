package control

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// TestViewWithoutQuorum checks that other nodes' states are unknown from lease expiry until the quorum returns.
func TestViewWithoutQuorum(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		survivor, began := nodes[0].node, time.Now()
		others := []ring.NodeID{nodes[1].node.Self(), nodes[2].node.Self()}
		nodes[1].kill()
		nodes[2].kill()
		wait(t, "the survivor to know that it knows nothing", func() bool { return survivor.View().NoQuorumSince != 0 })
		v := survivor.View()
		if since := time.UnixMilli(v.NoQuorumSince); since.Before(began.Add(-time.Second)) || since.After(time.Now().Add(time.Second)) {
			t.Errorf("it knows nothing since %v; the others died after %v", since, began)
		}
		for _, id := range others {
			if s := v.StateOf(id, survivor.Self()); s != StateUnknown || v.Leads(id) {
				t.Errorf("a node that does not answer is %s; it leads: %v", s, v.Leads(id))
			}
		}
		if v.StateOf(survivor.Self(), survivor.Self()) == StateUnknown || v.Leads(survivor.Self()) {
			t.Errorf("the survivor says that it leads: %v, and of itself that it is %s", v.Leads(survivor.Self()), v.StateOf(survivor.Self(), survivor.Self()))
		}
		if _, err := survivor.Failover(context.Background(), others[0]); !errors.Is(err, errMinority) {
			t.Errorf("who asks for a failover is told %v", err)
		}
		nodes[0].kill()
		nodes[0].mustStart()
		survivor = nodes[0].node
		wait(t, "it to know nothing after a restart", func() bool { return survivor.View().NoQuorumSince != 0 })
		if s := survivor.View().StateOf(survivor.Self(), survivor.Self()); s != StateUp {
			t.Errorf("after a restart it says of itself that it is %q", s)
		}
		nodes[1].mustStart()
		wait(t, "it to know of a quorum again", func() bool { return survivor.View().NoQuorumSince == 0 && survivor.LeaseUntil() > Mono() })
	})
}
