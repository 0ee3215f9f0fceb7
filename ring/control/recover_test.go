package control

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// awaitRecoveryPlan waits until x has noticed the loss of quorum, and returns its plan.
func awaitRecoveryPlan(t *testing.T, x *testNode) (r Recovery) {
	t.Helper()
	wait(t, "a plan", func() (ok bool) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		var err error
		r, err = x.node.PlanRecovery(ctx)
		return err == nil
	})
	return r
}

// mustRecover retries a recovery on x until it succeeds.
func mustRecover(t *testing.T, x *testNode) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
	defer cancel()
	wait(t, "it to go on without the others", func() bool {
		plan, err := x.node.PlanRecovery(ctx)
		if err == nil {
			_, err = x.node.Recover(ctx, plan.Plan)
		}
		return err == nil
	})
}

// formPair starts a two-node cluster in which first is the sole voter.
func formPair(t *testing.T) (first, second *testNode) {
	t.Helper()
	first = newTestNode(t).mustStart()
	ready(t, first)
	second = newTestNode(t, first.addr()).mustStart()
	ready(t, second)
	settled(t, first, second)
	return first, second
}

// TestRecoverTheLastOfTwo recovers on the non-voter, and then rejoins the dead voter as a new, empty member.
func TestRecoverTheLastOfTwo(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first, second := formPair(t)
		wait(t, "slots at both", func() bool { return spread([]*testNode{first, second}) })
		wait(t, "a recovery to be refused while all is well", func() bool {
			_, err := second.node.PlanRecovery(context.Background())
			return errors.Is(err, controller.ErrHasLeader)
		})
		cluster, key, id := second.node.Map().ClusterID, second.node.Map().HashKey, first.node.Self()
		first.kill()
		plan := awaitRecoveryPlan(t, second)
		if len(plan.Nodes) != 2 {
			t.Fatalf("the plan has %d nodes", len(plan.Nodes))
		}
		for _, n := range plan.Nodes {
			if n.Answers != (n.ID == second.node.Self()) || n.Answers && n.PrimarySlots != ring.Slots {
				t.Errorf("the plan says of %s: %+v", n.ID.Short(), n)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		late, end := context.WithCancel(ctx)
		end()
		if _, err := second.node.PlanRecovery(late); !errors.Is(err, errSelfTimeout) {
			t.Errorf("a plan for which there is no time returned %v", err)
		}
		wait(t, "another plan to be refused", func() bool {
			_, err := second.node.Recover(ctx, "another")
			return errors.Is(err, errPlanChanged)
		})
		mustRecover(t, second)
		m := second.node.Map()
		if m.ClusterID == cluster || m.HashKey != key || len(m.Nodes) != 1 || second.slots() != ring.Slots {
			t.Fatalf("cluster %s, was %s; %d nodes, %d slots", m.ClusterID, cluster, len(m.Nodes), second.slots())
		}
		settled(t, second)

		// The dead voter returns without --join. It must not revive the old cluster, although it is a quorum by itself.
		first.join = nil
		first.mustStart()
		awaitRemoved(t, first)
		first.stop()
		rejoinRemoved(t, first, second)
		if first.node.Self() == id {
			t.Error("it came back as the node that it was")
		}
		second.stop()
		second.mustStart()
		ready(t, second)
		settled(t, first, second)
	})
}

// TestRecoverOnTwoSurvivors checks that concurrent recoveries on two survivors of five yield one cluster.
func TestRecoverOnTwoSurvivors(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 5)
		for _, x := range nodes[:3] {
			x.kill()
		}
		left := nodes[3:]
		awaitRecoveryPlan(t, left[0])
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		var wg sync.WaitGroup
		for _, x := range left {
			wg.Add(1)
			go func() {
				defer wg.Done()
				again := time.NewTicker(testTimeout / 10)
				defer again.Stop()
				for ctx.Err() == nil && len(x.node.Map().Nodes) != 2 {
					if plan, err := x.node.PlanRecovery(ctx); err == nil {
						_, err = x.node.Recover(ctx, plan.Plan)
						t.Logf("%s: %v", x.addr(), err)
					}
					<-again.C
				}
			}()
		}
		wg.Wait()
		settled(t, left...)
		if a, b := left[0].node.Map().ClusterID, left[1].node.Map().ClusterID; a != b {
			t.Fatalf("two clusters: %s and %s", a, b)
		}
		m := left[0].node.Map()
		for slot := range uint16(ring.Slots) {
			if m.PrimaryOf(slot) == nil {
				t.Fatalf("slot %d has no primary", slot)
			}
		}

		// The abandoned nodes return at once, and are a quorum of the old cluster.
		for _, x := range nodes[:3] {
			x.join = nil
			x.mustStart()
		}
		for _, x := range nodes[:3] {
			awaitRemoved(t, x)
		}
	})
}

