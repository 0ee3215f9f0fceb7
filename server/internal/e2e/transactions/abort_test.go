package transactions

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/resp"
)

// Aborted transactions and scripts must not report results that were rolled back, and must not keep running.

const execAborted = "-EXECABORT Transaction discarded because of: "

// waitUnlocked waits until no slot is locked.
func waitUnlocked(t *testing.T, nodes []*nodetest.Node) {
	t.Helper()
	for _, nd := range nodes {
		nodetest.WaitFor(t, "the slots to be free", func() bool { return !nd.Keyspace.AnyTxnLocked() })
	}
}

// TestKillInTransaction checks that SCRIPT KILL rolls back the enclosing transaction, and that EXEC reports the abort.
func TestKillInTransaction(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 2, 1)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c, admin := nodes[0].Client(t), nodes[0].Client(t)
	c.SendRawMulti(nodetest.Cmd("INCR "+a), nodetest.Eval("while true do end", a), nodetest.Cmd("INCR "+b))
	nodetest.WaitFor(t, "the script to be killed", func() bool { return admin.Do("SCRIPT KILL") == "+OK|" })
	if got := c.Reply(); !strings.HasPrefix(got, execAborted+"ERR Script killed") {
		t.Errorf("EXEC answers %q", got)
	}
	c.Want("MGET "+a+" "+b, "*2|$-1|$-1|")
}

// TestKillWhileScriptWaits kills a script that is only waiting for a participant.
func TestKillWhileScriptWaits(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 1, nodetest.DefaultSettings())
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c, admin := nodes[0].Client(t), nodes[0].Client(t)
	for _, source := range []string{"return redis.call('incr', KEYS[2])", "redis.pcall('incr', KEYS[2]) return 1", "return 1"} {
		nodes[1].SetLease(0) // the participant stops responding
		c.Send(nodetest.Eval(source, a, b))
		nodetest.WaitFor(t, "the script to be killed", func() bool { return admin.Do("SCRIPT KILL") == "+OK|" })
		nodes[1].SetLease(1 << 62)
		if got := c.Reply(); !strings.Contains(got, "killed") && source != "return 1" {
			t.Errorf("%s: got %q", source, got)
		}
		c.Want("GET "+b, "$-1|")
	}
}

// TestParticipantOutOfMemory has a full participant reject a later write, which Redis would allow. All writes must roll
// back.
func TestParticipantOutOfMemory(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	c := nodes[0].Client(t)
	c.Want("SET "+b+" 10", "+OK|")
	fillNode(nodes[1])
	check := func(what, reply string) {
		t.Helper()
		if got := c.Reply(); !strings.HasPrefix(got, reply) {
			t.Errorf("%s: got %q, want %q", what, got, reply)
		}
		c.Want("MGET "+a+" "+b, "*2|$2|10|$2|10|")
		c.Want("SET "+a+" 10", "+OK|")
	}
	c.Want("SET "+a+" 10", "+OK|")
	c.Send(nodetest.Eval("redis.call('decr', KEYS[1]) return redis.call('incr', KEYS[2])", a, b))
	check("a script", "-"+resp.ErrOOM)
	c.SendRawMulti(nodetest.Cmd("DECR "+a), nodetest.Eval("return 1", a), nodetest.Cmd("INCR "+b))
	check("a transaction", execAborted+resp.ErrOOM)
	c.SendRawMulti(nodetest.Cmd("INCR "+b), nodetest.Eval("return 1", a), nodetest.Cmd("DECR "+a))
	check("a transaction that begins with that write", execAborted+resp.ErrOOM)
	c.Send(nodetest.Eval("return type(redis.pcall('incr', KEYS[2]).err)", a, b))
	check("a script that has not written, and goes on", "$6|string|")
}

