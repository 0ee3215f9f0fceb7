package blocking

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestSpreadMoveKeepsItsPlace: the element goes to its destination by a transaction, which takes another way than the commands before it in the pipeline.
// It must not come there before them.
func TestSpreadMoveKeepsItsPlace(t *testing.T) {
	nodetest.SkipSlowUnderRace(t)
	const pushes = 2000
	nodes, keys := spreadKeys(t)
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

// TestHeldPartsKeepTheirPlace: an owner cuts a DEL of another node into parts. If their slot is taken when the DEL is tried again, they are held in its place, and not behind
// the later commands of the pipeline.
func TestHeldPartsKeepTheirPlace(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.BusyAfter = 0
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	owner, key := nodes[1], nodetest.KeyOn(1, 2, "k")
	script, c, l := owner.Client(t), nodes[0].Client(t), owner.Loops[0]
	script.Send(nodetest.Encode("EVAL", "while true do end", "1", key))
	nodetest.WaitFor(t, "the script to have the slot", owner.Keyspace.AnyTaken)
	c.Send(nodetest.Cmd("DEL "+key+" "+key) + nodetest.Cmd("SET "+key+" new"))
	nodetest.WaitFor(t, "both commands to be held", func() (both bool) {
		nodetest.OnLoop(t, l, func() { both = l.Router.Holding().Requests == 2 })
		return both
	})
	nodetest.OnLoop(t, l, l.Router.RetryHeld)
	owner.Client(t).Want("SCRIPT KILL", "+OK|")
	c.WantReply(":0|")
	c.WantReply("+OK|")
	c.Want("GET "+key, "$3|new|")
}

// TestHeldPartsKeepTheirID: the owner of a DEL's keys dies, and the client's node takes over. A part of the DEL has to wait for a script there. Its id must stay open meanwhile, or
// the node could forget that the part has been done before. Nor is the part cut again whenever it is tried, which would put off its deadline and take more memory each time.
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
	nodetest.WaitFor(t, "the script to have the slot", nd.Keyspace.AnyTaken)
	peer.Conn.Close()
	nodetest.WaitForHeld(t, nd, 1, 0)
	nodetest.OnLoop(t, l, l.Router.RetryHeld)
	nodetest.OnLoop(t, l, func() {
		before := l.Router.Holding().Until
		if l.Router.RetryHeld(); l.Router.Holding().Until != before {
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

// TestHeldPartLeavesOthersTheirKeys: a command is cut into parts, and the first has to wait for a script. The others must still have their own keys and values.
func TestHeldPartLeavesOthersTheirKeys(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.BusyAfter = 0
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	owner, a, b, c := nodes[1], nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b"), nodetest.KeyOn(1, 2, "c")
	script, client := owner.Client(t), nodes[0].Client(t)
	client.Want("MSET "+a+" 1 "+b+" 2 "+c+" 3", "+OK|")
	script.Send(nodetest.Encode("EVAL", "while true do end", "1", a))
	nodetest.WaitFor(t, "the script to have the slot", owner.Keyspace.AnyTaken)
	client.Send(nodetest.Cmd("DEL " + a + " " + b + " " + a + " " + c))
	nodetest.WaitFor(t, "a part to be held", func() bool { return owner.Count(stats.Holding) > 0 })
	owner.Client(t).Want("SCRIPT KILL", "+OK|")
	client.WantReply(":3|")
	client.Want("MGET "+a+" "+b+" "+c, "*3|$-1|$-1|$-1|")
}
