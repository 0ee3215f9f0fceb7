package blocking

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestMultiNodeMoveKeepsOrder checks that BLMOVE, which runs as a transaction, does not overtake earlier pipelined
// commands.
func TestMultiNodeMoveKeepsOrder(t *testing.T) {
	const pushes = 2000
	nodes, keys := startWithKeyPerNode(t)
	c, src, dst := nodes[0].Client(t), keys[0], keys[1]
	for _, move := range []string{"BLMOVE %s %s LEFT LEFT 0", "BRPOPLPUSH %s %s 0"} {
		for range 5 {
			c.Want("RPUSH "+src+" moved", ":1|")
			c.Send(strings.Repeat(nodetest.Cmd("LPUSH "+dst+" pushed"), pushes) + nodetest.Cmd(fmt.Sprintf(move, src, dst)))
			for range pushes {
				c.Reply()
			}
			c.WantReply("$5|moved|")
			c.Want("LPOS "+dst+" moved", ":0|")
			c.Want("DEL "+dst, ":1|")
		}
	}
}

// TestHeldPartsKeepOrder retries a forwarded DEL whose slot is locked. Its sub-requests must stay ahead of the later
// commands of the pipeline.
func TestHeldPartsKeepOrder(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.BusyAfter = 0
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	primary, key := nodes[1], nodetest.KeyOn(1, 2, "k")
	script, c, l := primary.Client(t), nodes[0].Client(t), primary.Loops[0]
	script.Send(nodetest.Encode("EVAL", "while true do end", "1", key))
	nodetest.WaitFor(t, "the script to have the slot", primary.Keyspace.AnyTxnLocked)
	c.Send(nodetest.Cmd("DEL "+key+" "+key) + nodetest.Cmd("SET "+key+" new"))
	nodetest.WaitFor(t, "both commands to be held", func() (both bool) {
		nodetest.OnLoop(t, l, func() { both = l.Router.HoldStats().Requests == 2 })
		return both
	})
	nodetest.OnLoop(t, l, l.Router.RetryHeld)
	primary.Client(t).Want("SCRIPT KILL", "+OK|")
	c.WantReply(":0|")
	c.WantReply("+OK|")
	c.Want("GET "+key, "$3|new|")
}

// TestHeldPartsKeepTheirID holds a sub-request of a DEL behind a script after a failover. Its write ID must stay open
// for deduplication. Retries must not split it again, which would extend its deadline and leak memory.
func TestHeldPartsKeepTheirID(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.BusyAfter = 0
	nd, links, nodes := nodetest.StartWithFakePeer(t, settings)
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	script, c, l, key := nd.Client(t), nd.Client(t), nd.Loops[0], nodetest.KeyOn(1, 2, "k")
	line := "DEL " + key + " " + key
	c.Send(nodetest.Cmd(line))
	peer.Expect(line)
	failover(nodes, 0)
	script.Send(nodetest.Encode("EVAL_RO", "while true do end", "1", key))
	nodetest.WaitFor(t, "the script to have the slot", nd.Keyspace.AnyTxnLocked)
	peer.Conn.Close()
	nodetest.WaitForHeld(t, nd, 1, 0)
	nodetest.OnLoop(t, l, l.Router.RetryHeld)
	nodetest.OnLoop(t, l, func() {
		before := l.Router.HoldStats().Until
		if l.Router.RetryHeld(); l.Router.HoldStats().Until != before {
			t.Error("the part was cut again")
		}
		if nodetest.AllSettled(l) {
			t.Error("the id is settled while a part is held")
		}
	})
	nd.Client(t).Want("SCRIPT KILL", "+OK|")
	c.WantReply(":0|")
	waitSettled(t, nd)
}

// TestHeldPartDoesNotCorruptOthers checks that holding the first sub-request leaves the others' arguments intact.
func TestHeldPartDoesNotCorruptOthers(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.BusyAfter = 0
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	primary, a, b, c := nodes[1], nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b"), nodetest.KeyOn(1, 2, "c")
	script, client := primary.Client(t), nodes[0].Client(t)
	client.Want("MSET "+a+" 1 "+b+" 2 "+c+" 3", "+OK|")
	script.Send(nodetest.Encode("EVAL", "while true do end", "1", a))
	nodetest.WaitFor(t, "the script to have the slot", primary.Keyspace.AnyTxnLocked)
	client.Send(nodetest.Cmd("DEL " + a + " " + b + " " + a + " " + c))
	nodetest.WaitFor(t, "a part to be held", func() bool { return primary.Count(stats.Holding) > 0 })
	primary.Client(t).Want("SCRIPT KILL", "+OK|")
	client.WantReply(":3|")
	client.Want("MGET "+a+" "+b+" "+c, "*3|$-1|$-1|$-1|")
}
