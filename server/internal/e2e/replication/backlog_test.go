package replication

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// startWithBacklog calls [nodetest.StartWithBacklog] without a hook.
func startWithBacklog(t *testing.T) (nd *nodetest.Node, resume func()) {
	t.Helper()
	return nodetest.StartWithBacklog(t, func([]*nodetest.Node) {})
}

// TestBacklogHoldsCommandsOnItsSlot: commands that name a slot instead of keys see all acknowledged writes, too.
func TestBacklogHoldsCommandsOnItsSlot(t *testing.T) {
	nodetest.Raced(t)
	nd, resume := startWithBacklog(t)
	count, few, many := nd.Client(t), nd.Client(t), nd.Client(t)
	count.Send(nodetest.Cmd(fmt.Sprint("CLUSTER COUNTKEYSINSLOT ", nodetest.SlotOf("{a}"))))
	few.Send(nodetest.Cmd(fmt.Sprint("CLUSTER GETKEYSINSLOT ", nodetest.SlotOf("{a}"), " 10")))
	many.Send(nodetest.Cmd(fmt.Sprint("CLUSTER GETKEYSINSLOT ", nodetest.SlotOf("{a}"), " 10000")))
	for _, c := range []*nodetest.Client{count, few, many} {
		c.Silent() // allow time for a premature reply
	}
	resume()
	count.WantReply(":3|")
	for _, c := range []*nodetest.Client{few, many} {
		if got := c.Reply(); strings.Contains(got, "gone") || !strings.Contains(got, "copy") {
			t.Errorf("the keys of the slot: %q", got)
		}
	}
}

// TestVirtualBacklogOutlastsHold checks that a request waits for a backlog beyond --hold, since the backlog will
// finish.
func TestVirtualBacklogOutlastsHold(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, resume := startWithBacklog(t)
		nd.SetHold(400 * time.Millisecond)
		c := nd.Client(t)
		c.Send(nodetest.Cmd("GET {a}k"))
		for i := 0; i < 20 && c.Silent(); i++ {
		}
		resume()
		c.WantReply("$1|v|")
	})
}

// TestBacklogCausesNoBusyRetry checks that a transaction on a slot with a backlog waits, rather than bouncing between
// its loop and the driver.
func TestBacklogCausesNoBusyRetry(t *testing.T) {
	nd, resume := startWithBacklog(t)
	nodetest.ChangeMap([]*nodetest.Node{nd}, func(m *ring.Map) { // a cluster with replicas
		e := &m.Slots[nodetest.SlotOf("{c}")]
		e.Replicas[0], e.ReplicaCount = 0, 1
	})
	before := nd.Count(stats.Held)
	c := nd.Client(t)
	c.Send(nodetest.Cmd("RENAME {a}k {b}moved"))
	for range 4 {
		if !c.Silent() {
			t.Fatalf("it did not wait: %q", c.Reply())
		}
	}
	if tries := nd.Count(stats.Held) - before; tries > 100 {
		t.Errorf("one request was tried %d times in a fifth of a second", tries)
	}
	resume()
	c.WantReply("+OK|")
}

// emptyScanPage matches an empty SCAN reply with a nonzero cursor. SCAN may pause at a slot in handoff.
var emptyScanPage = regexp.MustCompile(`^\*2\|\$\d+\|([1-9]\d*)\|\*0\|$`)

// TestBacklogIsWaitedFor checks that every command on a promoted replica with a backlog sees all acknowledged writes,
// even after the lease or the term has changed.
func TestBacklogIsWaitedFor(t *testing.T) {
	nodetest.SkipHeavy(t)
	slot := nodetest.SlotOf("{a}")
	newTerm := func(nd *nodetest.Node) {
		nodetest.ChangeMap([]*nodetest.Node{nd}, func(m *ring.Map) { m.Slots[slot].Epoch = m.Epoch })
	}
	for name, meanwhile := range map[string]func(nd *nodetest.Node){
		"nothing":       func(*nodetest.Node) {},
		"another term":  newTerm,
		"with no lease": func(nd *nodetest.Node) { nd.SetLease(0); newTerm(nd); newTerm(nd); nd.SetLease(1 << 62) },
		"lost and back": func(nd *nodetest.Node) {
			for _, to := range []ring.Index{ring.None, 1} {
				nodetest.ChangeMap([]*nodetest.Node{nd}, func(m *ring.Map) { m.Slots[slot].Primary, m.Slots[slot].Epoch = to, m.Epoch })
			}
		},
		"a handoff": func(nd *nodetest.Node) {
			nodetest.ChangeMap([]*nodetest.Node{nd}, func(m *ring.Map) { m.Slots[slot].Next = 0 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			nd, resume := startWithBacklog(t)
			meanwhile(nd)
			replies := map[*nodetest.Client]string{}
			for raw, reply := range map[string]string{
				nodetest.Cmd("SCARD {a}copy"): fmt.Sprintf(":%d|", nodetest.BacklogSetSize), nodetest.Cmd("MGET {b}k {a}gone"): "*2|$1|v|$-1|", nodetest.Cmd("DBSIZE"): ":4|",
				nodetest.Cmd("KEYS *gone"): "*0|", nodetest.Cmd("SCAN 0 COUNT 100 MATCH *gone"): "*2|$1|0|*0|", nodetest.Cmd("EXISTS {a}gone {b}k"): ":1|",
				nodetest.Encode("EVAL", "return redis.call('exists','{a}gone')", "1", "{b}k"): ":0|",
			} {
				c := nd.Client(t)
				c.Send(raw)
				c.Silent() // allow time for a premature reply
				replies[c] = reply
			}
			resume()
			if nd.Map().Slots[slot].Next != ring.None { // the target has no replica, so the leader cancels the handoff
				nodetest.WaitFor(t, "the handoff to be refused", func() bool { _, refused := nd.HandoffDecision(slot); return refused })
				nodetest.ChangeMap([]*nodetest.Node{nd}, func(m *ring.Map) { m.Slots[slot].Next = ring.None })
			}
			for c, want := range replies {
				got := c.Reply()
				for m := emptyScanPage.FindStringSubmatch(got); m != nil; m = emptyScanPage.FindStringSubmatch(got) {
					got = c.Do("SCAN " + m[1] + " COUNT 100 MATCH *gone")
				}
				if got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			}
			nodetest.WaitFor(t, "the slot to be free", func() bool { return !nd.Keyspace.AnyTxnLocked() })
		})
	}
	t.Run("FLUSHALL", func(t *testing.T) {
		nd, resume := startWithBacklog(t)
		c := nd.Client(t)
		c.Send(nodetest.Cmd("FLUSHALL"))
		c.Silent()
		resume()
		c.WantReply("+OK|")
		c.Want("DBSIZE", ":0|")
	})
}