// TestNoRestartAfterLostLease fails a request because its coordinator has no lease for --hold. It must not restart when
// the lease returns: no client would wait for it, and a script could not be killed.
func TestNoRestartAfterLostLease(t *testing.T) {
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	for name, send := range map[string]func(*nodetest.Client){
		"transaction": func(c *nodetest.Client) { c.SendRawMulti(nodetest.Cmd("INCR "+a), nodetest.Cmd("INCR "+b)) },
		"script":      func(c *nodetest.Client) { c.Send(nodetest.Eval("while true do redis.call('incr', KEYS[2]) end", a, b)) },
	} {
		t.Run(name, func(t *testing.T) {
			nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 1, nodetest.DefaultSettings())
			c := nodes[0].Client(t)
			nodes[1].SetLease(0) // the participant stops responding
			send(c)
			nodetest.WaitFor(t, "the transaction to begin", nodes[0].Keyspace.AnyTxnLocked)
			nodes[0].SetLease(0)
			nodes[0].SetHold(50 * time.Millisecond)
			if got := c.Reply(); got[0] != '-' {
				t.Fatalf("got %q", got)
			}
			nodes[0].SetHold(nodetest.DefaultSettings().Hold)
			nodes[0].SetLease(1 << 62)
			waitUnlocked(t, nodes[:1])
			nodes[1].SetLease(1 << 62)
			c.Want("MGET "+a+" "+b, "*2|$-1|$-1|")
			waitUnlocked(t, nodes)
		})
	}
}

// TestVirtualInDoubtRetryTimesOut kills the coordinator after all prepares, and silences the participant beyond --hold.
// The error must say that the outcome is unknown, since clients retry after CLUSTERDOWN.
func TestVirtualInDoubtRetryTimesOut(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		l, keys := layout{primary: [2]ring.Index{0, 2}, replica: [2]ring.Index{1, 0}}, [2]string{"from", "to"}
		nodes, proxies := startProxied(t, l, keys, nodetest.ShortNodeTimeout)
		c := nodes[1].Client(t)
		c.Want("MSET from 5 to 5", "+OK|")
		proxies[0].allow(-1)
		proxies[1].allow(0)
		c.SendRawMulti(nodetest.Cmd("DECR from"), nodetest.Cmd("INCR to"))
		nodetest.WaitFor(t, "the prepare records", func() bool { return proxies[0].passed() >= 2 && proxies[1].isCut() })
		nodes[2].SetLease(0)
		killFirst(nodes, proxies, l, keys)
		nodetest.ChangeMap(nodes[1:], func(m *ring.Map) { e := &m.Slots[nodetest.SlotOf("to")]; e.ReplicaCount, e.InSync = 0, 0 })
		nodetest.WaitFor(t, "the request to be at its new coordinator", func() (is bool) {
			nodetest.OnLoop(t, nodes[1].Loops[0], func() { is = nodes[1].Loops[0].Driver.InFlight() > 0 })
			return is
		})
		nodes[1].SetHold(50 * time.Millisecond)
		c.WantReply("-" + request.ErrLostWrite + "|")
		nodes[1].SetHold(nodetest.DefaultSettings().Hold)
		nodes[2].SetLease(1 << 62)
		if got := c.Multi("GET from", "GET to"); got != "*2|$1|4|$1|6|" && got != "*2|$1|5|$1|5|" {
			t.Errorf("the keys are %q", got)
		}
	})
}

// killCoordinator has a client of node 1 send a request on "from" and "to", which hold 5. The coordinator dies after
// all prepares, or before any. Both slots end up without replicas, and node 2, the primary of "to", has no lease.
func killCoordinator(t *testing.T, minReplicas int, prepared bool, send func(c *nodetest.Client, coordinator *nodetest.Node)) ([]*nodetest.Node, *nodetest.Client) {
	t.Helper()
	l, keys := layout{primary: [2]ring.Index{0, 2}, replica: [2]ring.Index{1, 0}}, [2]string{"from", "to"}
	nodes, proxies := startProxied(t, l, keys, nodetest.ShortNodeTimeout)
	c := nodes[1].Client(t)
	c.Want("MSET from 5 to 5", "+OK|")
	set := nodetest.DefaultSettings()
	set.MinReplicas = minReplicas
	for _, nd := range nodes {
		nd.Apply(set)
	}
	if prepared {
		proxies[0].allow(-1)
		proxies[1].allow(0)
		send(c, nodes[0])
		nodetest.WaitFor(t, "the prepare records", func() bool { return proxies[0].passed() >= 2 && proxies[1].isCut() })
		nodes[2].SetLease(0)
	} else {
		nodes[2].SetLease(0)
		send(c, nodes[0])
		nodetest.WaitFor(t, "the transaction to begin", nodes[0].Keyspace.AnyTxnLocked)
	}
	killFirst(nodes, proxies, l, keys)
	nodetest.ChangeMap(nodes[1:], func(m *ring.Map) { e := &m.Slots[nodetest.SlotOf("to")]; e.ReplicaCount, e.InSync = 0, 0 })
	return nodes, c
}