// TestRecoveryPlan checks that in-sync survivors keep slots, other slots restart empty, and restarted nodes have no
// data.
func TestRecoveryPlan(t *testing.T) {
	id := func(k int) ring.NodeID {
		return ring.NodeID(string(rune('a'+k)) + "000000000000000000000000000000000000000")
	}
	m := ring.NewMap()
	changes := []ring.Change{ring.Form{ClusterID: "old", HashKey: ring.HashKey{1, 2}}}
	for k := range 4 {
		changes = append(changes, ring.AddNode{Node: ring.Node{ID: id(k), Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Weight: 1, Incarnation: 5}})
	}
	slots := func(from, to uint16) []ring.SlotRange { return []ring.SlotRange{{Start: from, End: to}} }
	changes = append(changes,
		// the primary survives
		ring.SetSlots{Slots: slots(0, 99), Primary: id(0), Add: []ring.NodeID{id(1)}, InSync: []ring.NodeID{id(1)}},
		// the replica is promoted
		ring.SetSlots{Slots: slots(100, 199), Primary: id(1), Add: []ring.NodeID{id(0)}, InSync: []ring.NodeID{id(0)}},
		// no in-sync replica
		ring.SetSlots{Slots: slots(200, 299), Primary: id(1), Add: []ring.NodeID{id(0)}},
		// one node is gone, and the other has restarted
		ring.SetSlots{Slots: slots(300, 16383), Primary: id(2), Add: []ring.NodeID{id(3)}, InSync: []ring.NodeID{id(3)}},
	)
	m, err := m.Apply(changes...)
	if err != nil {
		t.Fatal(err)
	}
	p, err := newRecoveryPlan(m, map[ring.NodeID]uint64{id(0): 5, id(3): 6})
	if err != nil {
		t.Fatal(err)
	}
	if p.Lost != 100+16084 || p.Where != "200-16383" || len(p.next.Nodes) != 2 || p.next.Epoch <= m.Epoch || p.next.HashKey != m.HashKey {
		t.Errorf("%d slots are lost, %s; %d nodes, epoch %d", p.Lost, p.Where, len(p.next.Nodes), p.next.Epoch)
	}
	for slot, want := range map[int]bool{0: false, 99: false, 100: false, 199: false, 200: true, 300: true, 16383: true} {
		s := &p.next.Slots[slot]
		if s.Fresh != want || s.ReplicaCount != 0 || !want && p.next.ID(s.Primary) != id(0) {
			t.Errorf("slot %d is at %s, with %d replicas; it restarts empty: %v", slot, p.next.ID(s.Primary), s.ReplicaCount, s.Fresh)
		}
	}
	if n := p.next.Node(p.next.IndexOf(id(3))); n.Incarnation != 6 {
		t.Errorf("the map speaks of incarnation %d", n.Incarnation)
	}
	if p.next.Slots[50].Epoch != m.Slots[50].Epoch {
		t.Error("a slot that stays where it is begins a new term")
	}
}

