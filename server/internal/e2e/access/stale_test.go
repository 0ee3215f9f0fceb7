package access

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// The client's node, 0, never learns of the change, and so cancels nothing.
func TestPrimaryRefusesRevokedWaiters(t *testing.T) {
	nodes := nodetest.Start(t, 3, 2)
	grant(t, nodes, "+@all ~*")
	admin, list, stream, kept := nodes[1].Client(t), key(1, "list"), key(1, "stream"), key(1, "ok")
	pop, read, allowed := login(t, nodes[0]), login(t, nodes[0]), login(t, nodes[0])
	pop.Block(t, nodes[1], 1, "BLPOP "+list+" 0")
	read.Block(t, nodes[1], 2, "XREAD BLOCK 0 STREAMS "+stream+" "+key(2, "ok")+" 0 0")
	allowed.Block(t, nodes[1], 3, "BLPOP "+kept+" "+key(2, "ok")+" 0")
	grant(t, nodes[1:], "+@all ~ok*")
	admin.Want("RPUSH "+list+" x", ":1|")
	admin.Want("XADD "+stream+" 1-1 f v", "$3|1-1|")
	admin.Want("RPUSH "+kept+" x", ":1|")
	pop.WantReply(noKey)
	read.WantReply(noKey)
	wantIn(t, allowed.Reply(), kept)
	admin.Want("LPOP "+list, "$1|x|")
	pop.Want("BLPOP "+list+" 0", noKey) // as if it had been in transit during the change
}

func TestMessagesWaitForALease(t *testing.T) {
	for name, end := range map[string]func(*testing.T, []*nodetest.Node){
		"unchanged": nil,
		"deleted":   func(t *testing.T, nodes []*nodetest.Node) { t.Helper(); setUsers(t, nodes) },
		"reduced":   func(t *testing.T, nodes []*nodetest.Node) { t.Helper(); grant(t, nodes, "") },
		"timed out": func(_ *testing.T, nodes []*nodetest.Node) { nodes[0].SetHold(time.Nanosecond) },
	} {
		t.Run(name, func(t *testing.T) {
			nodes := nodetest.WaitForBrokers(t, nodetest.Start(t, 3, 1))
			nd, channel := nodes[0], key(1, "channel")
			grant(t, nodes, "+@all &*")
			subscriber, leaver, monitor, probe := login(t, nd), login(t, nd), login(t, nd), nd.Client(t)
			wantIn(t, subscriber.Do("SUBSCRIBE "+channel), "subscribe")
			wantIn(t, leaver.Do("SUBSCRIBE "+channel), "subscribe")
			monitor.Want("MONITOR", "+OK|")
			nd.SetLease(0)
			probe.Want("PING", "+PONG|")
			nodes[1].Client(t).Want("PUBLISH "+channel+" x", ":2|")
			wantIn(t, probe.Do("UNSUBSCRIBE"), "unsubscribe") // answered after earlier messages are delivered
			leaver.SendAndWaitForRead(t, nd, nodetest.Cmd("RESET"))
			if end != nil {
				end(t, nodes)
				subscriber.WantClosed()
				leaver.WantClosed()
				monitor.WantClosed()
				return
			}
			nd.SetLease(forever)
			subscriber.WantReply(nodetest.Push("*", "message", channel, "x"))
			leaver.WantReply(nodetest.Push("*", "message", channel, "x"))
			leaver.WantReply("+RESET|")
			wantIn(t, monitor.Reply(), "PING")
		})
	}
}

func TestInvalidationsDoNotWaitForALease(t *testing.T) {
	nodes := nodetest.WaitForBrokers(t, nodetest.Start(t, 3, 1))
	setUsers(t, nodes)
	k, admin := key(1, "k"), nodes[1].Client(t)
	c := nodes[0].TrackingClient(t, "BCAST")
	wantIn(t, c.Do("SUBSCRIBE "+k), "subscribe")
	nodes[0].SetLease(0)
	nodes[0].SetHold(time.Hour)
	wantIn(t, c.Reply(), "invalidate")
	admin.Want("PUBLISH "+k+" x", ":1|")
	admin.Want("SET "+k+" v", "+OK|")
	c.WantClosed()
}

func TestRevokedWhileACrossNodePopIsHeld(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	grant(t, nodes, "+@all ~*")
	c, admin, list := login(t, nodes[0]), nodes[1].Client(t), key(1, "list")
	c.Block(t, nodes[1], 1, "BLPOP "+list+" "+key(2, "list")+" 0")
	nodes[0].SetLease(0)
	admin.Want("RPUSH "+list+" x", ":1|")
	nodetest.WaitForHeld(t, nodes[0], 1, 0)
	grant(t, nodes, "+@all")
	nodes[0].SetLease(forever)
	c.WantReply(noKey)
	admin.Want("LLEN "+list, ":1|")
}

// A node without a lease accepts a password that the cluster has removed. Nothing that it holds for that login may run.
func TestHeldForARemovedPassword(t *testing.T) {
	for _, line := range []string{"FUNCTION FLUSH", "ACL SETUSER app >mine", "SET " + key(1, "k") + " v", "MGET " + key(1, "k") + " " + key(2, "k")} {
		nodes := nodetest.Start(t, 3, 1)
		nd := nodes[0]
		grant(t, nodes, "+@all ~* &*")
		nd.SetLease(0)
		direct, queued := login(t, nd), login(t, nd)
		queued.Want("MULTI", "+OK|")
		queued.Want(line, "+QUEUED|")
		queued.Send(nodetest.Cmd("EXEC"))
		direct.Send(nodetest.Cmd(line))
		nodetest.WaitFor(t, "both to be held", func() bool { return nd.Count(stats.Holding)+nd.Count(stats.Parked) == 2 })
		grant(t, nodes, "+@all ~* &* >new <secret")
		nd.SetLease(forever)
		direct.WantClosed()
		queued.WantClosed()
		nd.Client(t).Want("DBSIZE", ":0|")
	}
}

// Without a lease, a client may repair its node, but not change the cluster.
func TestAdministrationWithoutALease(t *testing.T) {
	nodes := nodetest.Start(t, 1, 1)
	c := nodes[0].Client(t)
	nodes[0].SetHold(time.Nanosecond)
	nodes[0].SetLease(0)
	check := func(held bool, lines ...string) {
		t.Helper()
		for _, line := range lines {
			if got := c.Do(line); strings.HasPrefix(got, "-CLUSTERDOWN") != held {
				t.Errorf("%s: got %q", line, got)
			}
		}
	}
	check(true, "ACL SETUSER app", "ACL DELUSER app", "ACL LOAD") // the node may have missed the first users
	check(false, "SCRIPT FLUSH", "CLIENT PAUSE 0", "CONFIG SET slowlog-max-len 1")
	setUsers(t, nodes)
	check(true, "CLUSTER HANDOVER id", "CLUSTER DRAIN id", "CLUSTER UNDRAIN id", "CLUSTER FORGET id", "CLUSTER ADMIN Forget id",
		"CLUSTER REBALANCE START", "CLUSTER REBALANCE CANCEL", "CLIENT PAUSE 0", "SCRIPT FLUSH", "ACL LOG RESET",
		"CONFIG SET replicas 0", "CONFIG SET loglevel debug maxmemory-policy allkeys-lru")
	check(false, "CLUSTER STATUS", "CLUSTER RECOVER PLAN", "CLUSTER REBALANCE STATUS", "CLUSTER ADMIN MYID", "CLIENT KILL ID 99",
		"ACL LOG", "CONFIG SET LogLevel debug tls-cluster optional")
}
