package replication

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
)

// counter is a key that clients increment and read through every node.
type counter struct {
	key   string
	acked atomic.Int64 // the highest value in any reply
}

// check sends a command, and fails the test if the reply is older than one that came before the command was sent. That
// reveals a lost key, a lost write, and a second primary.
func (k *counter) check(n *boottest.Node, command string, adds int64) {
	before := k.acked.Load()
	reply := n.Do(fmt.Sprintf(command, k.key))
	if !strings.HasPrefix(reply, ":") {
		return // a fault may fail a request
	}
	got, _ := strconv.ParseInt(strings.Trim(reply, ":|"), 10, 64)
	if got < before+adds {
		n.Cluster.T.Errorf("%s replies %d to %q of %s, after a reply of %d", n.Addr, got, command, k.key, before)
	}
	for was := k.acked.Load(); got > was && !k.acked.CompareAndSwap(was, got); {
		was = k.acked.Load()
	}
}

// count checks the counters through every node, until the returned function is called.
func count(c *boottest.Cluster, counters []*counter) (stop func()) {
	var clients sync.WaitGroup
	var done atomic.Bool
	repeat := func(fn func()) {
		clients.Go(func() {
			for ; !done.Load(); boottest.Pause(250 * time.Millisecond) {
				fn()
			}
		})
	}
	for _, k := range counters {
		for _, n := range c.Nodes {
			repeat(func() { k.check(n, "APPEND %s x", 1) })
			repeat(func() { k.check(n, "STRLEN %s", 0) }) // a deposed primary would answer this without its replica
		}
	}
	return func() {
		done.Store(true)
		clients.Wait()
	}
}

// TestVirtualRollingChangeOfNodeTimeout rolls from 1s to 5s and back without persistence. In the middle of each roll, a
// node is killed, and one with the longer lease is partitioned.
func TestVirtualRollingChangeOfNodeTimeout(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	boottest.Run(t, 3, boottest.Settings{"appendonly": "no", "node-timeout": "1s"}, func(c *boottest.Cluster) {
		const keys = 100
		exists := "EXISTS"
		for i := range keys {
			c.Nodes[0].Want("+OK|", fmt.Sprint("SET key", i, " v"))
			exists += fmt.Sprint(" key", i)
		}
		restart := func(n *boottest.Node, timeout string, stop func(*boottest.Node)) {
			stop(n)
			n.Settings["node-timeout"] = timeout
			n.Start()
			c.AwaitHealthy()
		}
		partition := func(n *boottest.Node) {
			const lasts = 8 * time.Second
			c.SpreadSlots()
			k := &counter{key: c.KeyOn("counter", n)}
			stop := count(c, []*counter{k})
			boottest.Pause(time.Second)
			isolate(n, lasts)
			boottest.Pause(time.Second)
			before := k.acked.Load()
			if boottest.Pause(lasts - 2*time.Second); k.acked.Load() == before {
				c.T.Error("no write has succeeded during the partition")
			}
			stop()
			c.AwaitHealthy()
		}
		kill, shutDown := func(n *boottest.Node) { boottest.CutPower(n) }, (*boottest.Node).ShutDown
		x, y, z := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		defer count(c, []*counter{{key: "throughout"}})()

		mixed := func() bool {
			status := x.Status()
			return status.HasProblem(client.ProblemTimeoutMismatch)
		}
		restart(z, "5s", shutDown)
		c.Await("the status to report the timeouts", mixed)
		partition(z)
		restart(y, "5s", kill)
		restart(x, "5s", shutDown)
		c.Await("the timeouts to agree", func() bool { return !mixed() })

		restart(z, "1s", shutDown)
		restart(y, "1s", kill)
		partition(x)
		restart(x, "1s", shutDown)

		c.SpreadSlots()
		key, began := c.KeyOn("last", z), time.Now()
		kill(z)
		if x.AwaitReply("+OK|", "SET "+key+" v"); time.Since(began) > 2*time.Second {
			c.T.Errorf("after the change to 1s, a failover takes %v", time.Since(began))
		}
		x.Want(fmt.Sprintf(":%d|", keys), exists)
	})
}

// isolate partitions a node from all others.
func isolate(n *boottest.Node, lasts time.Duration) {
	for _, other := range n.Cluster.Others(n) {
		n.Cluster.Links.Cut(n, other, lasts)
		n.Cluster.Links.Cut(other, n, lasts)
	}
}

func subscribe(n *boottest.Node, channel string) io.Closer {
	subscriber, err := n.Dial()
	n.Cluster.Must(err)
	_, err = boottest.Exchange(subscriber, "SUBSCRIBE "+channel)
	n.Cluster.Must(err)
	return subscriber.Conn
}

// A node with a longer timeout must send heartbeats at its peers' pace. It keeps its lease through a short partition,
// and so does not notice what it has missed: its peers must wait for it.
func TestVirtualPeersWaitForLongerNodeTimeout(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	boottest.Run(t, 2, boottest.Settings{"appendonly": "no", "node-timeout": "1s"}, func(c *boottest.Cluster) {
		short, long := c.Nodes[0], c.Nodes[1]
		long.ShutDown()
		long.Settings["node-timeout"] = "30s"
		long.Start()
		c.AwaitHealthy()
		c.SpreadSlots()
		onShort, onLong := c.KeyOn("channel", short), c.KeyOn("channel", long)

		defer subscribe(long, onShort).Close()
		for range 4 {
			boottest.Pause(3 * time.Second)
			short.Want(":1|", "PUBLISH "+onShort+" message")
		}

		const lasts = 7 * time.Second
		healed := time.Now().Add(lasts)
		isolate(long, lasts)
		configured := short.Background("CONFIG SET notify-keyspace-events Ex")
		defer subscribe(short, onLong).Close()
		if early := time.Until(healed); early > 0 {
			c.T.Errorf("a subscription is confirmed %v before the channel's primary can learn of it", early)
			boottest.Pause(early)
		}
		long.Want(":1|", "PUBLISH "+onLong+" message")
		short.Want(":1|", "PUBLISH "+onShort+" message")
		if reply := <-configured; reply != "+OK|" {
			c.T.Errorf("CONFIG SET replies %s", reply)
		}
		if c.Logged("dropping messages") {
			c.T.Error("a subscriber's node was dropped")
		}
	})
}