// TestVotersOfTheNewestMap checks that recovery takes the voters from the node with the newest map.
func TestVotersOfTheNewestMap(t *testing.T) {
	old, err := ring.NewMap().Apply(ring.Form{ClusterID: "old", HashKey: ring.HashKey{1, 2}})
	if err != nil {
		t.Fatal(err)
	}
	now, err := old.Apply(ring.AddNode{Node: ring.Node{ID: ring.NewNodeID(), Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Weight: 1}})
	if err != nil {
		t.Fatal(err)
	}
	b, err := now.MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	before, after := []ring.NodeID{"a", "b", "c"}, []ring.NodeID{"c", "d", "e"}
	for name, test := range map[string]struct {
		m                  *ring.Map
		voters, says, want []ring.NodeID
	}{
		"its map is newer":         {old, before, after, after},
		"its map is no newer":      {now, after, before, after},
		"nobody has told any yet":  {now, nil, after, after},
		"Raft has told it nothing": {old, before, nil, before},
	} {
		w := nodeStatus{Map: b, Voters: test.says}
		m, voters := w.newer(test.m, test.voters)
		if m.Epoch != now.Epoch || !slices.Equal(voters, test.want) {
			t.Errorf("%s: epoch %d, voters %v", name, m.Epoch, voters)
		}
	}
}

// TestRecoverAcrossACrash checks that a crash at any step leaves the node in the old cluster, or in the new one with
// the planned map.
func TestRecoverAcrossACrash(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		first, second := formPair(t)
		first.kill()
		wait(t, "the quorum to be missed", func() bool { return !second.leased() })
		p, err := newRecoveryPlan(second.node.Map(), map[ring.NodeID]uint64{second.node.Self(): second.node.dir.Incarnation()})
		if err != nil {
			t.Fatal(err)
		}
		cluster := newClusterID()
		m, err := p.next.Apply(ring.Form{ClusterID: cluster, HashKey: p.next.HashKey})
		if err != nil {
			t.Fatal(err)
		}
		b, err := m.MarshalBinary()
		if err != nil {
			t.Fatal(err)
		}
		second.kill()
		steps := []func(d *Dir) error{
			func(d *Dir) error { return d.write(recoveryMapFile, recoveryMap{cluster, b}) },
			func(d *Dir) error { return d.enter(cluster, phaseBootstrapping) },
			func(d *Dir) error {
				return errors.Join(recoverRaftState(d), d.write(recoveryMapFile, recoveryMap{cluster, b}))
			},
		}
		for done := range steps {
			x := copyOf(t, second)
			d, err := OpenDir(x.dir)
			if err != nil {
				t.Fatal(err)
			}
			for k := 0; k <= done && err == nil; k++ {
				err = steps[k](d)
			}
			if err = errors.Join(err, d.Close()); err != nil {
				t.Fatal(err)
			}
			x.mustStart()
			if done == 0 {
				if got := x.node.dir.ClusterID(); got == cluster || x.node.dir.phase() == phaseBootstrapping {
					t.Fatalf("it is a %s of %s before it has entered that", x.node.dir.phase(), got)
				}
			} else {
				ready(t, x)
				settled(t, x)
				if now := x.node.Map(); now.ClusterID != cluster || now.Epoch < m.Epoch || x.slots() != ring.Slots {
					t.Errorf("after step %d it goes by epoch %d of %s, and has %d slots", done, now.Epoch, now.ClusterID, x.slots())
				}
			}
			x.kill()
		}
	})
}

// recoverRaftState runs installRecoveryMap on a stopped node's directory.
func recoverRaftState(d *Dir) error {
	store, err := openStore(d.path)
	if err != nil {
		return err
	}
	defer store.Close()
	log := &raftLog{log: slog.New(slog.DiscardHandler)}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(filepath.Join(d.path, snapDir), snapshotsKept, log)
	if err != nil {
		return err
	}
	c := raft.DefaultConfig()
	c.LocalID, c.Logger = raft.ServerID(d.NodeID()), log
	_, trans := raft.NewInmemTransport("")
	return d.installRecoveryMap(c, store, snaps, trans, raft.Configuration{Servers: []raft.Server{{ID: c.LocalID, Address: raft.ServerAddress(c.LocalID)}}})
}

