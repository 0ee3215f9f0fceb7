package access

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const forever = request.Never / 2

func TestRevokedBeforeExec(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	throughEach(t, nodes, func(t *testing.T, nd *nodetest.Node, admin *nodetest.Client) {
		kept, lost := key(0, "ok-kept"), key(1, "ok-lost")
		c, watcher := login(t, nd), login(t, nd)
		watcher.Want("WATCH "+kept, "+OK|")
		for _, c := range []*nodetest.Client{c, watcher} {
			c.Want("MULTI", "+OK|")
			for _, line := range []string{"INCR " + lost, "SELECT 1", "INCR " + kept, "PUBLISH ok x", "PING"} {
				c.Want(line, "+QUEUED|")
			}
		}
		grant(t, nodes, "+@all -select ~ok-kept*")
		c.Want("EXEC", "*5|"+changed+"touch the specified keys|"+changed+"execute the command or subcommand|:1|"+
			changed+"access one of the channels used as arguments|+PONG|")
		watcher.Want("EXEC", "*-1|")
		admin.Want("MGET "+kept+" "+lost, "*2|$1|1|$-1|")
	})
}

func TestRevokedWhileBlocked(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 3, 2)
	throughEach(t, nodes, func(t *testing.T, nd *nodetest.Node, admin *nodetest.Client) {
		kept, lost := key(0, "ok-kept"), key(0, "ok-lost")
		grant(t, nodes, "+@all ~* &*")
		one, many, allowed := login(t, nd), login(t, nd), login(t, nd)
		one.Block(t, nodes[0], 1, "BLPOP "+lost+" 0")
		many.Block(t, nodes[0], 2, "BLPOP "+lost+" "+key(1, "ok-kept")+" 0")
		allowed.Block(t, nodes[0], 3, "BLPOP "+kept+" 0")
		grant(t, nodes, "+@all ~ok-kept*")
		admin.Want("RPUSH "+lost+" x", ":1|")
		admin.Want("RPUSH "+kept+" x", ":1|")
		one.WantReply(noKey)
		many.WantReply(noKey)
		wantIn(t, allowed.Reply(), kept)

		nodetest.WaitForWaiters(t, nodes[0], 0)
		one.Block(t, nodes[0], 1, "BLPOP "+kept+" 0")
		setUsers(t, append([]*nodetest.Node{nd}, nodes...)) // a primary that knows first sends NOPERM before the close
		admin.Want("RPUSH "+kept+" x", ":1|")
		one.WantClosed()
		many.WantClosed()
		admin.Want("EXISTS "+kept+" "+lost, ":2|")
	})
}

func TestRevokedWhileSubscribed(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.WaitForBrokers(t, nodetest.Start(t, 3, 2))
	throughEach(t, nodes, func(t *testing.T, nd *nodetest.Node, admin *nodetest.Client) {
		var losers []*nodetest.Client
		for _, line := range []string{"SUBSCRIBE ok-lost", "SSUBSCRIBE ok-lost", "PSUBSCRIBE ok*"} {
			c := login(t, nd)
			wantIn(t, c.Do(line), "subscribe")
			losers = append(losers, c)
		}
		allowed, monitor := login(t, nd), login(t, nd)
		wantIn(t, allowed.Do("SUBSCRIBE ok1"), "subscribe")
		monitor.Want("MONITOR", "+OK|")
		grant(t, nodes, "&ok?") // matches the text "ok*", but a pattern must be listed literally
		admin.Do("PUBLISH ok-lost x")
		admin.Do("PUBLISH ok1 x")
		for _, c := range append(losers, monitor) {
			c.WantClosed()
		}
		allowed.WantReply(nodetest.Push("*", "message", "ok1", "x"))
	})
}

// The node has never had a lease. Without users, it would forward these commands.
func TestHeldWithoutALease(t *testing.T) {
	nodes := nodetest.StartWith(t, 3, 3, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].Lease = 0 })
	grant(t, nodes, "+@all ~* &*")
	k := key(1, "k")
	var clients []*nodetest.Client
	for _, line := range []string{
		"SET " + k + " v", "MGET " + k + " " + key(2, "k"), "RENAME " + k + " " + key(2, "k"), "EVAL return 1 " + k,
		"PUBLISH " + k + " x", "SUBSCRIBE " + k, "MONITOR", "KEYS *",
		"MSET " + k + " v " + key(2, "k") + " v", "DEL " + k + " " + key(2, "k"), "FLUSHALL", "BLPOP " + k + " " + key(2, "k") + " 0",
		"ACL SETUSER app +@all", "ACL DELUSER other", "ACL LOAD", "CONFIG SET timeout 0 RequirePass mine", "FUNCTION FLUSH", "CLUSTER VIEW key {}",
	} {
		c := login(t, nodes[0])
		c.Send(nodetest.Cmd(line))
		clients = append(clients, c)
		nodetest.WaitForHeld(t, nodes[0], 0, int64(len(clients)))
	}
	grant(t, nodes, "")
	nodes[0].SetLease(forever)
	for _, c := range clients {
		wantIn(t, c.Reply(), "-NOPERM")
	}
}

// failOver moves all slots of node 2, which is a fake that has read a request on link, to node to.
func failOver(nodes []*nodetest.Node, link *nodetest.PeerConn, to ring.Index) {
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for slot := 2; slot < ring.Slots; slot += 3 {
			m.Slots[slot].Primary = to
		}
	})
	link.Conn.Close()
}

// startWithFakePrimary starts nodes 0 and 1. It returns a client of node 0, and that node's link to the fake node 2.
func startWithFakePrimary(t *testing.T) ([]*nodetest.Node, *nodetest.Client, *nodetest.PeerConn) {
	t.Helper()
	var links <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 3, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { links = nodes[2].FakePeer(t) })
	link := nodetest.AwaitPeer(t, nodes[0], links, nodes[2])
	nodes[1].Serve(t, 1, nodetest.DefaultSettings())
	nodes[0].WaitForPeers(t, 2)
	grant(t, nodes[:2], "+@all ~ok*")
	return nodes[:2], login(t, nodes[0]), link
}

func TestRevokedBeforeARetry(t *testing.T) {
	nodetest.Raced(t)
	nodes, c, link := startWithFakePrimary(t)
	c.Send(nodetest.Cmd("GET "+key(2, "ok-a")), nodetest.Cmd("MGET "+key(0, "ok")+" "+key(2, "ok-b")), nodetest.Cmd("SET "+key(2, "ok-c")+" v"))
	for range 3 {
		link.ReadRequest()
	}
	grant(t, nodes, "+@all")
	failOver(nodes, link, 1)
	c.WantReply(noKey)
	c.WantReply(noKey)
	c.WantReply("-" + request.ErrLostWrite + "|")
	nodes[0].Client(t).Want("EXISTS "+key(2, "ok-c"), ":0|")
}
