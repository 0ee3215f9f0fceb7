package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// Transactions and scripts that are cut short. Their reply must not tell of anything that is taken back, and nothing of them may go on.

const execAborted = "-EXECABORT Transaction discarded because of: "

// sendEncoded sends a transaction of encoded commands, and reads all replies but that to EXEC.
func (c *tclient) sendEncoded(raw ...string) {
	c.tb.Helper()
	c.send(cmd("MULTI"), strings.Join(raw, ""), cmd("EXEC"))
	c.wantReply("+OK|")
	for range raw {
		c.wantReply("+QUEUED|")
	}
}

// waitFree returns once no transaction has a slot.
func waitFree(t *testing.T, nodes []*testNode) {
	t.Helper()
	for _, nd := range nodes {
		waitFor(t, "the slots to be free", func() bool { return !nd.ks.AnyTaken() })
	}
}

// TestKillInTransaction: SCRIPT KILL takes back the whole transaction of the script. So its other commands must not be answered as if they were done.
func TestKillInTransaction(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	c, admin := nodes[0].client(t), nodes[0].client(t)
	c.sendEncoded(cmd("INCR "+a), eval("while true do end", a), cmd("INCR "+b))
	waitFor(t, "the script to be killed", func() bool { return admin.do("SCRIPT KILL") == "+OK|" })
	if got := c.reply(); !strings.HasPrefix(got, execAborted+"ERR Script killed") {
		t.Errorf("EXEC answers %q", got)
	}
	c.want("MGET "+a+" "+b, "*2|$-1|$-1|")
}

// TestKillWhileScriptWaits kills a script that waits for an owner, and has nothing else left to do.
func TestKillWhileScriptWaits(t *testing.T) {
	nodes := startImpatient(t, 2, 2, 1, testSettings)
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	c, admin := nodes[0].client(t), nodes[0].client(t)
	for _, source := range []string{"return redis.call('incr', KEYS[2])", "redis.pcall('incr', KEYS[2]) return 1", "return 1"} {
		nodes[1].setLease(0) // it does not answer
		c.send(eval(source, a, b))
		waitFor(t, "the script to be killed", func() bool { return admin.do("SCRIPT KILL") == "+OK|" })
		nodes[1].setLease(1 << 62)
		if got := c.reply(); !strings.Contains(got, "killed") && source != "return 1" {
			t.Errorf("%s: got %q", source, got)
		}
		c.want("GET "+b, "$-1|")
	}
}

// TestOwnerWithoutMemory: an owner refuses a write of a script, or of a transaction with a script, when others have been done. Redis would not refuse that one. None remains.
func TestOwnerWithoutMemory(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	c := nodes[0].client(t)
	c.want("SET "+b+" 10", "+OK|")
	fillNode(nodes[1])
	check := func(what, reply string) {
		t.Helper()
		if got := c.reply(); !strings.HasPrefix(got, reply) {
			t.Errorf("%s: got %q, want %q", what, got, reply)
		}
		c.want("MGET "+a+" "+b, "*2|$2|10|$2|10|")
		c.want("SET "+a+" 10", "+OK|")
	}
	c.want("SET "+a+" 10", "+OK|")
	c.send(eval("redis.call('decr', KEYS[1]) return redis.call('incr', KEYS[2])", a, b))
	check("a script", "-"+resp.ErrOOM)
	c.sendEncoded(cmd("DECR "+a), eval("return 1", a), cmd("INCR "+b))
	check("a transaction", execAborted+resp.ErrOOM)
	c.sendEncoded(cmd("INCR "+b), eval("return 1", a), cmd("DECR "+a))
	check("a transaction that begins with that write", execAborted+resp.ErrOOM)
	c.send(eval("return type(redis.pcall('incr', KEYS[2]).err)", a, b))
	check("a script that has not written, and goes on", "$6|string|")
}

