package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// slowWrite is a write at 250 ms per fsync: the store syncs its data, and then its root.
const slowWrite = 510 * time.Millisecond

// diskCluster is a cluster whose nodes all have a badDisk.
type diskCluster struct {
	nodes []*testNode
	disks map[*testNode]*badDisk
}

func formOnBadDisks(t *testing.T, n int) *diskCluster {
	c := &diskCluster{disks: map[*testNode]*badDisk{}}
	var join []string
	for range n {
		x, disk := onBadDisk(t, join...)
		c.nodes, c.disks[x] = append(c.nodes, x), disk
		join = []string{c.nodes[0].addr()}
	}
	ready(t, c.nodes...)
	settled(t, c.nodes...)
	wait(t, "the slots to be placed", func() bool { return !c.nodes[0].node.View().Placing && areSettled(c.nodes...) })
	t.Cleanup(func() {
		c.setDelay(0, c.nodes...)
		<-time.After(4 * slowWrite) // for the writes in flight
	})
	return c
}

func (c *diskCluster) setDelay(d time.Duration, nodes ...*testNode) {
	for _, x := range nodes {
		c.disks[x].delay.Store(int64(d))
	}
}

// hang makes the nodes' disks hang until heal is called.
func (c *diskCluster) hang(nodes ...*testNode) (heal func()) {
	var heals []func()
	for _, x := range nodes {
		heals = append(heals, c.disks[x].fail(nil))
	}
	return func() {
		for _, h := range heals {
			h()
		}
	}
}

// commitInLoop keeps the leader committing changes until stop is called, which returns their number.
func commitInLoop(x *testNode) (stop func() int) {
	var stopped atomic.Bool
	done := make(chan int, 1)
	go func() {
		n := 0
		for ; !stopped.Load(); n++ {
			change := ring.SetSetting{Setting: ring.Setting{Name: "test", Value: fmt.Sprint(n)}}
			if _, err := x.node.Propose(context.Background(), change); err != nil {
				break
			}
			<-time.After(time.Millisecond) // lets virtual time pass on a fast disk
		}
		done <- n
	}()
	return func() int {
		stopped.Store(true)
		return <-done
	}
}

func allLeased(nodes []*testNode) bool {
	return !slices.ContainsFunc(nodes, func(x *testNode) bool { return !x.leased() })
}

// checkSteady fails the test if a lease expires or the leader changes within the given virtual time.
func checkSteady(t *testing.T, lasts time.Duration, nodes ...*testNode) {
	t.Helper()
	leader := leading(nodes...)
	for began := Mono(); Mono()-began < lasts; <-time.After(testTimeout / 50) {
		if leader == nil || leading(nodes...) != leader || !allLeased(nodes) {
			t.Errorf("after %v, a lease or the leader is gone", Mono()-began)
			logDiskState(t, nodes)
			return
		}
	}
}

// TestElectionOnSlowDisks checks that a leader is replaced, and that the leases then outlast slow commits.
func TestElectionOnSlowDisks(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for _, test := range []struct {
		name  string
		nodes int
		slow  int // followers with a slow disk; -1 means all nodes
		noted bool
		end   func(*testNode)
	}{
		{"crash", 3, -1, true, (*testNode).kill},
		{"crash as the disks slow down", 3, -1, false, (*testNode).kill},
		{"graceful stop", 3, -1, true, (*testNode).stop},
		{"one slow voter", 3, 1, true, (*testNode).kill},
		{"five voters", 5, -1, true, (*testNode).kill},
	} {
		t.Run(test.name, func(t *testing.T) {
			runVirtual(t, func(t *testing.T) {
				c := formOnBadDisks(t, test.nodes)
				old := leading(c.nodes...)
				rest, slow := without(c.nodes, old), c.nodes
				if test.slow >= 0 {
					slow = rest[:test.slow]
				}
				c.setDelay(slowWrite, slow...)
				if test.noted {
					checkSteady(t, 2*minProbeInterval, c.nodes...)
				}
				began := Mono()
				test.end(old)
				wait(t, "a leader, and leases from it", func() bool { return leading(rest...) != nil && allLeased(rest) })
				t.Logf("the leases are back after %v", Mono()-began)
				stop := commitInLoop(leading(rest...))
				checkSteady(t, 5*testTimeout, rest...)
				if n := stop(); n < 4 { // each takes two writes, unless a call times out
					t.Errorf("only %d changes were committed", n)
				}
			})
		})
	}
}