// TestServingClusterIgnoresRecovery checks that a cluster that was serving during a recovery never yields, even after
// restarts or a later loss of quorum, while one that was down does.
func TestServingClusterIgnoresRecovery(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		other, nodes := newTestNode(t).mustStart(), form(t, 3)
		ready(t, other)
		x := nodes[0]
		claimSuccession(t, other, x)
		nodes[1].stop()
		nodes[1].mustStart()
		ready(t, nodes[1])
		expectNoYield(t, nodes[1], other, nodes[1].node.recovery.successor) // the peers supply the serving history
		settled(t, nodes...)

		nodes[1].kill()
		nodes[2].kill()
		wait(t, "the quorum to be missed", func() bool { return x.node.View().NoQuorumSince != 0 })
		expectNoYield(t, x, other, x.node.recovery.seek)
		x.node.recovery.follow(context.Background(), expectAbandoned(t, x, other))
		awaitRemoved(t, x)
	})
}

// claimSuccession makes other's cluster claim to have just replaced x's cluster, which is serving.
func claimSuccession(t *testing.T, other, x *testNode) {
	t.Helper()
	wait(t, "it to have served for a while", func() bool { return x.node.recovery.served.at(Mono()-testTimeout, nil) })
	wait(t, "a moment in which it serves", func() bool {
		if err := other.node.dir.addPredecessors(predecessor{ID: x.node.dir.ClusterID(), At: time.Now().UnixMilli()}); err != nil {
			t.Fatal(err)
		}
		return x.node.recovery.seek(context.Background(), []string{addrOf(other.port + BusOffset)}).Cluster == "" && x.node.recovery.warned.Load() != 0
	})
}

// expectNoYield waits until x reports a split brain with other, and fails if x would yield.
func expectNoYield(t *testing.T, x, other *testNode, ask func(context.Context, []string) successorReply) {
	t.Helper()
	x.node.recovery.warned.Store(0)
	wait(t, "it to hear of the other cluster", func() bool {
		if r := ask(context.Background(), []string{addrOf(other.port + BusOffset)}); r.Cluster != "" {
			t.Fatalf("who is to keep what it has is told %+v", r)
		}
		return x.node.recovery.warned.Load() != 0
	})
}

// expectAbandoned makes other claim to have replaced x's cluster an hour ago, and waits until x accepts that.
func expectAbandoned(t *testing.T, x, other *testNode) (r successorReply) {
	t.Helper()
	if err := other.node.dir.addPredecessors(predecessor{ID: x.node.dir.ClusterID(), At: time.Now().Add(-time.Hour).UnixMilli()}); err != nil {
		t.Fatal(err)
	}
	wait(t, "it to hear that it was given up", func() bool {
		r = x.node.recovery.seek(context.Background(), []string{addrOf(other.port + BusOffset)})
		return r.Cluster == other.node.dir.ClusterID() && !r.Stays
	})
	return r
}

// TestRecoveredTwice checks that two successors of one cluster both report the split brain.
func TestRecoveredTwice(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := []*testNode{newTestNode(t).mustStart(), newTestNode(t).mustStart()}
		ready(t, nodes...)
		was := newClusterID()
		for i, x := range nodes {
			if err := x.node.dir.addPredecessors(predecessor{ID: was, At: time.Now().UnixMilli(), Abandoned: []string{addrOf(nodes[1-i].port + BusOffset)}}); err != nil {
				t.Fatal(err)
			}
		}
		wait(t, "both to know of each other", func() bool {
			return nodes[0].node.recovery.warned.Load() != 0 && nodes[1].node.recovery.warned.Load() != 0
		})
		if !nodes[0].leased() || !nodes[1].leased() {
			t.Error("one of them has ended")
		}
	})
}

// TestRecoverAfterFullOutage checks that an abandoned node that returns first and revives the old cluster yields when
// the successor returns, with --join still pointing at the abandoned node.
func TestRecoverAfterFullOutage(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		first, second := formPair(t)
		first.kill()
		mustRecover(t, second)
		second.kill()
		first.mustStart()
		ready(t, first)
		second.mustStart()
		awaitRemoved(t, first)
		ready(t, second)
		settled(t, second)
	})
}

