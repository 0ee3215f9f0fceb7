package control

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestStopWhileAsked: a leader that is asked all the time whether it leads stops all the same, and every question is answered.
func TestStopWhileAsked(t *testing.T) {
	virtually(t, func(t *testing.T) {
		for range 10 {
			x := newTestNode(t).mustStart()
			<-x.node.Ready()
			cons := x.node.cons.Load()
			var asking sync.WaitGroup
			for range 4 {
				asking.Go(func() {
					for !errors.Is(cons.verify(context.Background()), raft.ErrRaftShutdown) {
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
			case <-time.After(patience):
				t.Fatal("the node does not stop, or a question has no answer")
			}
		}
	})
}

// TestVerifyEnds: whoever asks whether the node leads, and has no time left, is told so at once.
func TestVerifyEnds(t *testing.T) {
	virtually(t, func(t *testing.T) {
		x := newTestNode(t).mustStart()
		<-x.node.Ready()
		late, cancel := context.WithDeadline(context.Background(), time.Now())
		defer cancel()
		answer := make(chan error, 1)
		go func() { answer <- x.node.cons.Load().verify(late) }()
		select {
		case err := <-answer:
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("verify answers %v", err)
			}
		case <-time.After(patience):
			t.Fatal("verify goes on for ever")
		}
	})
}
