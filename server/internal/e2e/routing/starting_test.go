package routing

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestVirtualRestartWithoutLeader restarts a node in a partition, so that it opens its port. It then reaches a peer
// before the leader, and so does not know the protocol level. It serves what it can, and the rest once it has a lease.
func TestVirtualRestartWithoutLeader(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	boottest.Run(t, 3, boottest.Settings{"appendonly": "no", "hold": "1m"}, func(c *boottest.Cluster) {
		const peerCut, leaderCut = 8 * time.Second, 20 * time.Second
		c.SpreadSlots()
		leader := c.Nodes[slices.IndexFunc(c.Nodes, func(n *boottest.Node) bool { return n.OwnStatus().Leader })]
		starting, peer := c.Others(leader)[0], c.Others(leader)[1]
		from, to, counter := c.KeyOn("from", peer, leader), c.KeyOn("to", peer, leader), c.KeyOn("n", peer, leader)
		peer.Want(":1|", "RPUSH "+from+" x")
		digest := strings.Split(peer.Do(nodetest.Encode("SCRIPT", "LOAD", "return 42")), "|")[1]

		boottest.CutPower(starting)
		boottest.Pause(2 * time.Second)
		peer.Want("$1|l|", nodetest.Encode("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 7 end)"))
		for n, lasts := range map[*boottest.Node]time.Duration{peer: peerCut, leader: leaderCut} {
			c.Links.Cut(starting, n, lasts)
			c.Links.Cut(n, starting, lasts)
		}
		starting.Start()
		c.Await("the client port", func() bool { return starting.Do("PING") == "+PONG|" })
		boottest.Pause(peerCut + time.Second)

		starting.Want(":42|", "EVALSHA "+digest+" 0")
		starting.Want("+OK|", "SCRIPT FLUSH")
		peer.Want("*1|:0|", "SCRIPT EXISTS "+digest)
		starting.Want("$9|published|", nodetest.Eval("local publish_at = 'published' return publish_at"))
		starting.Want(":1|", "INCR "+counter)
		starting.Want("$1|x|", "LMOVE "+from+" "+to+" LEFT RIGHT")
		starting.Want(":1|", "LLEN "+to)
		held := map[string]<-chan string{
			"$1|x|": starting.Background("BLMOVE " + to + " " + from + " LEFT RIGHT 0"),
			":7|":   starting.Background("FCALL f 0"),
			":0|":   starting.Background(nodetest.Eval("local published = redis.call('publish', 'c', 'm') return published")),
		}
		boottest.Pause(time.Second)
		for want, reply := range held {
			if len(reply) > 0 {
				c.T.Fatalf("got %s before the leader was reached, want %s afterwards", <-reply, want)
			}
		}
		for want, reply := range held {
			if got := <-reply; got != want {
				c.T.Errorf("got %s, want %s", got, want)
			}
		}
	})
}
