package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestIsGone checks that a peer that refuses connections is gone only after a leave notice or a timeout.
func TestIsGone(t *testing.T) {
	refused := fmt.Errorf("dial: %w", syscall.ECONNREFUSED)
	type ask struct {
		at     time.Duration
		answer error
		gone   bool
	}
	const began = 100 * time.Second // start of this node's shutdown
	for name, c := range map[string]struct {
		told time.Duration // time of the peer's leave notice, or 0
		asks []ask
	}{
		"it answers":                        {0, []ask{{began, nil, false}, {began + time.Hour, nil, false}}},
		"it is silent":                      {began, []ask{{began, context.DeadlineExceeded, false}, {began + time.Hour, context.DeadlineExceeded, false}}},
		"it refuses, as an earlier version": {0, []ask{{began + time.Hour, rpc.ErrUnknownCall, false}}},
		"nobody listens":                    {0, []ask{{began, refused, false}, {began + 2*time.Second, refused, false}, {began + 3*time.Second, refused, true}}},
		"another node has its address":      {0, []ask{{began, bus.ErrNode, false}, {began + 3*time.Second, bus.ErrNode, true}}},
		"this one has its address":          {0, []ask{{began, bus.ErrSelf, false}, {began + 3*time.Second, bus.ErrSelf, true}}},
		"it starts in between": {0, []ask{
			{began, refused, false}, {began + 2*time.Second, nil, false}, {began + 4*time.Second, refused, false}, {began + 7*time.Second, refused, true},
		}},
		"it stopped together with this one":  {began, []ask{{began, refused, true}}},
		"it has just stopped, to start anew": {began - 100*time.Millisecond, []ask{{began, refused, false}, {began + 3*time.Second, refused, true}}},
		"it was told a little later":         {began + time.Second, []ask{{began + time.Second, nil, false}, {began + 2*time.Second, refused, true}}},
		"it stopped earlier, to start anew":  {began - 2*time.Second, []ask{{began, refused, false}, {began + 3*time.Second, refused, true}}},
	} {
		var f departures
		if c.told > 0 {
			f.recordLeaving(id("b"), c.told, time.Second)
		}
		for _, a := range c.asks {
			if got := f.isGone(id("b"), a.answer, a.at, began, time.Second); got != a.gone {
				t.Errorf("%s: %v after the beginning, gone is %v", name, a.at-began, got)
			}
		}
	}
}

func TestSilentPeerIsGoneAfterExitNotice(t *testing.T) {
	const began = 100 * time.Second
	var f departures
	gone := func(answer error) bool { return f.isGone(id("b"), answer, began+time.Second, began, time.Second) }
	if f.recordExit(id("b"), began-time.Second); gone(context.DeadlineExceeded) {
		t.Error("a notice from before this shutdown counts")
	}
	if f.recordExit(id("b"), began); !gone(context.DeadlineExceeded) {
		t.Error("a peer that has exited is waited for")
	}
	if gone(nil) || gone(context.DeadlineExceeded) {
		t.Error("the notice still counts after the peer has restarted")
	}
}

// TestPeerIsGoneWithinShutdownTimeout checks that even with a long node timeout, peers count as gone well within the 25
// s shutdown timeout.
func TestPeerIsGoneWithinShutdownTimeout(t *testing.T) {
	refused := fmt.Errorf("dial: %w", syscall.ECONNREFUSED)
	const began = 100 * time.Second // start of this node's shutdown
	var f departures
	f.recordLeaving(id("b"), began-time.Second, time.Minute)
	if f.isGone(id("b"), refused, began, began, time.Minute) {
		t.Error("a node that may be restarting is not waited for")
	}
	if !f.isGone(id("b"), refused, began+10*time.Second, began, time.Minute) {
		t.Error("a node that has ended is waited for after 10 s")
	}
}

// TestPeerGetsTimeToRestart checks that neither a short node timeout nor a canceled shutdown shortens a peer's time to
// restart.
func TestPeerGetsTimeToRestart(t *testing.T) {
	refused := fmt.Errorf("dial: %w", syscall.ECONNREFUSED)
	const first, began, timeout = 10 * time.Second, 100 * time.Second, 100 * time.Millisecond
	var f departures
	f.isGone(id("b"), refused, first, first, timeout)
	for _, after := range []time.Duration{0, 2 * time.Second} {
		if f.isGone(id("b"), refused, began+after, began, timeout) {
			t.Errorf("a node that may be restarting is given up after %v", after)
		}
	}
	if !f.isGone(id("b"), refused, began+3*time.Second, began, timeout) {
		t.Error("a node that has ended is waited for after 3 s")
	}
}

