package node

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// bigMembers is how many members the sets of startBehind have.
const bigMembers = 30_000

// startBehind returns the new primary of the slot of {a}. It has acknowledged that {a}big was copied to {a}copy, and that {a}gone was removed afterwards. Its worker
// applies both only when goOn is called. The node is primary of all other slots as well.
func startBehind(t *testing.T) (nd *testNode, goOn func()) {
	t.Helper()
	return startBehindAfter(t, func([]*testNode) {})
}

// startBehindAfter is startBehind with something that happens just before the first primary dies.
func startBehindAfter(t *testing.T, before func(nodes []*testNode)) (nd *testNode, goOn func()) {
	t.Helper()
	rng := testenv.Rand(t)
	nodes := startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) {
		for _, nd := range nodes {
			nd.copying = true
		}
		nodes[1].timeout = askAgain
	})
	nd = nodes[1]
	var holds atomic.Bool
	free := make(chan struct{})
	goOn = sync.OnceFunc(func() { close(free) })
	t.Cleanup(goOn)
	onLoop(t, nd.loops[0], func() {
		s := nd.Server
		s.copies.Attach(replicator.Host{
			Keyspace: nd.ks, Table: s.opt.Table, Cluster: nd, Logger: s.log, Context: s.ctx, Barrier: s.serving.Barrier, Came: s.memory.CopiesCame,
			Leave: s.together.Leave, Follow: s.together.Follow, Transactions: feature.Transactions,
			Go: func(fn func()) {
				if holds.Swap(false) {
					s.wg.Go(func() { <-free; fn() })
					return
				}
				s.wg.Go(fn)
			},
		})
	})
	slot := slotOf("{a}")
	change(nodes, func(m *ring.Map) { giveCopy(m, slot, 0, 1) })
	waitFor(t, "the copy to be equal", func() bool { return nodes[0].copyIsLive(nd, slot) })
	var members strings.Builder
	for range bigMembers {
		fmt.Fprintf(&members, " %x%x%x%x", rng.Uint64(), rng.Uint64(), rng.Uint64(), rng.Uint64())
	}
	c := nodes[0].client(t)
	c.want("SADD {a}big"+members.String(), fmt.Sprintf(":%d|", bigMembers))
	c.want("SET {a}gone v", "+OK|")
	holds.Store(true)
	c.want("COPY {a}big {a}copy", ":1|")
	c.want("DEL {a}gone", ":1|")
	c.want("SET {a}k v", "+OK|")
	if holds.Load() {
		t.Fatal("the replica has no backlog")
	}
	before(nodes)
	nodes[0].setLease(0)
	nodes[0].bus.Close()
	nodes[0].Close()
	change(nodes[1:], func(m *ring.Map) {
		for slot := range m.Slots {
			if m.Slots[slot].Primary != 1 {
				m.Slots[slot] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
			}
		}
	})
	nd.client(t).want("SET {b}k v", "+OK|")
	return nd, goOn
}

// TestBacklogHoldsCommandsOnItsSlot: commands that name a slot instead of keys see all acknowledged writes, too.
func TestBacklogHoldsCommandsOnItsSlot(t *testing.T) {
	nd, goOn := startBehind(t)
	count, few, many := nd.client(t), nd.client(t), nd.client(t)
	count.send(cmd(fmt.Sprint("CLUSTER COUNTKEYSINSLOT ", slotOf("{a}"))))
	few.send(cmd(fmt.Sprint("CLUSTER GETKEYSINSLOT ", slotOf("{a}"), " 10")))
	many.send(cmd(fmt.Sprint("CLUSTER GETKEYSINSLOT ", slotOf("{a}"), " 10000")))
	for _, c := range []*tclient{count, few, many} {
		c.silent() // it has time for a wrong reply
	}
	goOn()
	count.wantReply(":3|")
	for _, c := range []*tclient{few, many} {
		if got := c.reply(); strings.Contains(got, "gone") || !strings.Contains(got, "copy") {
			t.Errorf("the keys of the slot: %q", got)
		}
	}
}

// TestVirtualBacklogOutlastsHold: a client that has waited for a backlog for longer than --hold gets its reply, since the work goes on.
func TestVirtualBacklogOutlastsHold(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd, goOn := startBehind(t)
		nd.setHold(400 * time.Millisecond)
		c := nd.client(t)
		c.send(cmd("GET {a}k"))
		for i := 0; i < 20 && c.silent(); i++ {
		}
		goOn()
		c.wantReply("$1|v|")
	})
}