// TestNothingGoesOnAfterLostLease: the home has no lease for longer than --hold, and its client gets an error. When the lease is back, the request does not begin again. Nobody
// would wait for it, and nothing could end a script.
func TestNothingGoesOnAfterLostLease(t *testing.T) {
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	for name, send := range map[string]func(*tclient){
		"transaction": func(c *tclient) { c.sendEncoded(cmd("INCR "+a), cmd("INCR "+b)) },
		"script":      func(c *tclient) { c.send(eval("while true do redis.call('incr', KEYS[2]) end", a, b)) },
	} {
		t.Run(name, func(t *testing.T) {
			nodes := startImpatient(t, 2, 2, 1, testSettings)
			c := nodes[0].client(t)
			nodes[1].setLease(0) // it does not answer
			send(c)
			waitFor(t, "the transaction to begin", nodes[0].ks.AnyTaken)
			nodes[0].setLease(0)
			nodes[0].setHold(50 * time.Millisecond)
			if got := c.reply(); got[0] != '-' {
				t.Fatalf("got %q", got)
			}
			nodes[0].setHold(testSettings.Hold)
			nodes[0].setLease(1 << 62)
			waitFree(t, nodes[:1])
			nodes[1].setLease(1 << 62)
			c.want("MGET "+a+" "+b, "*2|$-1|$-1|")
			waitFree(t, nodes)
		})
	}
}

// TestVirtualRepeatWaitsInVain: the home dies when all parts are made, and the other owner is silent for longer than --hold. The client must not be told that nothing was done.
// Many send a request again after CLUSTERDOWN.
func TestVirtualRepeatWaitsInVain(t *testing.T) {
	virtually(t, func(t *testing.T) {
		l, keys := layout{primary: [2]ring.Index{0, 2}, replica: [2]ring.Index{1, 0}}, [2]string{"from", "to"}
		nodes, cutters := startCut(t, l, keys, askAgain)
		c := nodes[1].client(t)
		c.want("MSET from 5 to 5", "+OK|")
		cutters[0].allow(-1)
		cutters[1].allow(0)
		c.sendEncoded(cmd("DECR from"), cmd("INCR to"))
		waitFor(t, "the parts to be made", func() bool { return cutters[0].passed() >= 2 && cutters[1].isCut() })
		nodes[2].setLease(0)
		killFirst(nodes, cutters, l, keys)
		change(nodes[1:], func(m *ring.Map) { e := &m.Slots[slotOf("to")]; e.ReplicaCount, e.InSync = 0, 0 })
		waitFor(t, "the request to be at its new home", func() (is bool) {
			onLoop(t, nodes[1].loops[0], func() { is = nodes[1].loops[0].txns.UnderWay() > 0 })
			return is
		})
		nodes[1].setHold(50 * time.Millisecond)
		c.wantReply("-" + request.ErrLostWrite + "|")
		nodes[1].setHold(testSettings.Hold)
		nodes[2].setLease(1 << 62)
		if got := c.multi("GET from", "GET to"); got != "*2|$1|4|$1|6|" && got != "*2|$1|5|$1|5|" {
			t.Errorf("the keys are %q", got)
		}
	})
}

// homeDies has a client of node 1 send a request about the keys "from" and "to", which hold 5. Its home dies when all parts are made, or else before any is. Both slots
// are left without replicas. The owner of "to" is node 2, which has no lease when homeDies returns.
func homeDies(t *testing.T, minReplicas int, made bool, send func(c *tclient, home *testNode)) ([]*testNode, *tclient) {
	t.Helper()
	l, keys := layout{primary: [2]ring.Index{0, 2}, replica: [2]ring.Index{1, 0}}, [2]string{"from", "to"}
	nodes, cutters := startCut(t, l, keys, askAgain)
	c := nodes[1].client(t)
	c.want("MSET from 5 to 5", "+OK|")
	set := testSettings
	set.MinReplicas = minReplicas
	for _, nd := range nodes {
		nd.Apply(set)
	}
	if made {
		cutters[0].allow(-1)
		cutters[1].allow(0)
		send(c, nodes[0])
		waitFor(t, "the parts to be made", func() bool { return cutters[0].passed() >= 2 && cutters[1].isCut() })
		nodes[2].setLease(0)
	} else {
		nodes[2].setLease(0)
		send(c, nodes[0])
		waitFor(t, "the transaction to begin", nodes[0].ks.AnyTaken)
	}
	killFirst(nodes, cutters, l, keys)
	change(nodes[1:], func(m *ring.Map) { e := &m.Slots[slotOf("to")]; e.ReplicaCount, e.InSync = 0, 0 })
	return nodes, c
}