// TestRecoverWithAPassword checks that the successor keeps the bus key, so that abandoned nodes learn of it even after
// a password change.
func TestRecoverWithAPassword(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	runVirtual(t, func(t *testing.T) {
		first := newPasswordNode(t, "p").begin()
		ready(t, first.testNode)
		second := newPasswordNode(t, "p", first.addr()).begin()
		ready(t, second.testNode)
		settled(t, first.testNode, second.testNode)
		key := second.key()
		first.kill()
		mustRecover(t, second.testNode)
		if second.key() != key || key == "" {
			t.Errorf("the members' key is %q, and was %q", second.key(), key)
		}
		refusesUnauthenticated(t, second)
		second.password.Store("q")
		first.join = nil
		first.mustStart()
		awaitRemoved(t, first.testNode)
	})
}

// TestRecoverAfterBootstrapperDies checks that survivors can recover again from the old map if the bootstrapping node
// dies before they get the new one.
func TestRecoverAfterBootstrapperDies(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first, second := formPair(t)
		id := first.node.Self()
		first.kill()
		wait(t, "the quorum to be missed", func() bool { return second.node.View().NoQuorumSince != 0 })
		promised := newClusterID() // proposed by a node that died immediately
		if _, err := second.node.recovery.handlePromise(context.Background(), bus.Peer{NodeID: string(id)}, promiseRequest{By: id, Cluster: promised}); err != nil {
			t.Fatal(err)
		}
		second.node.recovery.follow(context.Background(), successorReply{Cluster: newClusterID(), Stays: true})
		if !second.node.dir.hasPredecessor(promised) {
			t.Error("it does not know the cluster that it had promised to follow into")
		}
		mustRecover(t, second)
		if got := second.slots(); got != ring.Slots {
			t.Errorf("it is primary of %d slots", got)
		}
		third := newTestNode(t, second.addr()).mustStart() // must receive the snapshot, not only later entries
		ready(t, third)
		settled(t, second, third)

		// The dead node's cluster has been replaced twice by now.
		first.join = nil
		first.mustStart()
		awaitRemoved(t, first)
	})
}

// TestJoinSendsPredecessorAge checks that recovery times are sent as ages, because clocks differ.
func TestJoinSendsPredecessorAge(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x := newTestNode(t).mustStart()
		ready(t, x)
		if err := x.node.dir.addPredecessors(predecessor{ID: newClusterID(), At: time.Now().Add(-time.Hour).UnixMilli()}); err != nil {
			t.Fatal(err)
		}
		id := ring.NewNodeID()
		reply, err := x.node.accept(t.Context(), bus.Peer{NodeID: string(id)}, joinRequest{
			Node: ring.Node{ID: id, Addr: "127.0.0.1:1", Bus: "127.0.0.1:10001", Weight: 1, Incarnation: 1}, Timeout: testTimeout, Level: feature.Current,
		})
		if err != nil || len(reply.Former) != 1 {
			t.Fatalf("%+v, %v", reply.Former, err)
		}
		if age := time.Duration(reply.Former[0].At) * time.Millisecond; age < time.Hour || age > 2*time.Hour {
			t.Errorf("it took that place %v ago", age)
		}
	})
}

// TestJoinInheritsServingHistory checks that a new member inherits the serving history, and so does not yield.
func TestJoinInheritsServingHistory(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		other, x := newTestNode(t).mustStart(), newTestNode(t).mustStart()
		ready(t, other, x)
		claimSuccession(t, other, x)
		late := newTestNode(t, x.addr()).mustStart()
		ready(t, late)
		expectNoYield(t, late, other, late.node.recovery.seek)
	})
}

// TestNoYieldAfterLongService checks that an abandoned cluster that has served beyond yieldLimit keeps its data.
func TestNoYieldAfterLongService(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		other, x := newTestNode(t).mustStart(), newTestNode(t).mustStart()
		ready(t, other, x)
		expectAbandoned(t, x, other) // x has served only briefly so far
		x.node.recovery.served.add(testTimeout, period{Mono() - 2*yieldLimit, Mono()})
		expectNoYield(t, x, other, x.node.recovery.seek)
	})
}
