package messaging

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func setMaxMemory(nodes []*nodetest.Node, bytes int64) {
	for _, nd := range nodes {
		nd.ChangeSettings(func(set *node.Settings) { set.MaxMemory = bytes })
	}
}

// sendEach sends n commands in pipelines, and returns the invalidations that arrive between their replies.
func sendEach(t *testing.T, c *nodetest.Client, n int, command func(i int) string) (invalidations int) {
	t.Helper()
	const depth = 200
	for from := 0; from < n; from += depth {
		var pipeline []string
		for i := from; i < min(from+depth, n); i++ {
			pipeline = append(pipeline, command(i))
		}
		c.Send(pipeline...)
		for left := len(pipeline); left > 0; {
			switch reply := c.Reply(); {
			case strings.HasPrefix(reply, "-"):
				t.Fatalf("%q: %s", pipeline[len(pipeline)-left], reply)
			case strings.HasPrefix(reply, ">2|$10|invalidate|"):
				invalidations++
			default:
				left--
			}
		}
	}
	return invalidations
}

// overheadKinds are loads that create lasting memory without keys. end frees it, after the client has closed.
var overheadKinds = []struct {
	name    string
	first   string
	command func(i int) string
	end     string
}{
	{"tracking", "CLIENT TRACKING ON", func(i int) string { return nodetest.Encode("GET", fmt.Sprintf("user:session:%024d", i)) }, ""},
	{"channels", "PING", func(i int) string { return nodetest.Encode("SUBSCRIBE", fmt.Sprintf("room:%024d", i)) }, ""},
	{"patterns", "PING", func(i int) string { return nodetest.Encode("PSUBSCRIBE", fmt.Sprintf("room:%024d:*", i)) }, ""},
	{"short scripts", "PING", func(i int) string { return nodetest.Eval(fmt.Sprint("return ", i)) }, "SCRIPT FLUSH"},
	{"dense scripts", "PING", func(i int) string {
		return nodetest.Eval(fmt.Sprint("local a = ", i, strings.Repeat(" if a < 0 then a = redis.call('get', KEYS[1]) + a * 2 end", 4)))
	}, "SCRIPT FLUSH"},
}

// TestOverheadMatchesTheHeap compares what is counted with what the Go heap really holds, and then frees it.
func TestOverheadMatchesTheHeap(t *testing.T) {
	testenv.SkipUnderRace(t, "the race detector changes the sizes of allocations")
	for _, kind := range overheadKinds {
		t.Run(kind.name, func(t *testing.T) {
			nd := nodetest.Start(t, 1, 1)[0]
			c := nd.Client(t)
			c.Do("HELLO 3")
			c.Do(kind.first)
			sendEach(t, c, 1, kind.command)
			before := nodetest.LiveHeap()
			sendEach(t, c, 3000, kind.command)
			live, counted := int64(nodetest.LiveHeap()-before), nd.Keyspace.MemoryUsed()
			t.Logf("%d bytes are counted for %d on the heap", counted, live)
			if counted < live || counted > 2*live {
				t.Error("the estimates of the entries' sizes are wrong")
			}
			if c.Conn.Close(); kind.end != "" {
				nd.Client(t).Want(kind.end, "+OK|")
			}
			now := time.Hour
			nodetest.WaitFor(t, "the memory to be freed", func() bool {
				now += time.Hour
				nd.Tracking.DropIdleMarks(now, nd.Map())
				return nd.Keyspace.MemoryUsed() == 0
			})
		})
	}
}

// TestOverheadDisplacesKeys fills a node with keys, and then adds each kind of overhead.
func TestOverheadDisplacesKeys(t *testing.T) {
	const limit, keys = 4 << 20, 250
	set := func(i int) string { return nodetest.Encode("SETRANGE", fmt.Sprint("k", i), "16000", "x") }
	for _, kind := range overheadKinds {
		t.Run(kind.name, func(t *testing.T) {
			nodes := nodetest.Start(t, 1, 1)
			ks, c, writer := nodes[0].Keyspace, nodes[0].Client(t), nodes[0].Client(t)
			setMaxMemory(nodes, limit)
			sendEach(t, writer, keys, set)
			c.Do("HELLO 3")
			c.Do(kind.first)
			sendEach(t, c, 1000, kind.command)
			writer.Want("SET one more", "-"+resp.ErrOOM+"|")
			ks.SetEviction(store.AllKeysLRU, 5)
			nodetest.WaitFor(t, "evictions", func() bool { return !ks.OverMemory(limit) })
			if left := ks.Keys(); left == keys || left == 0 {
				t.Errorf("%d of %d keys are left", left, keys)
			}
		})
	}
}

// TestTrackingStaysWithinItsBudget reads missing keys of another node. Both the reader's node and the primary must
// invalidate early, whatever tracking-table-max-keys says.
func TestTrackingStaysWithinItsBudget(t *testing.T) {
	const limit, keys = 8 << 20, 4000
	tag := nodetest.KeyOn(1, 2, "k")
	name := func(i int) string { return fmt.Sprintf("{%s}%01000d", tag, i) }
	for bounded := range 2 {
		nodes := nodetest.Start(t, 2, 1)
		setMaxMemory(nodes[bounded:bounded+1], limit)
		ks, c := nodes[bounded].Keyspace, nodes[0].TrackingClient(t, "")
		if sendEach(t, c, keys, func(i int) string { return nodetest.Encode("GET", name(i)) }) == 0 {
			t.Errorf("node %d has invalidated nothing", bounded)
		}
		all := []string{"EXISTS"}
		for i := range keys {
			all = append(all, name(keys+i))
		}
		sendEach(t, c, 1, func(int) string { return nodetest.Encode(all...) })
		if used := ks.MemoryUsed(); used == 0 || used > limit/4 {
			t.Errorf("node %d uses %d bytes", bounded, used)
		}
		setMaxMemory(nodes[bounded:bounded+1], limit/2)
		nodetest.WaitFor(t, "tracking to shrink with maxmemory", func() bool { return ks.MemoryUsed() <= limit/15 })
	}
}

// TestSubscriptionsCountOnEveryNode also checks the refusal of further ones.
func TestSubscriptionsCountOnEveryNode(t *testing.T) {
	nodes := nodetest.WaitForBrokers(t, nodetest.Start(t, 2, 1))
	c := nodes[0].Subscriber(t, "news")
	nodetest.WaitFor(t, "the other node to count the channel", func() bool { return nodes[1].Keyspace.MemoryUsed() > 0 })
	for _, nd := range nodes {
		want := fmt.Sprintf("used_memory_subscriptions:%d|", nd.Keyspace.MemoryUsed())
		if info := nd.Client(t).Do("INFO memory"); !strings.Contains(info, want) {
			t.Errorf("INFO lacks %q: %s", want, info)
		}
	}
	setMaxMemory(nodes, 1<<30)
	nodes[0].Broker.Memory().Add(1 << 29)
	c.Want("SUBSCRIBE more", "-OOM not enough memory for more subscriptions|")
	nodes[0].Broker.Memory().Add(-1 << 29)
	c.Want("SUBSCRIBE more", "*3|$9|subscribe|$4|more|:2|")
}
