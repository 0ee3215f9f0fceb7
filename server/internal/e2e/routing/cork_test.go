package routing

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// A local reply waits for the forwarded request that follows it, but only briefly, and only within one read.
func TestVirtualPipelineRepliesShareAWrite(t *testing.T) {
	const pause = time.Millisecond
	key := nodetest.KeyOn(1, 2, "k")
	for name, test := range map[string]struct {
		batchDelay      time.Duration
		next            string
		answered, sends bool // after pause: the peer replies, or the client sends more
		wait            time.Duration
	}{
		"answered":      {batchDelay: 1, next: "GET " + key, answered: true, wait: pause},
		"unanswered":    {batchDelay: 1, next: "GET " + key, wait: netloop.MaxCork},
		"another read":  {batchDelay: 1, next: "GET " + key, sends: true, wait: pause},
		"blocking":      {batchDelay: 1, next: "BLPOP " + key + " 0"},
		"batch-delay 0": {next: "GET " + key},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				settings := nodetest.DefaultSettings()
				settings.BatchDelay = test.batchDelay
				nd, links, nodes := nodetest.StartWithFakePeer(t, settings)
				peer, c := nodetest.AwaitPeer(t, nd, links, nodes[1]), nd.Client(t)
				began, waited := time.Now(), make(chan time.Duration, 1)
				c.Send(nodetest.Cmd("PING") + nodetest.Cmd(test.next))
				go func() {
					if reply, err := c.TryReply(); err != nil {
						t.Errorf("PING: %q, %v", reply, err)
					}
					waited <- time.Since(began)
				}()
				h := peer.Expect(test.next)
				<-time.After(pause)
				if test.answered {
					peer.SendReply(h.ID, "$-1\r\n")
				}
				if test.sends {
					c.Send(nodetest.Cmd(test.next))
				}
				// The simulated network adds a little. In real time, only the replies are checked.
				if got := <-waited; netloop.Portable && got.Truncate(pause) != test.wait {
					t.Errorf("PING was answered after %v, want %v", got, test.wait)
				}
			})
		})
	}
}

// The BLPOP exceeds the window of pending replies, so it runs after its read has been handled.
func TestVirtualRepliesDoNotWaitForLateBlockingCommand(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		const window = 64
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer, c, key := nodetest.AwaitPeer(t, nd, links, nodes[1]), nd.Client(t), nodetest.KeyOn(1, 2, "k")
		began := time.Now()
		c.Send(strings.Repeat(nodetest.Cmd("GET "+key), window) + nodetest.Cmd("BLPOP "+key+" 0"))
		for range window - 1 {
			peer.SendReply(peer.Expect("GET "+key).ID, "$1\r\nv\r\n")
		}
		c.WantReply("$1|v|")
		if took := time.Since(began); netloop.Portable && took >= netloop.MaxCork {
			t.Errorf("the first reply took %v", took)
		}
	})
}
