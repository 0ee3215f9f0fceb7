package blocking

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func TestBlockedLists(t *testing.T) {
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary := nodes[len(nodes)-1]
		a, b, d := lastKey(nodes, "a"), lastKey(nodes, "b"), lastKey(nodes, "d")
		w := at(0).Client(t)
		for _, null := range []string{"*-1|", "_|"} {
			clients := make([]*nodetest.Client, 4)
			for i := range clients {
				clients[i] = at(i).Client(t)
				if null == "_|" {
					clients[i].Do("HELLO 3")
				}
			}
			// One push of several elements serves several clients in FIFO order.
			for i, line := range []string{
				"BLPOP " + a + " 0", "BRPOP " + b + " " + a + " 0", "BLMPOP 0 2 " + b + " " + a + " LEFT COUNT 2", "BLMOVE " + a + " " + d + " RIGHT LEFT 0",
			} {
				clients[i].Block(t, primary, i+1, line)
			}
			w.Send(nodetest.Cmd("RPUSH "+a+" 1 2 3 4 5 6"), nodetest.Cmd("LRANGE "+a+" 0 -1"), nodetest.Cmd("LRANGE "+d+" 0 -1"))
			for _, want := range []string{":6|", "*1|$1|4|", "*1|$1|5|"} {
				w.WantReply(want)
			}
			for i, want := range []string{nodetest.TakeReply(a, "1"), nodetest.TakeReply(a, "6"), fmt.Sprintf("*2|$%d|%s|*2|$1|2|$1|3|", len(a), a), "$1|5|"} {
				clients[i].WantReply(want)
			}
			w.Do("DEL " + a + " " + d)
			// One push triggers a chain of moves.
			clients[0].Block(t, primary, 1, "BRPOPLPUSH "+a+" "+b+" 0")
			clients[1].Block(t, primary, 2, "BLMOVE "+b+" "+d+" LEFT RIGHT 0")
			clients[2].Block(t, primary, 3, "BLPOP "+d+" 0")
			w.Send(nodetest.Cmd("LPUSH "+a+" x"), nodetest.Cmd("EXISTS "+a+" "+b+" "+d))
			w.WantReply(":1|")
			w.WantReply(":0|")
			clients[0].WantReply("$1|x|")
			clients[1].WantReply("$1|x|")
			clients[2].WantReply(nodetest.TakeReply(d, "x"))
			// A source of the wrong type keeps the command blocked. A destination of the wrong type fails without
			// popping.
			clients[0].Block(t, primary, 1, "BLPOP "+a+" 0")
			clients[1].Block(t, primary, 2, "BLMOVE "+a+" "+b+" LEFT LEFT 0")
			w.Want("SET "+a+" s", "+OK|")
			w.Want("SET "+b+" s", "+OK|")
			w.Want("DEL "+a, ":1|")
			w.Want("RPUSH "+d+" y z", ":2|")
			w.Want("RENAME "+d+" "+a, "+OK|")
			clients[0].WantReply(nodetest.TakeReply(a, "y"))
			clients[1].WantReply("-WRONGTYPE Operation against a key holding the wrong kind of value|")
			w.Want("LPOP "+a, "$1|z|")
			w.Do("DEL " + b)
			// Time-outs and errors.
			for i, line := range []string{"BLPOP " + a + " 0.01", "BLMPOP 0.01 1 " + a + " RIGHT", "BLMOVE " + a + " " + b + " LEFT LEFT 0.01", "BRPOPLPUSH " + a + " " + b + " 0.01"} {
				clients[i].Want(line, null)
			}
			clients[0].Want("BLPOP "+a+" -1", "-ERR timeout is negative|")
			clients[0].Want("BLPOP "+a+" x", "-ERR timeout is not a float or out of range|")
			clients[0].Want("BLMPOP 0 0 "+a+" LEFT", "-ERR numkeys should be greater than 0|")
			w.Do("SET " + a + " s")
			clients[0].Want("BLPOP "+a+" 0", "-WRONGTYPE Operation against a key holding the wrong kind of value|")
			w.Do("DEL " + a)
			for _, c := range clients {
				c.Conn.Close()
			}
		}
	})
}

