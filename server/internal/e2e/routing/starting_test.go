package routing

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// withoutLeader is a cluster in which one node restarts in a partition, so that it opens its port. It then reaches a
// peer before the leader, and so knows neither the protocol level nor the current cluster map.
type withoutLeader struct {
	*boottest.Cluster
	leader, starting, peer *boottest.Node
}

func runWithoutLeader(t *testing.T, hold string, test func(c withoutLeader)) {
	t.Helper()
	testenv.CheckOnly(t, "it boots whole nodes")
	boottest.Run(t, 3, boottest.Settings{"appendonly": "no", "hold": hold}, func(c *boottest.Cluster) {
		c.SpreadSlots()
		leader := c.Nodes[slices.IndexFunc(c.Nodes, func(n *boottest.Node) bool { return n.OwnStatus().Leader })]
		test(withoutLeader{c, leader, c.Others(leader)[0], c.Others(leader)[1]})
	})
}

// restart returns once the node can reach its peer. It reaches the leader about ten seconds later.
func (c withoutLeader) restart(whileDown func()) {
	const peerCut, leaderCut = 8 * time.Second, 20 * time.Second
	boottest.CutPower(c.starting)
	boottest.Pause(2 * time.Second)
	whileDown()
	for n, lasts := range map[*boottest.Node]time.Duration{c.peer: peerCut, c.leader: leaderCut} {
		c.Links.Cut(c.starting, n, lasts)
		c.Links.Cut(n, c.starting, lasts)
	}
	c.starting.Start()
	c.Await("the client port", func() bool { return c.starting.Do("PING") == "+PONG|" })
	boottest.Pause(peerCut + time.Second)
}

// forwarded returns how many requests the restarted node has forwarded.
func (c withoutLeader) forwarded() (n int) {
	_, rest, _ := strings.Cut(c.starting.Do("INFO"), "requests_forwarded:")
	if _, err := fmt.Sscanf(rest, "%d", &n); err != nil {
		c.T.Fatalf("INFO has no requests_forwarded: %v", err)
	}
	return n
}

// wantNoSpin waits a second, in which a request may be retried at each tick.
func (c withoutLeader) wantNoSpin() {
	before := c.forwarded()
	boottest.Pause(time.Second)
	if n := c.forwarded() - before; n > 20 {
		c.T.Errorf("%d requests were forwarded in a second", n)
	}
}

func TestVirtualRestartWithoutLeader(t *testing.T) {
	runWithoutLeader(t, "1m", func(c withoutLeader) {
		starting, peer := c.starting, c.peer
		from, to, counter := c.KeyOn("from", peer, c.leader), c.KeyOn("to", peer, c.leader), c.KeyOn("n", peer, c.leader)
		peer.Want(":1|", "RPUSH "+from+" x")
		digest := strings.Split(peer.Do(nodetest.Encode("SCRIPT", "LOAD", "return 42")), "|")[1]
		c.restart(func() {
			peer.Want("$1|l|", nodetest.Encode("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 7 end)"))
		})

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
		c.wantNoSpin()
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

// TestVirtualBlockWithOldMap blocks on two slots, of which one has left the peer while the node was down. The peer
// returns the command each time, so it must fail like any other that cannot be served.
func TestVirtualBlockWithOldMap(t *testing.T) {
	runWithoutLeader(t, "3s", func(c withoutLeader) {
		c.restart(func() {
			boottest.Pause(5 * time.Second)
			c.peer.WantNoError("CLUSTER REBALANCE START")
			boottest.Pause(30 * time.Second)
		})
		keyOn := map[*boottest.Node]string{}
		for i := 0; len(keyOn) < 2; i++ {
			if i == 1000 {
				c.T.Fatalf("the rebalance moved none of the peer's slots, or all: %v", keyOn)
			}
			if key := fmt.Sprint("k", i); c.starting.Holders(key)[0] == c.peer {
				keyOn[c.peer.Holders(key)[0]] = key
			}
		}
		reply := c.starting.Background("XREAD BLOCK 0 STREAMS " + keyOn[c.peer] + " " + keyOn[c.leader] + " $ $")
		c.wantNoSpin()
		boottest.Pause(4 * time.Second)
		if len(reply) == 0 {
			c.T.Fatal("the command outlasted --hold")
		}
		if got := <-reply; !strings.HasPrefix(got, "-CLUSTERDOWN") {
			c.T.Errorf("got %s, want CLUSTERDOWN", got)
		}
	})
}
