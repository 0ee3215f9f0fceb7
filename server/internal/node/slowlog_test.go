package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

func logAll(nodes []*nodetest.Node) {
	for _, nd := range nodes {
		nd.SlowLog.Apply(slowlog.Settings{MaxLen: [slowlog.Kinds]int{slowlog.Slow: 10}, EventThreshold: slowlog.Never})
	}
}

// TestClientOverTwoHops checks that the slow log finds a request's client across two forwarding hops.
func TestClientOverTwoHops(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	logAll(nodes)
	in := nodes[0].DialPeer(t, nodes[1])
	in.SendRequest(bus.Header{ID: 9, Hops: 1, Epoch: 1}, nodetest.Cmd("GET "+nodetest.KeyOn(2, 3, "k")))
	head := make([]byte, bus.HeaderSize)
	in.Conn.SetDeadline(time.Now().Add(nodetest.Timeout))
	if _, err := nodetest.ReadFull(in.Reader, head); err != nil {
		t.Fatal(err)
	}
	h, _, _ := bus.ParseHeader(head)
	if h.Type != bus.FrameClientQuery || h.ID != 9 {
		t.Fatalf("the first frame is %+v", h)
	}
	in.Conn.Write(bus.AppendClient(nil, h.Epoch, "10.0.0.1:5", "far"))
	if id, reply := in.ReadReply(); id != 9 || !strings.HasPrefix(reply, "$-1") {
		t.Errorf("request %d is answered %q", id, reply)
	}
	nodetest.WaitFor(t, "the client's name", func() bool {
		list := nodes[2].SlowLog.Before(slowlog.Slow, slowlog.Newest, 1)
		return len(list) == 1 && list[0].Addr == "10.0.0.1:5" && list[0].Name == "far"
	})
}

// TestOldNodesAreNotAskedForClients checks that no client lookup goes to an old node, which would close the link.
func TestOldNodesAreNotAskedForClients(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	logAll(nodes)
	nodes[1].Mu.Lock()
	nodes[1].ProtocolLevel = feature.ClientLookup - 1
	nodes[1].Mu.Unlock()
	nodes[0].Client(t).Want("GET "+nodetest.KeyOn(1, 2, "k"), "$-1|")
	if list := nodes[1].SlowLog.Before(slowlog.Slow, slowlog.Newest, 9); len(list) != 1 || list[0].Addr != slowlog.Unknown {
		t.Errorf("%+v", list)
	}
}

func TestVirtualPauseKeepsKeysThatExpire(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		c := nd.Client(t)
		c.Send(nodetest.Cmd("SET k v PX 2000"), nodetest.Cmd("CLIENT PAUSE 3600000 WRITE"))
		c.WantReply("+OK|")
		c.WantReply("+OK|")
		later := time.Now().Add(2*time.Second + 5*node.MaintenanceInterval)
		nodetest.WaitFor(t, "some rounds of expiry after the key's time", func() bool { return time.Now().After(later) })
		if n := nd.Keyspace.Stats().Expired; n != 0 {
			t.Errorf("%d keys have expired during the pause", n)
		}
		c.Want("CLIENT UNPAUSE", "+OK|")
		nodetest.WaitFor(t, "the key to expire", func() bool { return nd.Keyspace.Stats().Expired == 1 })
	})
}

// TestPauseHoldsLongValues checks that CLIENT PAUSE covers the separate path of large values, local and forwarded.
func TestPauseHoldsLongValues(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	c, w := nodes[0].Client(t), nodes[0].Client(t)
	for primary := range nodes {
		key := nodetest.KeyOn(primary, 2, "k")
		c.Want("CLIENT PAUSE 3600000 WRITE", "+OK|")
		w.Send(nodetest.Encode("SET", key, strings.Repeat("x", 8<<20)))
		nodetest.WaitFor(t, "the write to wait", func() bool { return strings.Contains(c.Do("INFO clients"), "|blocked_clients:1|") })
		c.Want("STRLEN "+key, ":0|")
		c.Want("CLIENT UNPAUSE", "+OK|")
		w.WantReply("+OK|")
		c.Want("STRLEN "+key, ":8388608|")
	}
}

