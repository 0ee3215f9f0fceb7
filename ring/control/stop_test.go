package control

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestStopDuringVerify checks that a leader can stop during concurrent verify calls, and that all of them return.
func TestStopDuringVerify(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		for range 10 {
			x := newTestNode(t).mustStart()
			<-x.node.Ready()
			cons := x.node.cons.Load()
			var asking sync.WaitGroup
			for range 4 {
				asking.Go(func() {
					for v := (verifier{cons: cons}); !errors.Is(v.verify(context.Background()), raft.ErrRaftShutdown); {
						continue
					}
				})
			}
			stopped := make(chan struct{})
			go func() {
				x.stop()
				asking.Wait()
				close(stopped)
			}()
			select {
			case <-stopped:
			case <-time.After(waitTimeout):
				t.Fatal("the node does not stop, or a question has no answer")
			}
		}
	})
}

// TestVerifyEnds checks that verify returns immediately if its context has expired.
func TestVerifyEnds(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x := newTestNode(t).mustStart()
		<-x.node.Ready()
		late, cancel := context.WithDeadline(context.Background(), time.Now())
		defer cancel()
		answer := make(chan error, 1)
		go func() { answer <- (&verifier{cons: x.node.cons.Load()}).verify(late) }()
		select {
		case err := <-answer:
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("verify returned %v", err)
			}
		case <-time.After(waitTimeout):
			t.Fatal("verify goes on for ever")
		}
	})
}
