package node_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestShardPort checks that DBSIZE, KEYS and SCAN cover only the node's primary slots there, while other commands are
// global.
func TestShardPort(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	plain := nodes[0].Client(t)
	const each = 20
	for i := range nodes {
		for k := range each {
			plain.Want("SET "+nodetest.KeyOn(i, 3, "k"+strconv.Itoa(k))+" v", "+OK|")
		}
	}
	all := strconv.Itoa(len(nodes) * each)
	for i, n := range nodes {
		addr, err := n.ListenShard("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		c := nodetest.Dial(t, addr.String())
		for range 2 {
			c.Want("DBSIZE", ":"+strconv.Itoa(each)+"|")
			if reply := c.Do("KEYS *"); !strings.HasPrefix(reply, "*"+strconv.Itoa(each)+"|") {
				t.Errorf("KEYS at node %d: %s", i, reply)
			}
			if reply := c.Do("SCAN 0 COUNT " + strconv.Itoa(each)); !strings.HasPrefix(reply, "*2|$1|0|*"+strconv.Itoa(each)+"|") {
				t.Errorf("SCAN at node %d: %s", i, reply)
			}
			c.Want("GET "+nodetest.KeyOn((i+1)%3, 3, "k0"), "$1|v|") // of another node
			c.Want("RESET", "+RESET|")                               // RESET keeps the shard port's view
		}
		n.Client(t).Want("DBSIZE", ":"+all+"|")
		if reply := n.Client(t).Do("INFO keyspace"); !strings.Contains(reply, "db0:keys="+strconv.Itoa(each)+",") {
			t.Errorf("INFO keyspace at node %d: %s", i, reply)
		}
	}

	// A node that is primary of nothing has no keys of its own.
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			if m.Slots[slot].Primary == 2 {
				m.Slots[slot].Primary, m.Slots[slot].Epoch = 1, m.Epoch
			}
		}
	})
	addr, err := nodes[2].ListenShard("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := nodetest.Dial(t, addr.String())
	c.Want("DBSIZE", ":0|")
	c.Want("KEYS *", "*0|")
	c.Want("SCAN 0", "*2|$1|0|*0|")
	if c.Do("RANDOMKEY") == "$-1|" { // cachectl wait relies on this, and may be given a shard port
		t.Error("RANDOMKEY finds no key of other nodes")
	}
	c.Want("FLUSHALL", "+OK|")
	nodes[0].Client(t).Want("DBSIZE", ":0|")

	// An unserved slot does not delay counting on other nodes.
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[0].Primary, m.Slots[0].Epoch = ring.None, m.Epoch })
	nodes[1].Client(t).Want("SET "+nodetest.KeyOn(1, 3, "k0")+" v", "+OK|")
	c.Want("DBSIZE", ":0|")
	c.Want("SCAN 0", "*2|$1|0|*0|")
	if addr, err = nodes[1].ListenShard("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	nodetest.Dial(t, addr.String()).Want("DBSIZE", ":1|")
}

// TestClusterManager checks that only a connection that starts like redis-cli --cluster gets a node-local DBSIZE.
func TestClusterManager(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nodes[0].Client(t).Want("SET "+nodetest.KeyOn(1, 2, "there")+" v", "+OK|")
	c := nodes[0].Client(t)
	c.Do("INFO")
	c.Do("CLUSTER NODES")
	c.Want("DBSIZE", ":1|") // without a shard port the count stays global
	nodes[0].SetView(func(v *control.View) { v.Nodes[nodes[0].ID] = control.NodeView{State: control.StateUp, ShardPort: 1} })
	for first, want := range map[string]string{
		"INFO,CLUSTER NODES":                           ":0|",
		"AUTH x,INFO,CLUSTER NODES":                    ":1|", // redis-cli would exit after a failed AUTH
		"PING,INFO,CLUSTER NODES":                      ":1|",
		"INFO,PING,CLUSTER NODES":                      ":1|",
		"INFO,DBSIZE,CLUSTER NODES":                    ":1|",
		"INFO server,CLUSTER NODES":                    ":1|",
		"CLUSTER NODES":                                ":1|",
		"info,CLUSTER NODES":                           ":1|", // ioredis asks it on each connection
		"CLUSTER SLOTS":                                ":1|",
		"CLIENT SETINFO LIB-NAME x,INFO,CLUSTER NODES": ":1|",
	} {
		c := nodes[0].Client(t)
		for line := range strings.SplitSeq(first, ",") {
			c.Do(line)
		}
		if got := c.Do("DBSIZE"); got != want {
			t.Errorf("DBSIZE after %s: %s, want %s", first, got, want)
		}
	}

	// Only the next command is affected, so another program that starts the same way still sees the whole cache.
	c = nodes[0].Client(t)
	c.Do("INFO")
	c.Do("CLUSTER NODES")
	c.Want("DBSIZE", ":0|")
	c.Want("DBSIZE", ":1|")
	c.Want("GET "+nodetest.KeyOn(1, 2, "there"), "$1|v|")
	c.Want("DBSIZE", ":1|")

	// SCAN is never affected, because later calls would miss the keys that it skipped.
	c = nodes[0].Client(t)
	c.Do("INFO")
	c.Do("CLUSTER NODES")
	if reply := c.Do("SCAN 0 COUNT 100"); !strings.HasPrefix(reply, "*2|$1|0|*1|") {
		t.Errorf("SCAN after INFO and CLUSTER NODES: %s", reply)
	}
}

