package control

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

func TestFormSpreadsEmptySlots(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first := newTestNode(t).mustStart()
		ready(t, first)
		if got := first.slots(); got != ring.Slots {
			t.Fatalf("a lone node is primary of %d slots", got)
		}
		began := time.Now()
		nodes := []*testNode{first}
		for range 2 {
			nodes = append(nodes, newTestNode(t, first.addr()).mustStart())
		}
		ready(t, nodes...)
		wait(t, "slots spread evenly", func() bool { return spread(nodes) })
		t.Logf("slots spread %v after two nodes began to join", time.Since(began))
		settled(t, nodes...)
		wait(t, "every node sees three and a leader", func() bool {
			for _, x := range nodes {
				if v := x.node.View(); len(v.Nodes) != 3 || v.Leader == "" {
					return false
				}
			}
			return true
		})
	})
}

func TestSlotsWithKeysStay(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first := newTestNode(t).mustStart()
		ready(t, first)
		var full []uint16
		for s := range uint16(1000) {
			full = append(full, s)
		}
		first.setKeys(full...)
		second := newTestNode(t, first.addr()).mustStart()
		ready(t, second)
		wait(t, "empty slots moved", func() bool { return second.slots() > 7000 })
		m := first.node.Map()
		self := m.IndexOf(first.node.Self())
		for _, s := range full {
			if m.Slots[s].Primary != self {
				t.Fatalf("slot %d holds keys and moved", s)
			}
		}
		wait(t, "handoffs over", func() bool {
			for i := range first.node.Map().Slots {
				if first.node.Map().Slots[i].Next != ring.None {
					return false
				}
			}
			return true
		})
	})
}

func TestLeaderKilled(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		nodes := form(t, 3)
		old := leading(nodes...)
		rest := without(nodes, old)
		gap := watchLeases(rest)
		old.kill()
		took := wait(t, "a new leader", func() bool { return leading(rest...) != nil })
		leased := took + wait(t, "leases of the new leader", func() bool {
			l := leading(rest...)
			return l != nil && rest[0].node.View().Leader == l.node.Self() && rest[1].node.View().Leader == l.node.Self() && rest[0].leased() && rest[1].leased()
		})
		t.Logf("new leader after %v, leases of it after %v, longest time a survivor was without a lease %v", took, leased, gap())
		if took > 3*testTimeout {
			t.Errorf("a new leader took %v", took)
		}
		wait(t, "the dead node counts as down", func() bool {
			for id, v := range rest[0].node.View().Nodes {
				if id != rest[0].node.Self() && id != rest[1].node.Self() && v.State == StateDown {
					return true
				}
			}
			return false
		})
		if err := old.start(); err != nil {
			t.Fatal(err)
		}
		ready(t, old)
		settled(t, nodes...)
	})
}

// watchLeases measures the longest time that any of the nodes is without a lease.
func watchLeases(nodes []*testNode) (longest func() time.Duration) {
	var worst atomic.Int64
	done := make(chan struct{})
	var wg sync.WaitGroup
	for _, x := range nodes {
		n := x.node
		wg.Add(1)
		go func() {
			defer wg.Done()
			tick := time.NewTicker(time.Millisecond)
			defer tick.Stop()
			for {
				select {
				case <-done:
					return
				case <-tick.C:
					if gap := int64(Mono() - n.LeaseUntil()); gap > worst.Load() {
						worst.Store(gap)
					}
				}
			}
		}()
	}
	return func() time.Duration {
		close(done)
		wg.Wait()
		return time.Duration(worst.Load())
	}
}

func TestMinorityHasNoLease(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		nodes := form(t, 3)
		survivor := nodes[0]
		began := time.Now()
		nodes[1].kill()
		nodes[2].kill()
		cut := Mono()
		lost := wait(t, "the last node loses its lease", func() bool { return !survivor.leased() })
		t.Logf("lease lost %v after the cut (from the first kill %v)", lost, time.Since(began))
		if ran := survivor.node.LeaseUntil() - cut; ran > testTimeout { // independent of when the test polls
			t.Errorf("the lease ran for %v after the cut", ran)
		}
		never := time.After(2 * testTimeout)
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for done := false; !done; {
			select {
			case <-never:
				done = true
			case <-tick.C:
				if survivor.leased() {
					t.Fatal("a minority has a lease")
				}
			}
		}
		if err := nodes[1].start(); err != nil {
			t.Fatal(err)
		}
		took := wait(t, "leases again with a quorum", func() bool { return survivor.leased() && nodes[1].leased() })
		t.Logf("leases %v after the quorum was back", took)
	})
}

