package transactions

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// startWithAllSlots starts a node with all slots, and a fake node without slots that forwards writes to it.
func startWithAllSlots(t *testing.T) (*nodetest.Client, *nodetest.WriteOrigin) {
	t.Helper()
	nodes := nodetest.StartPartial(t, 2, 2, 1, nodetest.DefaultSettings())
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for i := range m.Slots {
			m.Slots[i].Primary, m.Slots[i].Epoch = 0, m.Epoch
		}
	})
	c := nodes[0].Client(t)
	c.Want("DBSIZE", ":0|")
	return c, &nodetest.WriteOrigin{PeerConn: nodes[1].DialPeer(t, nodes[0]), ConnID: 1}
}

// TestKeylessScriptIsDeduplicated repeats a script that declares no key, as a node without slots does when its link
// breaks.
func TestKeylessScriptIsDeduplicated(t *testing.T) {
	c, o := startWithAllSlots(t)
	var q command.Queue
	q.Add(all.NewTable(admin.Rows()).Lookup([][]byte{[]byte("eval")}), []byte(nodetest.Eval("return redis.call('incr', 'queued')")), 3, 0, 2)
	for i, test := range []struct{ request, key, reply string }{
		{nodetest.Eval("return redis.call('incr', 'short')"), "short", ":1\r\n"},
		{nodetest.Eval(tooLongForLoop + "return redis.call('incr', 'long')"), "long", ":1\r\n"},
		{string(q.Request()), "queued", "*1\r\n:1\r\n"},
	} {
		o.WantRaw(uint64(i+1), 0, test.request, test.reply)
		o.WantRaw(uint64(i+1), bus.FlagRetry, test.request, test.reply)
		c.Want("GET "+test.key, "$1|1|")
	}
}

// TestRetriedWholeKeyspaceScript retries scripts that write to all slots. Each must apply once and get its own reply,
// whether or not the original arrived.
func TestRetriedWholeKeyspaceScript(t *testing.T) {
	nodetest.SkipHeavy(t)
	c, o := startWithAllSlots(t)
	number := uint64(0)
	for _, call := range []string{"'flushdb'", "'swapdb', 0, 1"} {
		for _, first := range []uint8{0, bus.FlagRetry} {
			number++
			script := nodetest.Eval(fmt.Sprintf("redis.call(%s) return %d", call, number), "a")
			reply := fmt.Sprintf(":%d\r\n", number)
			c.Want("FLUSHALL", "+OK|")
			c.Want("SET a 1", "+OK|")
			o.WantRaw(number, first, script, reply)
			c.Want("SETNX a 2", ":1|")
			o.WantRaw(number, bus.FlagRetry, script, reply)
			c.Want("GET a", "$1|2|")
		}
	}
}

// TestRepeatedScriptUsesOtherKeys repeats a script without keys that would write to another key the second time.
func TestRepeatedScriptUsesOtherKeys(t *testing.T) {
	c, o := startWithAllSlots(t)
	script := nodetest.Eval("redis.call('set', 'event:' .. table.concat(redis.call('time')), 1) return 1")
	o.WantRaw(1, 0, script, ":1\r\n")
	o.WantRaw(1, bus.FlagRetry, script, ":1\r\n")
	c.Want("DBSIZE", ":1|")
}

// TestSuccessorRetriesScriptWithoutKeys has a node forward a keyless script, and take over all slots before the reply.
// It must use the replicated deduplication record.
func TestSuccessorRetriesScriptWithoutKeys(t *testing.T) {
	var links <-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 2, 1, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { links = nodes[1].FakePeer(t) })
	nd := nodes[0]
	primary := nodetest.AwaitPeer(t, nd, links, nodes[1])
	giveAll := func(to ring.Index) {
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			for i := range m.Slots {
				m.Slots[i].Primary, m.Slots[i].Epoch = to, m.Epoch
			}
		})
	}
	giveAll(1)
	c := nd.Client(t)
	c.Send(nodetest.Eval("return redis.call('incr', 'k')"))
	primary.ReadRequest()
	nd.Replicator.RecordReply(primary.LastID, uint16((primary.LastID.Origin+primary.LastID.Number)*0x9e3779b97f4a7c15>>50), []byte(":7\r\n"))
	giveAll(0)
	primary.Conn.Close()
	c.WantReply(":7|")
	c.Want("EXISTS k", ":0|")
}

// TestScriptsWithoutKeysThroughNodeWithoutSlots forwards keyless scripts to nodes that may not be their coordinator.
func TestScriptsWithoutKeysThroughNodeWithoutSlots(t *testing.T) {
	nodes := nodetest.Start(t, 4, 1)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for i := range m.Slots {
			if m.Slots[i].Primary == 0 {
				m.Slots[i].Primary, m.Slots[i].Epoch = 1, m.Epoch
			}
		}
	})
	c := nodes[0].Client(t)
	for i := range 30 {
		c.Send(nodetest.Eval("return redis.call('incr', 'k')"))
		c.WantReply(fmt.Sprintf(":%d|", 2*i+1))
		c.SendRawMulti(nodetest.Eval("return redis.call('incr', 'k')"))
		c.WantReply(fmt.Sprintf("*1|:%d|", 2*i+2))
	}
}

// TestRetriedScriptKeepsCoordinatorSlot has a node lose a keyless script's coordinator slot before it knows the
// outcome. The retry must find the record on that slot's new primary, whichever slots the node still has.
func TestRetriedScriptKeepsCoordinatorSlot(t *testing.T) {
	script := nodetest.Eval("return redis.call('incr', '" + nodetest.KeyOn(1, 2, "k") + "')")
	for name, send := range map[string]func(*nodetest.Client){
		"EVAL":  func(c *nodetest.Client) { c.Send(script) },
		"MULTI": func(c *nodetest.Client) { c.SendRawMulti(script) },
	} {
		for _, losesAll := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/losesAll=", losesAll), func(t *testing.T) {
				nodes := nodetest.Start(t, 2, 1)
				nd, c := nodes[0], nodes[0].Client(t)
				nodes[1].SetLease(0) // the participant stops responding
				send(c)
				nodetest.WaitFor(t, "the script to have its coordinator slot", nd.Keyspace.AnyTxnLocked)
				var id writeid.ID
				nodetest.OnLoop(t, nd.Loops[0], func() {
					id = writeid.ID{Origin: nd.Loops[0].Proxy.Origin(), Number: nd.Loops[0].Proxy.NextNumber() - 1}
				})
				all, coordinatorSlot := *ring.EverySlot(), uint16(0)
				nd.Keyspace.EachTxnLocked(&all, func(slot uint16) { coordinatorSlot = slot })
				nodes[1].Replicator.RecordReply(id, coordinatorSlot, []byte(":7\r\n")) // as a replica of the slot would
				nodetest.ChangeMap(nodes, func(m *ring.Map) {
					for i := range m.Slots {
						if e := &m.Slots[i]; e.Primary == 0 && (losesAll || i == int(coordinatorSlot)) {
							e.Primary, e.Epoch = 1, m.Epoch
						}
					}
				})
				nodes[1].SetLease(1 << 62)
				c.WantReply(":7|")
				c.Want("DBSIZE", ":0|")
			})
		}
	}
}
