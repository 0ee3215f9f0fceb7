package node

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

func logAll(nodes []*testNode) {
	for _, nd := range nodes {
		nd.slow.Apply(slowlog.Settings{MaxLen: 10, EventsFrom: slowlog.Never})
	}
}

// TestClientOverTwoHops: the node that has run a slow request asks back along the whole way that the request has come.
func TestClientOverTwoHops(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	logAll(nodes)
	in := nodes[0].dialAs(t, nodes[1])
	in.ask(bus.Header{ID: 9, Hops: 1, Epoch: 1}, cmd("GET "+keyOn(2, 3, "k")))
	head := make([]byte, bus.HeaderSize)
	in.nc.SetDeadline(time.Now().Add(patience))
	if _, err := readFull(in.rd, head); err != nil {
		t.Fatal(err)
	}
	h, _, _ := bus.ParseHeader(head)
	if h.Type != bus.FrameWho || h.ID != 9 {
		t.Fatalf("the first frame is %+v", h)
	}
	in.nc.Write(bus.AppendClient(nil, h.Epoch, "10.0.0.1:5", "far"))
	if id, reply := in.answered(); id != 9 || !strings.HasPrefix(reply, "$-1") {
		t.Errorf("request %d is answered %q", id, reply)
	}
	waitFor(t, "the client's name", func() bool {
		list := nodes[2].slow.Before(slowlog.Newest, 1)
		return len(list) == 1 && list[0].Addr == "10.0.0.1:5" && list[0].Name == "far"
	})
}

// TestOldNodesAreNotAskedForClients: they would close the link.
func TestOldNodesAreNotAskedForClients(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	logAll(nodes)
	nodes[1].mu.Lock()
	nodes[1].level = feature.ClientLookup - 1
	nodes[1].mu.Unlock()
	nodes[0].client(t).want("GET "+keyOn(1, 2, "k"), "$-1|")
	if list := nodes[1].slow.Before(slowlog.Newest, 9); len(list) != 1 || list[0].Addr != slowlog.Unknown {
		t.Errorf("%+v", list)
	}
}

func TestVirtualPauseKeepsKeysThatExpire(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd := startNodes(t, 1, 1)[0]
		c := nd.client(t)
		c.send(cmd("SET k v PX 2000"), cmd("CLIENT PAUSE 3600000 WRITE"))
		c.wantReply("+OK|")
		c.wantReply("+OK|")
		later := time.Now().Add(2*time.Second + 5*roundEvery)
		waitFor(t, "some rounds of expiry after the key's time", func() bool { return time.Now().After(later) })
		if n := nd.ks.Stats().Expired; n != 0 {
			t.Errorf("%d keys have expired during the pause", n)
		}
		c.want("CLIENT UNPAUSE", "+OK|")
		waitFor(t, "the key to expire", func() bool { return nd.ks.Stats().Expired == 1 })
	})
}

// TestPauseHoldsLongValues: these take a way of their own, also to another node.
func TestPauseHoldsLongValues(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	c, w := nodes[0].client(t), nodes[0].client(t)
	for owner := range nodes {
		key := keyOn(owner, 2, "k")
		c.want("CLIENT PAUSE 3600000 WRITE", "+OK|")
		w.send(encode("SET", key, strings.Repeat("x", 8<<20)))
		waitFor(t, "the write to wait", func() bool { return strings.Contains(c.do("INFO clients"), "|blocked_clients:1|") })
		c.want("STRLEN "+key, ":0|")
		c.want("CLIENT UNPAUSE", "+OK|")
		w.wantReply("+OK|")
		c.want("STRLEN "+key, ":8388608|")
	}
}

