package node

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// farScript counts its key up, and needs another one that it has not declared.
func farScript(key, far string) string {
	return fmt.Sprintf("EVAL redis.call('INCR','%s');return(redis.call('INCR',KEYS[1])) 1 %s", far, key)
}

// TestScriptThatGoesApartKeepsItsTurn: only the owner finds out that a script has to run as a transaction. The node of the client has sent the next commands by then.
func TestScriptThatGoesApartKeepsItsTurn(t *testing.T) {
	slowUnderRace(t)
	nodes := startTogether(t)
	for via := range nodes {
		for owner := range 2 {
			key, far := keyOn(0, 3, fmt.Sprintf("key%d%d", via, owner)), keyOn(owner, 3, "far")
			c := nodes[via].client(t)
			for range 10 {
				c.send(cmd(farScript(key, far)), cmd("INCR "+key))
			}
			for n := range 20 {
				c.wantReply(fmt.Sprintf(":%d|", n+1))
			}
		}
	}
}

// TestScriptThatComesBackKeepsItsTurn: a script has gone to the driver, which the client's node does not know by its old map. Its slot gets another primary while the script
// waits. It goes there before the commands that have waited behind it.
func TestScriptThatComesBackKeepsItsTurn(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	key, far, c := keyOn(0, 3, "key"), keyOn(0, 3, "far"), nodes[2].client(t)
	change(nodes[:2], func(m *ring.Map) { m.Slots[slotOf(far)] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch} })
	nodes[1].setLease(0)
	c.send(eval("redis.call('INCR', KEYS[2]) return redis.call('INCR', KEYS[1])", key, far), cmd("INCR "+key))
	waitFor(t, "the second command to wait", func() (held bool) {
		onLoop(t, nodes[0].loops[0], func() { held = nodes[0].loops[0].router.Holding().Requests == 1 })
		return held
	})
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(key)] = ring.Slot{Primary: 2, Next: ring.None, Epoch: m.Epoch} })
	nodes[1].setLease(1 << 62)
	c.wantReply(":1|")
	c.wantReply(":2|")
}

// TestOldMapKeepsTurns: by the map of the client's node, the keys of a transaction have one owner. So that node does not keep the next command back.
func TestOldMapKeepsTurns(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	a, b := keyOn(0, 3, "a"), keyOn(0, 3, "b")
	change(nodes[:2], func(m *ring.Map) { m.Slots[slotOf(b)] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch} })
	c := nodes[2].client(t)
	for n := 1; n < 20; n += 2 {
		c.send(cmd("MULTI"), cmd("INCR "+a), cmd("INCR "+b), cmd("EXEC"), cmd("INCR "+a), cmd("INCR "+b))
		for _, reply := range []string{"+OK|", "+QUEUED|", "+QUEUED|", fmt.Sprintf("*2|:%d|:%d|", n, n), fmt.Sprintf(":%d|", n+1), fmt.Sprintf(":%d|", n+1)} {
			c.wantReply(reply)
		}
	}
}