func TestRestartKeepsIdentity(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		nodes := form(t, 3)
		id := nodes[1].node.Self()
		nodes[1].stop()
		wait(t, "the stopped node counts as down", func() bool { return nodes[0].node.View().Nodes[id].State == StateDown })
		nodes[1].mustStart()
		ready(t, nodes[1])
		settled(t, nodes...)
		if got := nodes[1].node.Self(); got != id {
			t.Errorf("the node came back as %s, not %s", got, id)
		}
		wait(t, "a share of the slots", func() bool {
			n := nodes[1].slots()
			return n > 5189 && n < 5734 // within 5% of 5461
		})
	})
}

func TestRestartAtAnotherAddress(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		moved := nodes[2]
		id := moved.node.Self()
		moved.kill()
		moved.port = testNet.FreePort()
		moved.mustStart()
		ready(t, moved)
		took := wait(t, "the map names the new address", func() bool {
			m := nodes[0].node.Map()
			return m.Node(m.IndexOf(id)).Addr == moved.addr()
		})
		t.Logf("new address in the map after %v", took)
		settled(t, nodes...)
	})
}

func TestStopAllAndStart(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		cluster, key := nodes[0].node.Map().ClusterID, nodes[0].node.Map().HashKey
		for _, x := range nodes {
			x.stop()
		}
		var mu sync.Mutex
		formed := map[*testNode][]ring.HashKey{} // the keys passed to each node's OnFirstMap
		for _, x := range nodes {
			x.join = nil // the peers file is enough
			x.tune = func(cfg *Config) {
				cfg.OnFirstMap = func(m *ring.Map) {
					mu.Lock()
					defer mu.Unlock()
					formed[x] = append(formed[x], m.HashKey)
				}
			}
			x.mustStart()
		}
		began := time.Now()
		ready(t, nodes...)
		settled(t, nodes...)
		t.Logf("formed again after %v", time.Since(began))
		if got := nodes[2].node.Map().ClusterID; got != cluster {
			t.Errorf("cluster %s became %s", cluster, got)
		}
		mu.Lock()
		defer mu.Unlock()
		for i, x := range nodes {
			if got := formed[x]; key.IsZero() || len(got) != 1 || got[0] != key || x.node.Map().HashKey != key {
				t.Errorf("node %d was told %d hash keys, or others than the cluster had", i, len(got))
			}
		}
	})
}

func TestClustersNeverMerge(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		a, b := newTestNode(t).mustStart(), newTestNode(t).mustStart()
		ready(t, a, b)
		if a.node.Map().HashKey == b.node.Map().HashKey {
			t.Error("two clusters hash alike")
		}
		a.stop()
		a.join = []string{b.addr()}
		err := a.start()
		if err == nil {
			t.Fatal("a node of one cluster started with --join of another")
		}
		t.Log(err)
		if !isOtherCluster(err) {
			t.Fatalf("the error is %v", err)
		}
		a.join = nil
		a.mustStart()
		ready(t, a)
		// Make a contact b in the background, as if b had reused a former peer's address.
		a.node.peers.Lock()
		a.node.peers.bus[b.node.Self()] = addrOf(b.port + BusOffset)
		a.node.peers.Unlock()
		settledAlone := func(x *testNode) bool {
			return len(x.node.Map().Nodes) == 1 && len(x.node.gossip.Load().Members()) == 1
		}
		stay := time.After(2 * testTimeout)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-stay:
				return
			case <-tick.C:
				if !settledAlone(a) || !settledAlone(b) {
					t.Fatal("two clusters merged")
				}
			}
		}
	})
}

func TestDirIsLocked(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		a := newTestNode(t).mustStart()
		if _, err := OpenDir(a.dir); err == nil || !bytes.Contains([]byte(err.Error()), []byte(a.dir)) {
			t.Fatalf("a second opening returned %v", err)
		}
	})
}

func TestJoinWaitsForTheCluster(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		first := newTestNode(t)
		second := newTestNode(t, first.addr()).mustStart()
		select {
		case <-second.node.Ready():
			t.Fatal("a node that is to join founded a cluster")
		case <-time.After(testTimeout / 2):
		}
		first.mustStart()
		ready(t, first, second)
		settled(t, first, second)
	})
}

func TestFiveNodes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 5)
		old := leading(nodes...)
		old.kill()
		rest := without(nodes, old)
		took := wait(t, "a new leader", func() bool { return leading(rest...) != nil })
		t.Logf("new leader of five after %v", took)
		wait(t, "leases", func() bool {
			for _, x := range rest {
				if !x.leased() {
					return false
				}
			}
			return true
		})
	})
}

func isOtherCluster(err error) bool { return errors.Is(err, ErrOtherCluster) }