// TestKillOfRepeat: a script has been done, and its home dies before that is known. The repeat is killed before it has called anything. The client must not be told that all
// was taken back.
func TestKillOfRepeat(t *testing.T) {
	const source = "if redis.call('cluster', 'myid') ~= '%s' then while true do end end redis.call('decr', KEYS[1]) return redis.call('incr', KEYS[2])"
	nodes, c := homeDies(t, 0, true, func(c *tclient, home *testNode) {
		id := strings.Split(home.client(t).do("CLUSTER MYID"), "|")[1]
		c.send(eval(fmt.Sprintf(source, id), "from", "to"))
	})
	admin := nodes[1].client(t)
	waitFor(t, "the repeat to be killed", func() bool { return admin.do("SCRIPT KILL") == "+OK|" })
	nodes[1].setHold(50 * time.Millisecond)
	c.wantReply("-" + request.ErrLostWrite + "|")
	nodes[1].setHold(testSettings.Hold)
	nodes[2].setLease(1 << 62)
	if got := c.multi("GET from", "GET to"); got != "*2|$1|4|$1|6|" && got != "*2|$1|5|$1|5|" {
		t.Errorf("the keys are %q", got)
	}
}

// TestRepeatLacksReplicas: the death of the home leaves too few replicas for min-replicas-to-write. A transaction that has been done gets its reply. Of any other, nothing is done.
func TestRepeatLacksReplicas(t *testing.T) {
	slowUnderRace(t)
	for name, second := range map[string]string{"commands": cmd("INCR to"), "script": eval("return redis.call('incr', KEYS[1])", "to")} {
		for _, made := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", made), func(t *testing.T) {
				nodes, c := homeDies(t, 1, made, func(c *tclient, _ *testNode) { c.sendEncoded(cmd("DECR from"), second) })
				nodes[2].setLease(1 << 62)
				reply, keys := c.reply(), c.multi("GET from", "GET to")
				done, refused := reply == "*2|:4|:6|" && keys == "*2|$1|4|$1|6|", reply == "-"+resp.ErrNoReplicas+"|" && keys == "*2|$1|5|$1|5|"
				if !refused && (!made || !done) {
					t.Errorf("the reply is %q, and the keys are %q", reply, keys)
				}
			})
		}
	}
}

// TestWriteBehindLongReply: a write over two owners has to look at its keys, and an owner refuses that because the reply is too long. The write must not take the refusal
// for an answer, nor be left out of a transaction whose other writes stay.
func TestWriteBehindLongReply(t *testing.T) {
	t.Cleanup(command.SetLongReply(1500))
	c := startNodes(t, 2, 1)[0].client(t)
	long, n, list, set, free := keyOn(0, 2, "long"), keyOn(1, 2, "n"), keyOn(0, 2, "list"), keyOn(0, 2, "set"), keyOn(0, 2, "free")
	word, other := keyOn(1, 2, "word"), keyOn(1, 2, "other")
	c.want("MSET "+long+" "+strings.Repeat("x", 2000)+" "+word+" x", "+OK|")
	c.want("RPUSH "+list+" x", ":1|")
	c.want("SADD "+set+" x", ":1|")
	for _, write := range []string{
		"LMOVE " + list + " " + other + " LEFT LEFT", "SMOVE " + set + " " + other + " x", "RENAMENX " + word + " " + free, "LMPOP 2 " + list + " " + other + " LEFT",
	} {
		if got := c.multi("GET "+long, "INCR "+n, write); got != execAborted+command.ErrLongTransaction+"|" {
			t.Errorf("%s: the reply ends with %q", write, got[max(0, len(got)-90):])
		}
		c.want("DEL "+n, ":0|")
	}
}
