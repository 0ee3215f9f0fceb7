package replication

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// historyCluster is three nodes with an eviction policy. Nodes 0 and 1 are the primary and the replica of the slot of
// {a}. Node 2 is the primary of other.
type historyCluster struct {
	t     *testing.T
	nodes []*nodetest.Node
	slot  uint16
	other string
}

func startHistoryCluster(t *testing.T, p store.Policy) *historyCluster {
	settings := nodetest.DefaultSettings()
	settings.MaxMemory = 1 << 30
	c := &historyCluster{t: t, slot: nodetest.SlotOf("{a}"), other: nodetest.KeyOn(2, 3, "other")}
	c.nodes = nodetest.StartWith(t, 3, 3, 2, settings, func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.Replicate = true
		}
		nodes[1].NodeTimeout = nodetest.ShortNodeTimeout
	})
	for _, nd := range c.nodes {
		nd.Keyspace.SetEviction(p, 64)
	}
	nodetest.ChangeMap(c.nodes, func(m *ring.Map) { nodetest.SetReplica(m, c.slot, 0, 1) })
	nodetest.WaitFor(t, "the replica to sync", func() bool { return c.nodes[0].ReplicaIsLive(c.nodes[1], c.slot) })
	return c
}

// age makes keys look unused for a day, on the nodes that have them.
func (c *historyCluster) age(keys ...string) {
	for _, nd := range c.nodes {
		ks, now := nd.Keyspace, time.Now().UnixMilli()
		ks.LockSlot(c.slot)
		for _, key := range keys {
			if it := ks.Lookup(ks.Ref(c.slot, 0, []byte(key)), now, 0); it.Exists() {
				ks.SetAccess(it, 24*3600, 0, now)
			}
		}
		ks.UnlockSlot(c.slot)
	}
}

// used reports whether a node knows of an access since age.
func (c *historyCluster) used(nd *nodetest.Node, key string) bool {
	ks, now := nd.Keyspace, time.Now().UnixMilli()
	ks.LockSlot(c.slot)
	defer ks.UnlockSlot(c.slot)
	it := ks.Lookup(ks.Ref(c.slot, 0, []byte(key)), now, 0)
	if !it.Exists() {
		c.t.Fatalf("%s is missing", key)
	}
	if ks.TracksLFU() {
		return ks.Freq(it, now) > 0
	}
	return it.Idle(now) < 3600
}

// handOff makes a replica the primary, by the two steps of a handoff.
func (c *historyCluster) handOff(to ring.Index) *nodetest.Node {
	nodetest.ChangeMap(c.nodes, func(m *ring.Map) { m.Slots[c.slot].Next = to })
	nodetest.WaitFor(c.t, "the release", func() bool { released, _ := c.nodes[0].HandoffDecision(c.slot); return released })
	nodetest.ChangeMap(c.nodes, func(m *ring.Map) { nodetest.SetReplica(m, c.slot, to, 0) })
	return c.nodes[to]
}

func (c *historyCluster) failOver() *nodetest.Node {
	c.nodes[0].SetLease(0)
	c.nodes[0].Bus.Close()
	c.nodes[0].Close()
	nodetest.ChangeMap(c.nodes[1:], func(m *ring.Map) {
		for slot := range m.Slots {
			if m.Slots[slot].Primary == 0 {
				m.Slots[slot] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
			}
		}
	})
	return c.nodes[1]
}

// move copies the slot to a node that has never had it, and hands it off, as a rebalance does.
func (c *historyCluster) move() *nodetest.Node {
	nodetest.ChangeMap(c.nodes, func(m *ring.Map) { m.Slots[c.slot].Replicas[1], m.Slots[c.slot].ReplicaCount = 2, 2 })
	nodetest.WaitFor(c.t, "the full sync", func() bool { return c.nodes[0].ReplicaIsLive(c.nodes[2], c.slot) })
	nodetest.ChangeMap(c.nodes, func(m *ring.Map) { m.Slots[c.slot].InSync = 0b11 })
	return c.handOff(2)
}

func TestVirtualAccessHistorySurvives(t *testing.T) {
	for name, change := range map[string]func(*historyCluster) *nodetest.Node{
		"failover":  (*historyCluster).failOver,
		"handoff":   func(c *historyCluster) *nodetest.Node { return c.handOff(1) },
		"rebalance": (*historyCluster).move,
	} {
		for _, p := range []store.Policy{store.AllKeysLRU, store.AllKeysLFU, store.AllKeysDensity} {
			t.Run(name+"/"+p.String(), func(t *testing.T) {
				nodetest.InVirtualTime(t, func(t *testing.T) { checkHistory(startHistoryCluster(t, p), change) })
			})
		}
	}
}

// checkHistory uses keys in various ways, and checks which of them the next primary takes for used.
func checkHistory(c *historyCluster, change func(*historyCluster) *nodetest.Node) {
	t, large := c.t, strings.Repeat("v", 2*store.MaxImage)
	client, noTouch := c.nodes[2].Client(t), c.nodes[0].Client(t)
	noTouch.Want("CLIENT NO-TOUCH ON", "+OK|")
	hot := strings.Fields("{a}get {a}touch {a}multi {a}script {a}crossnode {a}noeffect {a}written {a}hash {a}large")
	cold := strings.Fields("{a}cold {a}notouch {a}exists {a}coldhash {a}coldlarge")
	for _, key := range append(cold, hot...) {
		switch {
		case strings.HasSuffix(key, "hash"):
			client.Want("HSET "+key+" f v", ":1|")
		case strings.HasSuffix(key, "large"):
			client.Want("SET "+key+" "+large, "+OK|")
		default:
			client.Want("SET "+key+" v", "+OK|")
		}
	}
	nodetest.WaitFor(t, "hints to be on", func() bool {
		c.age(hot[0])
		client.Do("GET " + hot[0])
		return c.nodes[0].Keyspace.HasHints()
	})
	nodetest.WaitFor(t, "the first hint", func() bool { return c.used(c.nodes[1], hot[0]) })
	c.age(append(cold, hot...)...)

	noTouch.Want("GET {a}notouch", "$1|v|")
	client.Want("EXISTS {a}exists", ":1|")
	client.Want("GET {a}get", "$1|v|")
	noTouch.Want("TOUCH {a}touch", ":1|")
	client.WantMulti("*1|$1|v|", "GET {a}multi")
	client.Want("EVAL return(redis.call('GET',KEYS[1])) 1 {a}script", "$1|v|")
	client.WantMulti("*2|$1|v|+OK|", "GET {a}crossnode", "SET "+c.other+" v")
	client.Want("SETNX {a}noeffect w", ":0|")
	client.Want("APPEND {a}written w", ":2|")
	client.Want("HGET {a}hash f", "$1|v|")
	client.Want("STRLEN {a}large", fmt.Sprintf(":%d|", len(large)))
	for _, key := range hot {
		nodetest.WaitFor(t, "the hint for "+key, func() bool { return c.used(c.nodes[1], key) })
	}

	next := change(c)
	next.Client(t).Want("EXISTS {a}get", ":1|")
	for i, key := range append(hot, cold...) {
		if want := i < len(hot); c.used(next, key) != want {
			t.Errorf("%s counts as used: %t", key, !want)
		}
	}
}
