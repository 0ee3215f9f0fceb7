package control

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

// TestJoinsItself checks that a node whose --join lists only itself fails without bootstrapping a cluster.
func TestJoinsItself(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x := newTestNode(t)
		x.join = []string{x.addr(), addrOf(x.port)}
		x.mustStart()
		select {
		case <-x.node.Failed():
		case <-time.After(waitTimeout):
			t.Fatal("it waits for itself")
		}
		if err := x.node.Err(); !errors.Is(err, ErrJoinsItself) || x.node.dir.phase() != phaseNone {
			t.Fatalf("%v, and its directory is of a %s", err, x.node.dir.phase())
		}
		x.stop()
		x.join = nil
		x.mustStart()
		ready(t, x)
	})
}

// TestJoinsAJoiner checks the error for nodes that try to join each other before any has bootstrapped.
func TestJoinsAJoiner(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		a, b := newTestNode(t), newTestNode(t)
		a.join, b.join = []string{b.addr(), a.addr()}, []string{a.addr(), b.addr()}
		a.mustStart()
		b.mustStart()
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		wait(t, "a node that waits itself to say so", func() bool {
			err := a.node.joinVia(ctx, b.addr())
			return err != nil && strings.Contains(err.Error(), errNotFounded.Error())
		})
	})
}

// TestJoinWrongPort checks the errors for --join addresses that have no bus.
func TestJoinWrongPort(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		a := newTestNode(t).mustStart()
		ready(t, a)
		shard, other := addrOf(a.port+shardPortOffset), addrOf(testNet.FreePort())
		waiting := newTestNode(t, shard, other).mustStart()
		explain := func(addr, want string) {
			t.Helper()
			if err := waiting.node.explainJoinError(t.Context(), addr, waiting.node.joinVia(t.Context(), addr)); !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		explain(shard, "cannot reach "+shard) // it may be the client port of a node that starts later
		for _, addr := range []string{shard, other} {
			l, err := testNet.Listen(addr)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
		}
		explain(other, other+" is reachable, but its cluster bus is not")
		for _, addr := range []string{shard, addrOf(a.port + BusOffset)} {
			x := newTestNode(t, addr).mustStart()
			wait(t, "the node to give up", func() bool { return x.node.Err() != nil })
			if err := x.node.Err(); !strings.HasSuffix(err.Error(), "use --join "+a.addr()) {
				t.Errorf("--join %s: %v", addr, err)
			}
		}
		if err := waiting.node.Err(); err != nil {
			t.Errorf("a node gave up although one of its addresses may still work: %v", err)
		}
	})
}