func TestPauseGoesByScriptsInTransactions(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	c, w := nd.client(t), nd.client(t)
	queue := func(source string) {
		w.want("MULTI", "+OK|")
		w.send(eval(source, "k"))
		w.wantReply("+QUEUED|")
	}
	queue("#!lua flags=no-writes\nreturn 1")
	c.want("CLIENT PAUSE 3600000 WRITE", "+OK|")
	w.want("EXEC", "*1|:1|")
	c.want("CLIENT UNPAUSE", "+OK|")

	queue("return 2")
	c.want("CLIENT PAUSE 3600000 WRITE", "+OK|")
	w.send(cmd("EXEC"))
	waitFor(t, "EXEC to wait", func() bool { return strings.Contains(c.do("INFO clients"), "|blocked_clients:1|") })
	c.want("CLIENT UNPAUSE", "+OK|")
	w.wantReply("*1|:2|")
}

// TestPauseAwaitsTransactions: the owner never answers, so the pause has to wait for all of its second.
func TestPauseAwaitsTransactions(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, testSettings)
	links := nodes[1].play(t)
	peer := accept(t, links)
	nodes[0].waitLinks(t, 2)
	c, w := nodes[0].client(t), nodes[0].client(t)
	w.want("MULTI", "+OK|")
	w.want("SELECT 1", "+QUEUED|")
	w.want("SET "+keyOn(1, 2, "k")+" v", "+QUEUED|")
	w.send(cmd("EXEC"))
	peer.request()
	began := time.Now()
	if c.want("CLIENT PAUSE 3600000 WRITE", "+OK|"); time.Since(began) < time.Second {
		t.Errorf("OK has come after %v, while a transaction was under way", time.Since(began))
	}
}

// TestSlowLogOfValueThatIsGone: a long value is an argument while it lies in the keyspace, and the command itself may free it.
func TestSlowLogOfValueThatIsGone(t *testing.T) {
	heavy(t)
	nodes := startNodes(t, 2, 1)
	logAll(nodes)
	c := nodes[0].client(t)
	for owner, nd := range nodes {
		c.send(encode("SET", keyOn(owner, 2, "k"), strings.Repeat("x", 64<<20), "PXAT", "1"))
		c.wantReply("+OK|")
		if list := nd.slow.Before(slowlog.Newest, 1); len(list) != 1 || !strings.HasPrefix(string(list[0].Args[2]), strings.Repeat("x", slowlog.MaxArgBytes)) {
			t.Errorf("node %d has %+v", owner, list)
		}
	}
}

// TestPauseInTransaction: the pause holds back what follows its transaction, which keeps its order.
func TestPauseInTransaction(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	c, w := nd.client(t), nd.client(t)
	w.want("MULTI", "+OK|")
	w.want("SET k 1", "+QUEUED|")
	w.want("CLIENT PAUSE 3600000 WRITE", "+QUEUED|")
	w.send(cmd("EXEC"), cmd("INCR k"), cmd("GET k"))
	w.wantReply("*2|+OK|+OK|")
	c.want("GET k", "$1|1|")
	c.want("CLIENT UNPAUSE", "+OK|")
	w.wantReply(":2|")
	w.wantReply("$1|2|")
}

// TestSlowLogOfValueThatIsAnothers: between the end of a call and its entry, another loop may remove the key, and give its memory to another.
func TestSlowLogOfValueThatIsAnothers(t *testing.T) {
	nodes := startNodes(t, 1, 1)
	logAll(nodes)
	stats, args := nodes[0].usage.Commands.NewLoop(), [][]byte{[]byte("SET"), []byte("k"), []byte("mine")}
	row := nodes[0].opt.Table.Lookup(args)
	stats.Placed(row, args)
	copy(args[2], "ours")
	stats.Slow(row, args, 0)
	stats.Slow(row, [][]byte{args[0], args[1], []byte("next")}, 0)
	stats.TakeSlow().Name("", "")
	if list := nodes[0].slow.Before(slowlog.Newest, 2); len(list) != 2 || string(list[1].Args[2]) != "mine" || string(list[0].Args[2]) != "next" {
		t.Errorf("%+v", list)
	}
}
