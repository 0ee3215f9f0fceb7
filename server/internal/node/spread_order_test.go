package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestSpreadMoveKeepsItsPlace: the element goes to its destination by a transaction, which takes another way than the commands before it in the pipeline.
// It must not come there before them.
func TestSpreadMoveKeepsItsPlace(t *testing.T) {
	slowUnderRace(t)
	const pushes = 2000
	nodes, keys := spreadKeys(t)
	c, src, dst := nodes[0].client(t), keys[0], keys[1]
	for _, move := range []string{"BLMOVE %s %s LEFT LEFT 0", "BRPOPLPUSH %s %s 0"} {
		for range 5 {
			c.want("RPUSH "+src+" moved", ":1|")
			c.send(strings.Repeat(cmd("LPUSH "+dst+" pushed"), pushes) + cmd(fmt.Sprintf(move, src, dst)))
			for range pushes {
				c.reply()
			}
			c.wantReply("$5|moved|")
			c.want("LPOS "+dst+" moved", ":0|")
			c.want("DEL "+dst, ":1|")
		}
	}
}

// TestHeldPartsKeepTheirPlace: an owner cuts a DEL of another node into parts. If their slot is taken when the DEL is tried again, they are held in its place, and not behind
// the later commands of the pipeline.
func TestHeldPartsKeepTheirPlace(t *testing.T) {
	settings := testSettings
	settings.BusyAfter = 0
	nodes := startSome(t, 2, 2, 1, settings)
	owner, key := nodes[1], keyOn(1, 2, "k")
	script, c, l := owner.client(t), nodes[0].client(t), owner.loops[0]
	script.send(encode("EVAL", "while true do end", "1", key))
	waitFor(t, "the script to have the slot", owner.ks.AnyTaken)
	c.send(cmd("DEL "+key+" "+key) + cmd("SET "+key+" new"))
	waitFor(t, "both commands to be held", func() (both bool) {
		onLoop(t, l, func() { both = l.router.Holding().Requests == 2 })
		return both
	})
	onLoop(t, l, l.router.RetryHeld)
	owner.client(t).want("SCRIPT KILL", "+OK|")
	c.wantReply(":0|")
	c.wantReply("+OK|")
	c.want("GET "+key, "$3|new|")
}

// TestHeldPartsKeepTheirID: the owner of a DEL's keys dies, and the client's node takes over. A part of the DEL has to wait for a script there. Its id must stay open meanwhile, or
// the node could forget that the part has been done before. Nor is the part cut again whenever it is tried, which would put off its deadline and take more memory each time.
func TestHeldPartsKeepTheirID(t *testing.T) {
	settings := testSettings
	settings.BusyAfter = 0
	nd, links, nodes := played(t, settings)
	peer := awaitLink(t, nd, links, nodes[1])
	script, c, l, key := nd.client(t), nd.client(t), nd.loops[0], keyOn(1, 2, "k")
	line := "DEL " + key + " " + key
	c.send(cmd(line))
	peer.expect(line)
	failover(nodes, 0)
	script.send(encode("EVAL_RO", "while true do end", "1", key))
	waitFor(t, "the script to have the slot", nd.ks.AnyTaken)
	peer.nc.Close()
	waitHeld(t, nd, 1, 0)
	onLoop(t, l, l.router.RetryHeld)
	onLoop(t, l, func() {
		before := l.router.Holding().Until
		if l.router.RetryHeld(); l.router.Holding().Until != before {
			t.Error("the part was cut again")
		}
		if l.allSettled() {
			t.Error("the id is settled while a part is held")
		}
	})
	nd.client(t).want("SCRIPT KILL", "+OK|")
	c.wantReply(":0|")
	waitSettled(t, nd)
}

// TestHeldPartLeavesOthersTheirKeys: a command is cut into parts, and the first has to wait for a script. The others must still have their own keys and values.
func TestHeldPartLeavesOthersTheirKeys(t *testing.T) {
	settings := testSettings
	settings.BusyAfter = 0
	nodes := startSome(t, 2, 2, 1, settings)
	owner, a, b, c := nodes[1], keyOn(1, 2, "a"), keyOn(1, 2, "b"), keyOn(1, 2, "c")
	script, client := owner.client(t), nodes[0].client(t)
	client.want("MSET "+a+" 1 "+b+" 2 "+c+" 3", "+OK|")
	script.send(encode("EVAL", "while true do end", "1", a))
	waitFor(t, "the script to have the slot", owner.ks.AnyTaken)
	client.send(cmd("DEL " + a + " " + b + " " + a + " " + c))
	waitFor(t, "a part to be held", func() bool { return owner.count(stats.Holding) > 0 })
	owner.client(t).want("SCRIPT KILL", "+OK|")
	client.wantReply(":3|")
	client.want("MGET "+a+" "+b+" "+c, "*3|$-1|$-1|$-1|")
}