func TestPauseHonorsScriptFlagsInTransactions(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, w := nd.Client(t), nd.Client(t)
	queue := func(source string) {
		w.Want("MULTI", "+OK|")
		w.Send(nodetest.Eval(source, "k"))
		w.WantReply("+QUEUED|")
	}
	queue("#!lua flags=no-writes\nreturn 1")
	c.Want("CLIENT PAUSE 3600000 WRITE", "+OK|")
	w.Want("EXEC", "*1|:1|")
	c.Want("CLIENT UNPAUSE", "+OK|")

	queue("return 2")
	c.Want("CLIENT PAUSE 3600000 WRITE", "+OK|")
	w.Send(nodetest.Cmd("EXEC"))
	nodetest.WaitFor(t, "EXEC to wait", func() bool { return strings.Contains(c.Do("INFO clients"), "|blocked_clients:1|") })
	c.Want("CLIENT UNPAUSE", "+OK|")
	w.WantReply("*1|:2|")
}

// TestPauseAwaitsTransactions has a primary that never replies, so CLIENT PAUSE must wait its full second.
func TestPauseAwaitsTransactions(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.DefaultSettings())
	links := nodes[1].FakePeer(t)
	peer := nodetest.AcceptPeer(t, links)
	nodes[0].WaitForPeers(t, 2)
	c, w := nodes[0].Client(t), nodes[0].Client(t)
	w.Want("MULTI", "+OK|")
	w.Want("SELECT 1", "+QUEUED|")
	w.Want("SET "+nodetest.KeyOn(1, 2, "k")+" v", "+QUEUED|")
	w.Send(nodetest.Cmd("EXEC"))
	peer.ReadRequest()
	began := time.Now()
	if c.Want("CLIENT PAUSE 3600000 WRITE", "+OK|"); time.Since(began) < time.Second {
		t.Errorf("OK has come after %v, while a transaction was under way", time.Since(began))
	}
}

// TestSlowLogOfFreedValue logs a large argument that lives in keyspace memory, which the command itself frees.
func TestSlowLogOfFreedValue(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.Start(t, 2, 1)
	logAll(nodes)
	c := nodes[0].Client(t)
	for primary, nd := range nodes {
		c.Send(nodetest.Encode("SET", nodetest.KeyOn(primary, 2, "k"), strings.Repeat("x", 64<<20), "PXAT", "1"))
		c.WantReply("+OK|")
		if list := nd.SlowLog.Before(slowlog.Slow, slowlog.Newest, 1); len(list) != 1 || !strings.HasPrefix(string(list[0].Args[2]), strings.Repeat("x", slowlog.MaxArgBytes)) {
			t.Errorf("node %d has %+v", primary, list)
		}
	}
}

// TestPauseInTransaction checks that a pause inside MULTI holds the commands after EXEC, and keeps their order.
func TestPauseInTransaction(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, w := nd.Client(t), nd.Client(t)
	w.Want("MULTI", "+OK|")
	w.Want("SET k 1", "+QUEUED|")
	w.Want("CLIENT PAUSE 3600000 WRITE", "+QUEUED|")
	w.Send(nodetest.Cmd("EXEC"), nodetest.Cmd("INCR k"), nodetest.Cmd("GET k"))
	w.WantReply("*2|+OK|+OK|")
	c.Want("GET k", "$1|1|")
	c.Want("CLIENT UNPAUSE", "+OK|")
	w.WantReply(":2|")
	w.WantReply("$1|2|")
}

// TestSlowLogOfReusedValue overwrites an argument's memory before it is logged, as another loop could.
func TestSlowLogOfReusedValue(t *testing.T) {
	nodes := nodetest.Start(t, 1, 1)
	logAll(nodes)
	stats, args := nodes[0].Stats.Commands.NewLoop(), [][]byte{[]byte("SET"), []byte("k"), []byte("mine")}
	row := nodes[0].Options.Table.Lookup(args)
	stats.BeginInPlace(row, args)
	copy(args[2], "ours")
	stats.LogIfSlow(row, args, 0)
	stats.LogIfSlow(row, [][]byte{args[0], args[1], []byte("next")}, 0)
	stats.TakeSlowClient().Identify("", "")
	if list := nodes[0].SlowLog.Before(slowlog.Slow, slowlog.Newest, 2); len(list) != 2 || string(list[1].Args[2]) != "mine" || string(list[0].Args[2]) != "next" {
		t.Errorf("%+v", list)
	}
}