// shardClient is a new client of the node's shard port.
func shardClient(t *testing.T, n *nodetest.Node) *nodetest.Client {
	t.Helper()
	addr, err := n.ListenShard("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return nodetest.Dial(t, addr.String())
}

// TestShardPortCountsOwnSubscribers: PUBSUB counts a subscriber at the shard port of its node, and at every client
// port.
func TestShardPortCountsOwnSubscribers(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	sub := nodes[0].Subscriber(t, "a")
	sub.Do("PSUBSCRIBE p*")
	sub.Do("SSUBSCRIBE s")
	own, other, plain := shardClient(t, nodes[0]), shardClient(t, nodes[1]), nodes[1].Client(t)
	for line, want := range map[string][2]string{
		"PUBSUB NUMSUB a":      {"*2|$1|a|:1|", "*2|$1|a|:0|"},
		"PUBSUB SHARDNUMSUB s": {"*2|$1|s|:1|", "*2|$1|s|:0|"},
		"PUBSUB NUMPAT":        {":1|", ":0|"},
		"PUBSUB CHANNELS":      {"*1|$1|a|", "*0|"},
		"PUBSUB SHARDCHANNELS": {"*1|$1|s|", "*0|"},
	} {
		own.Want(line, want[0])
		plain.Want(line, want[0])
		other.Want(line, want[1])
	}
	sub.Want("RESET", "+RESET|")
	own.Want("PUBSUB NUMPAT", ":0|")
}

// TestShardPortSendsOwnEvents: a subscriber at the shard port gets the keyspace events of that node, also those of a
// transaction, and every message that a client publishes. One at the client port gets everything.
func TestShardPortSendsOwnEvents(t *testing.T) {
	const channel = "__keyevent@0__:set"
	nodes := nodetest.Start(t, 2, 1)
	var subs []*nodetest.Client
	for _, n := range nodes {
		command.SetNotifications(n.Keyspace, n.Broker, n.Options.Logger, "E$")
		c := shardClient(t, n)
		c.Do("SUBSCRIBE " + channel)
		subs = append(subs, c)
	}
	plain, c := nodes[0].Subscriber(t, channel), nodes[0].Client(t)
	message := func(body string) string { return fmt.Sprintf("*3|$7|message|$18|%s|$%d|%s|", channel, len(body), body) }
	for i, sub := range subs {
		key := nodetest.KeyOn(i, 2, "k")
		c.Want("SET "+key+" v", "+OK|")
		c.Want("MULTI", "+OK|")
		c.Want("SET "+key+" w", "+QUEUED|")
		c.Want("EXEC", "*1|+OK|")
		for range 2 {
			plain.WantReply(message(key))
			sub.WantReply(message(key))
		}
	}
	c.Want("PUBLISH "+channel+" end", ":3|")
	for _, sub := range append(subs, plain) {
		sub.WantReply(message("end"))
	}
}

// TestShardPortMonitorsOwnNode: MONITOR at the shard port shows the clients and scripts of that node.
func TestShardPortMonitorsOwnNode(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	own := shardClient(t, nodes[0])
	own.Want("MONITOR", "+OK|")
	all := nodes[0].Monitor(t)
	other := nodes[1].Client(t)
	other.Send(nodetest.Encode("EVAL", "return redis.call('get', KEYS[1])", "1", nodetest.KeyOn(1, 2, "k")))
	other.WantReply("$-1|")
	all.Reply() // EVAL
	all.Reply() // its GET
	nodes[0].Client(t).Want("ECHO here", "$4|here|")
	if got := own.Reply(); !strings.Contains(got, `"ECHO" "here"`) {
		t.Errorf("the monitor at the shard port got %q", got)
	}
}