// TestKillOfRetry kills the retry of a script whose coordinator died after preparing. The client must not be told that
// the script was rolled back.
func TestKillOfRetry(t *testing.T) {
	const source = "if redis.call('cluster', 'myid') ~= '%s' then while true do end end redis.call('decr', KEYS[1]) return redis.call('incr', KEYS[2])"
	nodes, c := killCoordinator(t, 0, true, func(c *nodetest.Client, coordinator *nodetest.Node) {
		id := strings.Split(coordinator.Client(t).Do("CLUSTER MYID"), "|")[1]
		c.Send(nodetest.Eval(fmt.Sprintf(source, id), "from", "to"))
	})
	admin := nodes[1].Client(t)
	nodetest.WaitFor(t, "the retry to be killed", func() bool { return admin.Do("SCRIPT KILL") == "+OK|" })
	nodes[1].SetHold(50 * time.Millisecond)
	c.WantReply("-" + request.ErrLostWrite + "|")
	nodes[1].SetHold(nodetest.DefaultSettings().Hold)
	nodes[2].SetLease(1 << 62)
	if got := c.Multi("GET from", "GET to"); got != "*2|$1|4|$1|6|" && got != "*2|$1|5|$1|5|" {
		t.Errorf("the keys are %q", got)
	}
}

// TestRetryLacksReplicas has the coordinator's death violate min-replicas-to-write. A committed transaction must get
// its reply, and any other must have no effect.
func TestRetryLacksReplicas(t *testing.T) {
	for name, second := range map[string]string{"commands": nodetest.Cmd("INCR to"), "script": nodetest.Eval("return redis.call('incr', KEYS[1])", "to")} {
		for _, prepared := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", prepared), func(t *testing.T) {
				nodes, c := killCoordinator(t, 1, prepared, func(c *nodetest.Client, _ *nodetest.Node) { c.SendRawMulti(nodetest.Cmd("DECR from"), second) })
				nodes[2].SetLease(1 << 62)
				reply, keys := c.Reply(), c.Multi("GET from", "GET to")
				done, refused := reply == "*2|:4|:6|" && keys == "*2|$1|4|$1|6|", reply == "-"+resp.ErrNoReplicas+"|" && keys == "*2|$1|5|$1|5|"
				if !refused && (!prepared || !done) {
					t.Errorf("the reply is %q, and the keys are %q", reply, keys)
				}
			})
		}
	}
}

// TestWriteBehindLongReply has a cross-node write whose internal read is refused because the reply is too long. The
// whole transaction must abort.
func TestWriteBehindLongReply(t *testing.T) {
	c := startWithLongReply(t, 1500)[0].Client(t)
	long, n, list, set, free := nodetest.KeyOn(0, 2, "long"), nodetest.KeyOn(1, 2, "n"), nodetest.KeyOn(0, 2, "list"), nodetest.KeyOn(0, 2, "set"), nodetest.KeyOn(0, 2, "free")
	word, other := nodetest.KeyOn(1, 2, "word"), nodetest.KeyOn(1, 2, "other")
	c.Want("MSET "+long+" "+strings.Repeat("x", 2000)+" "+word+" x", "+OK|")
	c.Want("RPUSH "+list+" x", ":1|")
	c.Want("SADD "+set+" x", ":1|")
	for _, write := range []string{
		"LMOVE " + list + " " + other + " LEFT LEFT", "SMOVE " + set + " " + other + " x", "RENAMENX " + word + " " + free, "LMPOP 2 " + list + " " + other + " LEFT",
	} {
		if got := c.Multi("GET "+long, "INCR "+n, write); got != execAborted+command.ErrLongTransaction+"|" {
			t.Errorf("%s: the reply ends with %q", write, got[max(0, len(got)-90):])
		}
		c.Want("DEL "+n, ":0|")
	}
}
