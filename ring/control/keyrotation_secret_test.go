package control

import (
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

func startGuarded(t *testing.T, password string, secrets []string, join ...string) *testNode {
	t.Helper()
	x := newTestNode(t, join...)
	x.identify = func(d *Dir) bus.Identity {
		return bus.Identity{
			ClusterID: d.ClusterID, NodeID: string(d.NodeID()),
			Guard: bus.NewGuard(bus.Policy{Secrets: secrets}), Keys: d.Keys(func() string { return password }),
		}
	}
	ready(t, x.mustStart())
	return x
}

// Dropping a secret closes all of Raft's pooled connections at once. No heartbeat may be lost to them.
func TestSecretRotationCausesNoElection(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		none := []string{bus.NoSecret}
		a := startGuarded(t, "p", none)
		nodes := []*testNode{a, startGuarded(t, "p", none, a.addr()), startGuarded(t, "p", none, a.addr())}
		settled(t, nodes...)
		term := a.node.View().Term
		for _, secrets := range [][]string{{bus.NoSecret, "a"}, {"a", bus.NoSecret}, {"a"}, {"b", "a"}, {"b"}, {bus.NoSecret, "b"}, none} {
			nodes = append(nodes[1:], nodes[0]) // the leader closes first, or a follower does
			for _, x := range nodes {
				x.bus.Identity().Guard.Set(bus.Policy{Secrets: secrets})
				for _, to := range without(nodes, a) {
					id, obsolete := raft.ServerID(to.node.Self()), new(raft.AppendEntriesRequest) // of term 0
					obsolete.ProtocolVersion = raft.ProtocolVersionMax
					if err := a.node.cons.Load().trans.AppendEntries(id, raft.ServerAddress(id), obsolete, new(raft.AppendEntriesResponse)); err != nil {
						t.Fatalf("the first message after %q: %v", secrets, err)
					}
				}
				until := Mono() + testTimeout
				wait(t, "a node timeout to pass", func() bool {
					if !x.leased() || x.node.View().Term != term {
						t.Fatalf("an election or a lost lease at %q", secrets)
					}
					return Mono() > until
				})
			}
		}
	})
}

// While the secret is optional, a node that joins with it must not leave its bus open.
func TestJoinWithOptionalSecretGetsTheMemberKey(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		secrets := []string{"s", bus.NoSecret}
		b := startGuarded(t, "another password", secrets, startGuarded(t, "p", secrets).addr())
		if _, inUse := b.bus.Identity().Keys.Members(); !inUse {
			t.Error("the node has no key")
		}
	})
}
