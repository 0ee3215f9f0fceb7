package node

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
)

// TestShardPort: at its shard port a node counts and finds the keys of the slots that it is primary of, and serves everything else as ever.
func TestShardPort(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	plain := nodes[0].client(t)
	const each = 20
	for i := range nodes {
		for k := range each {
			plain.want("SET "+keyOn(i, 3, "k"+strconv.Itoa(k))+" v", "+OK|")
		}
	}
	all := strconv.Itoa(len(nodes) * each)
	for i, n := range nodes {
		addr, err := n.ListenShard("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		c := dialClient(t, addr.String())
		for range 2 {
			c.want("DBSIZE", ":"+strconv.Itoa(each)+"|")
			if reply := c.do("KEYS *"); !strings.HasPrefix(reply, "*"+strconv.Itoa(each)+"|") {
				t.Errorf("KEYS at node %d: %s", i, reply)
			}
			if reply := c.do("SCAN 0 COUNT " + strconv.Itoa(each)); !strings.HasPrefix(reply, "*2|$1|0|*"+strconv.Itoa(each)+"|") {
				t.Errorf("SCAN at node %d: %s", i, reply)
			}
			c.want("GET "+keyOn((i+1)%3, 3, "k0"), "$1|v|") // of another node
			c.want("RESET", "+RESET|")                      // it stays the address that it is
		}
		n.client(t).want("DBSIZE", ":"+all+"|")
		if reply := n.client(t).do("INFO keyspace"); !strings.Contains(reply, "db0:keys="+strconv.Itoa(each)+",") {
			t.Errorf("INFO keyspace at node %d: %s", i, reply)
		}
	}

	// A node that is primary of nothing has no keys of its own.
	change(nodes, func(m *ring.Map) {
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
	c := dialClient(t, addr.String())
	c.want("DBSIZE", ":0|")
	c.want("KEYS *", "*0|")
	c.want("SCAN 0", "*2|$1|0|*0|")
	if c.do("RANDOMKEY") == "$-1|" { // cachectl wait goes by it, and may be given a shard port
		t.Error("RANDOMKEY finds no key of other nodes")
	}
	c.want("FLUSHALL", "+OK|")
	nodes[0].client(t).want("DBSIZE", ":0|")

	// One that nobody serves holds up nobody who counts the keys of others.
	change(nodes, func(m *ring.Map) { m.Slots[0].Primary, m.Slots[0].Epoch = ring.None, m.Epoch })
	nodes[1].client(t).want("SET "+keyOn(1, 3, "k0")+" v", "+OK|")
	c.want("DBSIZE", ":0|")
	c.want("SCAN 0", "*2|$1|0|*0|")
	if addr, err = nodes[1].ListenShard("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	dialClient(t, addr.String()).want("DBSIZE", ":1|")
}

// TestClusterManager: a connection that begins as those of redis-cli --cluster do is asked for the node's own keys. Others that look at the cluster are not.
func TestClusterManager(t *testing.T) {
	slowUnderRace(t)
	nodes := startNodes(t, 2, 1)
	nodes[0].client(t).want("SET "+keyOn(1, 2, "there")+" v", "+OK|")
	c := nodes[0].client(t)
	c.do("INFO")
	c.do("CLUSTER NODES")
	c.want("DBSIZE", ":1|") // it is told of no shard port, and asks the others at their client ports
	nodes[0].setView(func(v *control.View) { v.Nodes[nodes[0].id] = control.NodeView{State: control.StateUp, ShardPort: 1} })
	for first, want := range map[string]string{
		"INFO,CLUSTER NODES":                           ":0|",
		"AUTH x,INFO,CLUSTER NODES":                    ":1|", // refused: redis-cli ends then
		"PING,INFO,CLUSTER NODES":                      ":1|",
		"INFO,PING,CLUSTER NODES":                      ":1|",
		"INFO,DBSIZE,CLUSTER NODES":                    ":1|",
		"INFO server,CLUSTER NODES":                    ":1|",
		"CLUSTER NODES":                                ":1|",
		"info,CLUSTER NODES":                           ":1|", // ioredis asks it on each connection
		"CLUSTER SLOTS":                                ":1|",
		"CLIENT SETINFO LIB-NAME x,INFO,CLUSTER NODES": ":1|",
	} {
		c := nodes[0].client(t)
		for line := range strings.SplitSeq(first, ",") {
			c.do(line)
		}
		if got := c.do("DBSIZE"); got != want {
			t.Errorf("DBSIZE after %s: %s, want %s", first, got, want)
		}
	}

	// It is for the next question only: a program that begins so, and keeps the connection, goes on seeing one cache.
	c = nodes[0].client(t)
	c.do("INFO")
	c.do("CLUSTER NODES")
	c.want("DBSIZE", ":0|")
	c.want("DBSIZE", ":1|")
	c.want("GET "+keyOn(1, 2, "there"), "$1|v|")
	c.want("DBSIZE", ":1|")

	// A SCAN is one of many: what it passes over the next ones do not find.
	c = nodes[0].client(t)
	c.do("INFO")
	c.do("CLUSTER NODES")
	if reply := c.do("SCAN 0 COUNT 100"); !strings.HasPrefix(reply, "*2|$1|0|*1|") {
		t.Errorf("SCAN after INFO and CLUSTER NODES: %s", reply)
	}
}

// shardClient is a new client of the node's shard port.
func (n *testNode) shardClient(t *testing.T) *tclient {
	t.Helper()
	addr, err := n.ListenShard("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return dialClient(t, addr.String())
}

// TestShardPortCountsOwnSubscribers: PUBSUB counts a subscriber at the shard port of its node, and at every client
// port.
func TestShardPortCountsOwnSubscribers(t *testing.T) {
	nodes := hearing(t, startNodes(t, 2, 1))
	sub := nodes[0].subscriber(t, "a")
	sub.do("PSUBSCRIBE p*")
	sub.do("SSUBSCRIBE s")
	own, other, plain := nodes[0].shardClient(t), nodes[1].shardClient(t), nodes[1].client(t)
	for line, want := range map[string][2]string{
		"PUBSUB NUMSUB a":      {"*2|$1|a|:1|", "*2|$1|a|:0|"},
		"PUBSUB SHARDNUMSUB s": {"*2|$1|s|:1|", "*2|$1|s|:0|"},
		"PUBSUB NUMPAT":        {":1|", ":0|"},
		"PUBSUB CHANNELS":      {"*1|$1|a|", "*0|"},
		"PUBSUB SHARDCHANNELS": {"*1|$1|s|", "*0|"},
	} {
		own.want(line, want[0])
		plain.want(line, want[0])
		other.want(line, want[1])
	}
	sub.want("RESET", "+RESET|")
	own.want("PUBSUB NUMPAT", ":0|")
}

// TestShardPortSendsOwnEvents: a subscriber at the shard port gets the keyspace events of that node, also those of a
// transaction, and every message that a client publishes. One at the client port gets everything.
func TestShardPortSendsOwnEvents(t *testing.T) {
	const channel = "__keyevent@0__:set"
	nodes := hearing(t, startNodes(t, 2, 1))
	var subs []*tclient
	for _, n := range nodes {
		command.SetNotifications(n.ks, n.news, n.log, "E$")
		c := n.shardClient(t)
		c.do("SUBSCRIBE " + channel)
		subs = append(subs, c)
	}
	plain, c := nodes[0].subscriber(t, channel), nodes[0].client(t)
	message := func(body string) string { return fmt.Sprintf("*3|$7|message|$18|%s|$%d|%s|", channel, len(body), body) }
	for i, sub := range subs {
		key := keyOn(i, 2, "k")
		c.want("SET "+key+" v", "+OK|")
		c.want("MULTI", "+OK|")
		c.want("SET "+key+" w", "+QUEUED|")
		c.want("EXEC", "*1|+OK|")
		for range 2 {
			plain.wantReply(message(key))
			sub.wantReply(message(key))
		}
	}
	c.want("PUBLISH "+channel+" end", ":3|")
	for _, sub := range append(subs, plain) {
		sub.wantReply(message("end"))
	}
}

// TestShardPortMonitorsOwnNode: MONITOR at the shard port shows the clients and scripts of that node.
func TestShardPortMonitorsOwnNode(t *testing.T) {
	nodes := hearing(t, startNodes(t, 2, 1))
	own := nodes[0].shardClient(t)
	own.want("MONITOR", "+OK|")
	all := nodes[0].monitor(t)
	other := nodes[1].client(t)
	other.send(encode("EVAL", "return redis.call('get', KEYS[1])", "1", keyOn(1, 2, "k")))
	other.wantReply("$-1|")
	all.reply() // EVAL
	all.reply() // its GET
	nodes[0].client(t).want("ECHO here", "$4|here|")
	if got := own.reply(); !strings.Contains(got, `"ECHO" "here"`) {
		t.Errorf("the monitor at the shard port got %q", got)
	}
}