// TestFullStop checks that a silent peer is gone at once if all nodes stop, and that an old notice has no effect.
func TestFullStop(t *testing.T) {
	const told = 100 * time.Second
	var d departures
	d.expectFullStop(told)
	for began, want := range map[time.Duration]bool{told - time.Minute: true, told + time.Second: true, told + fullStopNotice: false} {
		now := max(began, told)
		if got := d.isGone(id("b"), context.DeadlineExceeded, now, began, time.Second); got != want {
			t.Errorf("in a shutdown that began at %v, a silent peer is gone: %v", began, got)
		}
		if d.isGone(id("b"), nil, now, began, time.Second) {
			t.Errorf("in a shutdown that began at %v, a peer that answers is gone", began)
		}
	}
}

// TestDepart checks that a node may exit once others have its data, and that nodes notice when all are leaving.
func TestDepart(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes, _ := formSyncing(t, 3)
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		// The leader leaves first, so that it has to approve its own exit.
		first := leading(nodes...)
		since := Mono()
		wait(t, "a node to be safe to end", func() bool { return first.node.Depart(ctx, since).Safe })
		if n := first.slots(); n != 0 {
			t.Errorf("it is primary of %d slots", n)
		}
		first.node.CancelDeparture()
		wait(t, "it to stay", func() bool { return !nodes[0].node.View().Nodes[first.node.Self()].Leaving })

		since = Mono()
		// On a busy machine the first node may finish its handoffs before the others start to leave.
		wait(t, "all to know that nobody stays, or that they have nothing", func() bool {
			alone, safe := 0, 0
			for _, x := range nodes {
				switch d := x.node.Depart(ctx, since); {
				case d.Alone:
					alone++
				case d.Safe:
					safe++
				}
			}
			return alone > 0 && alone+safe == len(nodes)
		})
	})
}

// TestLeavingWithoutQuorum checks that a leader without a quorum approves no exit, because its map may be stale.
func TestLeavingWithoutQuorum(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes, _ := formSyncing(t, 3)
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		var x *Plane
		wait(t, "a leader", func() bool {
			now := leading(nodes...)
			if now != nil {
				x = now.node
			}
			return now != nil
		})
		l := &leadership{plane: x, cons: x.cons.Load(), term: 1 << 40, ctx: ctx, proposing: make(slowLock, 1), events: make(chan struct{}, 1), quorumChecks: make(chan *quorumCheck, 1)}
		l.mu.nodes, l.mu.requests = map[ring.NodeID]*Liveness{}, map[ring.NodeID]uint64{}
		go l.heartbeatLoop()
		if err := l.confirmLeadership(ctx, Mono()); !errors.Is(err, errNoQuorum) {
			t.Errorf("a leader of a term that nobody knows: %v", err)
		}
		was := x.lead.Swap(l)
		defer x.lead.CompareAndSwap(l, was)
		if r, err := x.handleLeaving(ctx, bus.Peer{NodeID: string(x.Self())}, leavingRequest{Node: x.Self()}); !errors.Is(err, rpc.ErrNotLeader) {
			t.Errorf("it returned %+v, %v", r, err)
		}
	})
}

// TestDrainAfterElection checks that operator commands succeed on a new leader that has no reports yet.
func TestDrainAfterElection(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes, _ := formSyncing(t, 3)
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		for range 3 {
			was := leading(nodes...)
			if err := was.node.cons.Load().LeadershipTransfer().Error(); err != nil {
				t.Fatal(err)
			}
			other := nodes[(slices.Index(nodes, was)+1)%len(nodes)]
			if _, err := other.node.Failover(ctx, was.node.Self()); err != nil {
				t.Errorf("a failover: %v", err)
			}
			if _, err := other.node.Drain(ctx, was.node.Self(), true); err != nil {
				t.Errorf("a drain: %v", err)
			}
			if _, err := was.node.Drain(ctx, was.node.Self(), false); err != nil {
				t.Errorf("its end: %v", err)
			}
			if _, err := other.node.Rebalance(ctx, RebalanceRequest{DryRun: true}); err != nil && !errors.Is(err, ring.ErrRebalance) {
				t.Errorf("a rebalance: %v", err)
			}
			wait(t, "in-sync replicas", func() bool { return complete(nodes[0].node.Map()) })
		}
	})
}
