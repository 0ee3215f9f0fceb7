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
	skipClusterUnderRace(t)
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