// TestAllDisksStall checks that a leader stays if no voter can do better, that leases continue although a change is
// stuck, and that the view names the disks meanwhile.
func TestAllDisksStall(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " nodes"), func(t *testing.T) {
			runVirtual(t, func(t *testing.T) {
				c := formOnBadDisks(t, n)
				heal := c.hang(c.nodes...)
				stop := commitInLoop(leading(c.nodes...))
				checkSteady(t, minProbeInterval+minHang+2*testTimeout, c.nodes...)
				for id, node := range c.nodes[n-1].node.View().Nodes {
					if node.Disk == "" {
						t.Errorf("the view has no disk problem of %s", id.Short())
					}
				}
				heal()
				stop()
				checkSteady(t, testTimeout, c.nodes...)
			})
		})
	}
}

// TestExtensionsNeedRunningLease checks the two limits of an extension: a node whose lease had expired when the change
// was decided gets none, and no report is acknowledged.
func TestExtensionsNeedRunningLease(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x, disk := onBadDisk(t)
		var acked atomic.Int64
		y := newTestNode(t, x.addr())
		y.tune = func(c *Config) { c.OnReportAcked = func(Report) { acked.Add(1) } }
		ready(t, x, y.mustStart())
		settled(t, x, y)
		l := x.node.lead.Load()
		wait(t, "the leases of any earlier leader to end", func() bool { return Mono() > l.since+testTimeout })
		l.proposing.Lock()
		defer l.proposing.Unlock()
		defer l.resetFloor()
		defer disk.fail(nil)()
		l.mu.Lock()
		l.mu.nodes[x.node.Self()].GrantedUntil = Mono()
		l.raiseFloor(x.node.Map(), Mono())
		l.mu.Unlock()
		wait(t, "the expired lease to end", func() bool { return !x.leased() })
		before, began := acked.Load(), Mono()
		wait(t, "the running lease to be extended", func() bool { return y.node.LeaseUntil() > began+2*testTimeout })
		if x.leased() || acked.Load() != before {
			t.Errorf("the expired lease is renewed: %v; %d reports were acknowledged", x.leased(), acked.Load()-before)
		}
	})
}

// TestNewLeaderExtendsAllLeases checks that the first change of a term keeps no node from getting its first lease.
func TestNewLeaderExtendsAllLeases(t *testing.T) {
	node := ring.Node{ID: "a"}
	m := &ring.Map{Epoch: 7, Nodes: []ring.Node{node}}
	for now, want := range map[time.Duration]bool{testTimeout / 2: true, testTimeout: false} {
		l := &leadership{plane: &Plane{cfg: Config{NodeTimeout: testTimeout}}}
		l.raiseFloor(m, now)
		l.mu.nodes = map[ring.NodeID]*Liveness{node.ID: {Advertised: &node}}
		if got := l.mayExtend(m, &node); got != want {
			t.Errorf("%v into the term, the lease may be extended: %v", now, got)
		}
		if l.mayExtend(m, &ring.Node{ID: node.ID, Incarnation: 1}) {
			t.Error("a process that the leader has not recorded may have its lease extended")
		}
	}
}

// TestIdleNodeNoticesItsDisk checks that the view shows a follower's slow or hung disk, although Raft writes nothing.
func TestIdleNodeNoticesItsDisk(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		c := formOnBadDisks(t, 2)
		x, other := c.nodes[1], c.nodes[0]
		shows := func(slow, hung bool) func() bool {
			return func() bool {
				v := other.node.View().Nodes[x.node.Self()]
				return v.SlowDisk == slow && (v.Disk != "") == hung
			}
		}
		c.setDelay(slowWrite, x)
		wait(t, "a slow disk", shows(true, false))
		if err := x.node.quorumError(); !errors.Is(err, errSlowDisks) {
			t.Errorf("a lost quorum would be explained as: %v", err)
		}
		c.setDelay(0, x)
		wait(t, "a good disk", shows(false, false))
		if err := x.node.quorumError(); !errors.Is(err, errMinority) {
			t.Errorf("a lost quorum would be explained as: %v", err)
		}
		heal := c.hang(x)
		defer heal()
		wait(t, "a hung disk", shows(false, true))
		heal()
		wait(t, "a good disk again", shows(false, false))
	})
}

// TestStraySlowWrites checks that only a lasting change of latency changes the verdict on a disk.
func TestStraySlowWrites(t *testing.T) {
	for _, test := range []struct {
		writes string // s is slow, f is fast
		apart  time.Duration
		slow   bool
	}{
		{"s", time.Minute, false},
		{"ssfssfss", time.Minute, false},
		{"ssssssss", speedPeriod / 10, false},
		{"sss", speedPeriod / 2, true},
		{"sssffsff", time.Minute, true},
		{"sssfff", time.Minute, false},
	} {
		var s diskSpeed
		for i, w := range test.writes {
			s.record(w == 's', time.Duration(i)*test.apart)
		}
		if s.slow != test.slow {
			t.Errorf("after %s, %v apart: slow is %v", test.writes, test.apart, s.slow)
		}
	}
}
