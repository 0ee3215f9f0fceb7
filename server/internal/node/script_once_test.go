package node

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// wantRaw sends a request, as RESP, with an id, and checks its reply. No earlier request is open.
func (o *testOrigin) wantRaw(number uint64, flags uint8, raw, want string) {
	o.tb.Helper()
	o.next++
	o.numbered(bus.Header{ID: o.next, Hops: 1, Epoch: 1, Conn: o.conn, Flags: flags}, writeid.ID{Origin: 7, Number: number, Low: number}, raw)
	if _, got := o.answered(); got != want {
		o.tb.Errorf("%q with flags %#x: got %q, want %q", raw, flags, got, want)
	}
}

// startWithAllSlots starts a node that has all slots, and plays one without any, which passes its clients' requests on.
func startWithAllSlots(t *testing.T) (*tclient, *testOrigin) {
	t.Helper()
	nodes := startSome(t, 2, 2, 1, testSettings)
	change(nodes, func(m *ring.Map) {
		for i := range m.Slots {
			m.Slots[i].Primary, m.Slots[i].Epoch = 0, m.Epoch
		}
	})
	c := nodes[0].client(t)
	c.want("DBSIZE", ":0|")
	return c, &testOrigin{peerLink: nodes[1].dialAs(t, nodes[0]), conn: 1}
}

// TestScriptWithoutKeysIsDoneOnce repeats a script that declares no key, as a node without slots does when its link breaks.
func TestScriptWithoutKeysIsDoneOnce(t *testing.T) {
	c, o := startWithAllSlots(t)
	var q command.Queue
	q.Add(command.NewTable().Lookup([][]byte{[]byte("eval")}), []byte(eval("return redis.call('incr', 'queued')")), 3, 0, 2)
	for i, test := range []struct{ request, key, reply string }{
		{eval("return redis.call('incr', 'short')"), "short", ":1\r\n"},
		{eval(tooLongForLoop + "return redis.call('incr', 'long')"), "long", ":1\r\n"},
		{string(q.Request()), "queued", "*1\r\n:1\r\n"},
	} {
		o.wantRaw(uint64(i+1), 0, test.request, test.reply)
		o.wantRaw(uint64(i+1), bus.FlagRepeat, test.request, test.reply)
		c.want("GET "+test.key, "$1|1|")
	}
}

// TestRepeatedScriptAboutAllKeys repeats scripts that write in all slots. Each is done once, with its own reply, whether the first copy has come or not.
func TestRepeatedScriptAboutAllKeys(t *testing.T) {
	heavy(t)
	c, o := startWithAllSlots(t)
	number := uint64(0)
	for _, call := range []string{"'flushdb'", "'swapdb', 0, 1"} {
		for _, first := range []uint8{0, bus.FlagRepeat} {
			number++
			script := eval(fmt.Sprintf("redis.call(%s) return %d", call, number), "a")
			reply := fmt.Sprintf(":%d\r\n", number)
			c.want("FLUSHALL", "+OK|")
			c.want("SET a 1", "+OK|")
			o.wantRaw(number, first, script, reply)
			c.want("SETNX a 2", ":1|")
			o.wantRaw(number, bus.FlagRepeat, script, reply)
			c.want("GET a", "$1|2|")
		}
	}
}

// TestRepeatedScriptUsesOtherKeys repeats a script without keys that would write to another key the second time.
func TestRepeatedScriptUsesOtherKeys(t *testing.T) {
	c, o := startWithAllSlots(t)
	script := eval("redis.call('set', 'event:' .. table.concat(redis.call('time')), 1) return 1")
	o.wantRaw(1, 0, script, ":1\r\n")
	o.wantRaw(1, bus.FlagRepeat, script, ":1\r\n")
	c.want("DBSIZE", ":1|")
}

// TestHeirRepeatsScriptWithoutKeys has a node without slots pass such a script on, and get all slots before the reply comes. It has what the script has done by then.
func TestHeirRepeatsScriptWithoutKeys(t *testing.T) {
	var links <-chan *peerLink
	nodes := startSomeWith(t, 2, 1, 1, testSettings, func(nodes []*testNode) { links = nodes[1].play(t) })
	nd := nodes[0]
	owner := awaitLink(t, nd, links, nodes[1])
	giveAll := func(to ring.Index) {
		change(nodes, func(m *ring.Map) {
			for i := range m.Slots {
				m.Slots[i].Primary, m.Slots[i].Epoch = to, m.Epoch
			}
		})
	}
	giveAll(1)
	c := nd.client(t)
	c.send(eval("return redis.call('incr', 'k')"))
	owner.request()
	nd.copies.Remember(owner.id, uint16((owner.id.Origin+owner.id.Number)*0x9e3779b97f4a7c15>>50), []byte(":7\r\n"))
	giveAll(0)
	owner.nc.Close()
	c.wantReply(":7|")
	c.want("EXISTS k", ":0|")
}

// TestScriptsWithoutKeysThroughNodeWithoutSlots: the node that gets such a script first is not always its home.
func TestScriptsWithoutKeysThroughNodeWithoutSlots(t *testing.T) {
	nodes := startNodes(t, 4, 1)
	change(nodes, func(m *ring.Map) {
		for i := range m.Slots {
			if m.Slots[i].Primary == 0 {
				m.Slots[i].Primary, m.Slots[i].Epoch = 1, m.Epoch
			}
		}
	})
	c := nodes[0].client(t)
	for i := range 30 {
		c.send(eval("return redis.call('incr', 'k')"))
		c.wantReply(fmt.Sprintf(":%d|", 2*i+1))
		c.sendEncoded(eval("return redis.call('incr', 'k')"))
		c.wantReply(fmt.Sprintf("*1|:%d|", 2*i+2))
	}
}

// TestRetriedScriptKeepsItsHome: a node coordinates a script without keys, and loses the script's home slot before it
// knows the outcome. The retry finds the record at the slot's new primary, whichever slots the node still has.
func TestRetriedScriptKeepsItsHome(t *testing.T) {
	script := eval("return redis.call('incr', '" + keyOn(1, 2, "k") + "')")
	for name, send := range map[string]func(*tclient){
		"EVAL":  func(c *tclient) { c.send(script) },
		"MULTI": func(c *tclient) { c.sendEncoded(script) },
	} {
		for _, losesAll := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/losesAll=", losesAll), func(t *testing.T) {
				nodes := startNodes(t, 2, 1)
				nd, c := nodes[0], nodes[0].client(t)
				nodes[1].setLease(0) // it does not answer
				send(c)
				waitFor(t, "the script to have its home slot", nd.ks.AnyTaken)
				var id writeid.ID
				onLoop(t, nd.loops[0], func() {
					id = writeid.ID{Origin: nd.loops[0].links.Origin(), Number: nd.loops[0].links.NextNumber() - 1}
				})
				all, home := *ring.EverySlot(), uint16(0)
				nd.ks.EachTaken(&all, func(slot uint16) { home = slot })
				nodes[1].copies.Remember(id, home, []byte(":7\r\n")) // as a replica of the slot would
				change(nodes, func(m *ring.Map) {
					for i := range m.Slots {
						if e := &m.Slots[i]; e.Primary == 0 && (losesAll || i == int(home)) {
							e.Primary, e.Epoch = 1, m.Epoch
						}
					}
				})
				nodes[1].setLease(1 << 62)
				c.wantReply(":7|")
				c.want("DBSIZE", ":0|")
			})
		}
	}
}