// TestBacklogLetsTransactionsRest: a transaction whose first key is in a slot with a backlog waits. It does not go back and forth between its loop and the driver.
func TestBacklogLetsTransactionsRest(t *testing.T) {
	slowUnderRace(t)
	nd, goOn := startBehind(t)
	change([]*testNode{nd}, func(m *ring.Map) { // a cluster with replicas
		e := &m.Slots[slotOf("{c}")]
		e.Replicas[0], e.ReplicaCount = 0, 1
	})
	before := nd.count(stats.Held)
	c := nd.client(t)
	c.send(cmd("RENAME {a}k {b}moved"))
	for range 4 {
		if !c.silent() {
			t.Fatalf("it did not wait: %q", c.reply())
		}
	}
	if tries := nd.count(stats.Held) - before; tries > 100 {
		t.Errorf("one request was tried %d times in a fifth of a second", tries)
	}
	goOn()
	c.wantReply("+OK|")
}

// scanGoesOn matches a reply to SCAN that has no keys, and is not the last. SCAN may stop at a slot that is being handed over.
var scanGoesOn = regexp.MustCompile(`^\*2\|\$\d+\|([1-9]\d*)\|\*0\|$`)

// TestBacklogIsWaitedFor: whatever reaches a slot with a backlog on its new primary finds all acknowledged writes, also after the lease or the term has changed.
func TestBacklogIsWaitedFor(t *testing.T) {
	heavy(t)
	slot := slotOf("{a}")
	anew := func(nd *testNode) { change([]*testNode{nd}, func(m *ring.Map) { m.Slots[slot].Epoch = m.Epoch }) }
	for name, meanwhile := range map[string]func(nd *testNode){
		"nothing":       func(*testNode) {},
		"another term":  anew,
		"with no lease": func(nd *testNode) { nd.setLease(0); anew(nd); anew(nd); nd.setLease(1 << 62) },
		"lost and back": func(nd *testNode) {
			for _, to := range []ring.Index{ring.None, 1} {
				change([]*testNode{nd}, func(m *ring.Map) { m.Slots[slot].Primary, m.Slots[slot].Epoch = to, m.Epoch })
			}
		},
		"a handoff": func(nd *testNode) {
			change([]*testNode{nd}, func(m *ring.Map) { m.Slots[slot].Next = 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			nd, goOn := startBehind(t)
			meanwhile(nd)
			replies := map[*tclient]string{}
			for raw, reply := range map[string]string{
				cmd("SCARD {a}copy"): fmt.Sprintf(":%d|", bigMembers), cmd("MGET {b}k {a}gone"): "*2|$1|v|$-1|", cmd("DBSIZE"): ":4|",
				cmd("KEYS *gone"): "*0|", cmd("SCAN 0 COUNT 100 MATCH *gone"): "*2|$1|0|*0|", cmd("EXISTS {a}gone {b}k"): ":1|",
				encode("EVAL", "return redis.call('exists','{a}gone')", "1", "{b}k"): ":0|",
			} {
				c := nd.client(t)
				c.send(raw)
				c.silent() // it has time for a wrong reply
				replies[c] = reply
			}
			goOn()
			if nd.Map().Slots[slot].Next != ring.None { // the next primary has no copy, so the leader calls it off
				waitFor(t, "the handoff to be refused", func() bool { _, refused := nd.decided(slot); return refused })
				change([]*testNode{nd}, func(m *ring.Map) { m.Slots[slot].Next = ring.None })
			}
			for c, want := range replies {
				got := c.reply()
				for m := scanGoesOn.FindStringSubmatch(got); m != nil; m = scanGoesOn.FindStringSubmatch(got) {
					got = c.do("SCAN " + m[1] + " COUNT 100 MATCH *gone")
				}
				if got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			}
			waitFor(t, "the slot to be free", func() bool { return !nd.ks.AnyTaken() })
		})
	}
	t.Run("FLUSHALL", func(t *testing.T) {
		nd, goOn := startBehind(t)
		c := nd.client(t)
		c.send(cmd("FLUSHALL"))
		c.silent()
		goOn()
		c.wantReply("+OK|")
		c.want("DBSIZE", ":0|")
	})
}
