//go:build !front_portable

package messaging

import (
	"sync"
	"testing"

	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestUnreadSubscribeIsNotOvertaken has a SUBSCRIBE arrive while its loop is busy. A later PUBLISH on another loop
// waits.
func TestUnreadSubscribeIsNotOvertaken(t *testing.T) {
	nd := nodetest.Start(t, 1, 2)[0]
	sub := nd.Subscriber(t, "old")
	publisher := nd.Client(t) // connections are assigned round robin, so this is on the other loop
	publisher.Want("PING", "+PONG|")
	var subscribers *node.LoopComponents
	for _, l := range nd.Loops {
		nodetest.OnLoop(t, l, func() {
			if l.Stats.Count[stats.BytesIn] == int64(len(nodetest.Cmd("SUBSCRIBE old"))) {
				subscribers = l
			}
		})
	}

	busy, free := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(free) })
	defer release()
	subscribers.Events.Post(func() { close(busy); <-free })
	<-busy
	sub.Send(nodetest.Cmd("SUBSCRIBE new"))
	nodetest.WaitFor(t, "a PUBLISH to wait", func() bool { // retried, because the fence expires if the test is slow
		publisher.SendAndWaitForRead(t, nd, nodetest.Cmd("PUBLISH new x"))
		if nd.Count(stats.Parked) == 1 {
			return true
		}
		publisher.WantReply(":0|")
		return false
	})
	release()
	publisher.Reply()
	publisher.Want("PUBLISH new x", ":1|")
}
