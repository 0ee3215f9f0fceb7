//go:build !front_portable

package node

import (
	"sync"
	"testing"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestUnreadSubscribeIsNotOvertaken has a SUBSCRIBE arrive while its loop is busy. A later PUBLISH on another loop
// waits.
func TestUnreadSubscribeIsNotOvertaken(t *testing.T) {
	nd := startNodes(t, 1, 2)[0]
	sub := nd.subscriber(t, "old")
	publisher := nd.client(t) // the loops get connections in turn
	publisher.want("PING", "+PONG|")
	var subscribers *loop
	for _, l := range nd.loops {
		onLoop(t, l, func() {
			if l.usage.Count[stats.BytesIn] == int64(len(cmd("SUBSCRIBE old"))) {
				subscribers = l
			}
		})
	}

	busy, free := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(free) })
	defer release()
	subscribers.ev.Post(func() { close(busy); <-free })
	<-busy
	sub.send(cmd("SUBSCRIBE new"))
	waitFor(t, "a PUBLISH to wait", func() bool { // again and again, because a fence expires if this test is slow
		publisher.sendAndArrive(t, nd, cmd("PUBLISH new x"))
		if nd.count(stats.Parked) == 1 {
			return true
		}
		publisher.wantReply(":0|")
		return false
	})
	release()
	publisher.reply()
	publisher.want("PUBLISH new x", ":1|")
}