// TestBlockedListsGone checks that clients that disconnect, are unblocked or time out pop nothing, and the next is
// served.
func TestBlockedListsGone(t *testing.T) {
	forEachCluster(t, func(t *testing.T, nodes []*nodetest.Node, at func(int) *nodetest.Node) {
		primary, key := nodes[len(nodes)-1], lastKey(nodes, "k")
		for i := range 3 {
			goes, ends, out, stays, w := at(i).Client(t), at(i).Client(t), at(i).Client(t), at(i+1).Client(t), at(i).Client(t)
			id := strings.Trim(ends.Do("CLIENT ID"), ":|")
			goes.Block(t, primary, 1, "BLPOP "+key+" 0")
			ends.Block(t, primary, 2, "BLPOP "+key+" 0")
			stays.Block(t, primary, 3, "BLPOP "+key+" 0")
			out.Want("BLPOP "+key+" 0.01", "*-1|")
			goes.Conn.Close()
			w.Want("CLIENT UNBLOCK "+id+" ERROR", ":1|")
			ends.WantReply("-" + request.ErrUnblocked + "|")
			nodetest.WaitForWaiters(t, primary, 1)
			w.Want("RPUSH "+key+" 1 2", ":2|")
			stays.WantReply(nodetest.TakeReply(key, "1"))
			w.Want("LPOP "+key, "$1|2|")
		}
	})
}

// TestVirtualBlockedListMoves checks that blocked list pops follow their slot to a new primary.
func TestVirtualBlockedListMoves(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 3, 1)
		key := nodetest.KeyOn(2, 3, "k")
		c, out, w := nodes[0].Client(t), nodes[2].Client(t), nodes[1].Client(t)
		c.Block(t, nodes[2], 1, "BLMPOP 100 1 "+key+" LEFT")
		start := time.Now()
		out.Block(t, nodes[2], 2, "BLPOP "+key+" 1")
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(key)].Primary = 1 })
		out.WantReply("*-1|")
		if took := time.Since(start); took < time.Second {
			t.Errorf("timed out after %v", took)
		}
		nodetest.WaitForWaiters(t, nodes[1], 1)
		w.Want("RPUSH "+key+" v", ":1|")
		c.WantReply(fmt.Sprintf("*2|$%d|%s|*1|$1|v|", len(key), key))
	})
}

// TestVirtualBlockedMoveToReleasedSlot checks that a blocked BLMOVE does not write to a slot that the node has
// released, where the element would be lost.
func TestVirtualBlockedMoveToReleasedSlot(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 1, nodetest.DefaultSettings())
		keys := nodetest.KeysOnFirstNode(2)
		from, to := keys[0], keys[1]
		c, w := nodes[0].Client(t), nodes[0].Client(t)
		c.Block(t, nodes[0], 1, "BLMOVE "+from+" "+to+" LEFT LEFT 0")
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(to)].Next = 1 })
		if released, _ := nodes[0].HandoffDecision(nodetest.SlotOf(to)); !released {
			t.Fatal("an empty slot is not released")
		}
		w.Want("RPUSH "+from+" job", ":1|")
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			s := &m.Slots[nodetest.SlotOf(to)]
			// as ring.SetSlots: the new primary was not in sync
			s.Primary, s.Next, s.Epoch, s.Fresh = 1, ring.None, m.Epoch, true
		})
		got := c.Reply()
		if lists := w.Do("LLEN "+from) + w.Do("LLEN "+to); lists != ":1|:0|" && lists != ":0|:1|" {
			t.Errorf("the client was told %q, and the lists have %s elements", got, lists)
		}
	})
}
