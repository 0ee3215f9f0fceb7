//go:build front_portable

package roundtrips

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv/memnet"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const (
	rtt       = time.Millisecond // between any two nodes or clients
	nodeCount = 3
)

// pause lets virtual time pass.
func pause(d time.Duration) { time.Sleep(d) }

// settle waits for the messages that follow a reply, such as those that release slot locks.
func settle() { pause(10 * rtt) }

// primaryOf gives each node one range of slots, as in a new cluster.
func primaryOf(slot uint16) ring.Index { return ring.Index(int(slot) * nodeCount / ring.Slots) }

// replicaOf spreads the replicas of a primary's slots over both other nodes.
func replicaOf(slot uint16) ring.Index { return (primaryOf(slot) + 1 + ring.Index(slot%2)) % nodeCount }

// startPrimaries starts a cluster without replicas.
func startPrimaries(t *testing.T, roundTrip time.Duration) []*nodetest.Node {
	t.Helper()
	return nodetest.StartWith(t, nodeCount, nodeCount, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		nodes[0].Network.(*memnet.Network).ExtraLatency = roundTrip/2 - memnet.Latency
		for _, nd := range nodes {
			nd.Replicate = true
		}
		for slot := range uint16(ring.Slots) {
			nodes[0].CurrentMap.Slots[slot].Primary = primaryOf(slot)
		}
	})
}

// startNodes starts a cluster in which each slot has an in-sync replica.
func startNodes(t *testing.T, roundTrip time.Duration) []*nodetest.Node {
	t.Helper()
	nodes := startPrimaries(t, roundTrip)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for slot := range uint16(ring.Slots) {
			nodetest.SetReplica(m, slot, primaryOf(slot), replicaOf(slot))
		}
	})
	for slot := range uint16(ring.Slots) {
		live := func() bool { return nodes[primaryOf(slot)].ReplicaIsLive(nodes[replicaOf(slot)], slot) }
		nodetest.WaitFor(t, "the replicas to sync", live)
	}
	return nodes
}

// cluster is the view that one subtest has of the nodes.
type cluster struct {
	t     *testing.T
	nodes []*nodetest.Node
	names *strings.Replacer
}

// newCluster deletes all keys. In requests, $0, $1 and $2 stand for hash tags whose primary is that node. The tags
// differ between subtests, so that nothing that a node has learned about keys carries over.
func newCluster(t *testing.T, nodes []*nodetest.Node) *cluster {
	t.Helper()
	var names []string
	for i, node := int(nodetest.SlotOf(t.Name())), ring.Index(0); node < nodeCount; i++ {
		if tag := "{" + strconv.Itoa(i) + "}"; primaryOf(nodetest.SlotOf(tag)) == node {
			names = append(names, "$"+strconv.Itoa(int(node)), tag)
			node++
		}
	}
	c := &cluster{t: t, nodes: nodes, names: strings.NewReplacer(names...)}
	c.connect(0).do(cmd("FLUSHALL", ok))
	settle()
	return c
}

// conn is a connection that any number of goroutines can share, as the callers of Lettuce or ioredis do.
type conn struct {
	*cluster
	client *nodetest.Client

	mu   sync.Mutex    // guards last, and orders the writes
	last chan struct{} // closed when the replies to the latest request have been read
}

func (c *cluster) connect(node int) *conn {
	cn := &conn{cluster: c, client: c.nodes[node].Client(c.t), last: make(chan struct{})}
	close(cn.last)
	return cn
}

// do sends a request at once, checks its replies, and returns the last one. It returns "" if the test has failed.
func (c *conn) do(r request) (reply string) {
	var out []byte
	for _, command := range r {
		out = append(out, nodetest.Cmd(c.names.Replace(command.line))...)
	}
	done := make(chan struct{})
	defer close(done)
	c.mu.Lock()
	_, err := c.client.Conn.Write(out)
	previous := c.last
	c.last = done
	c.mu.Unlock()

	if <-previous; c.t.Failed() {
		return ""
	}
	for i, command := range r {
		if err == nil {
			reply, err = c.client.TryReply()
		}
		if err != nil || !matches(reply, command.want) {
			c.t.Errorf("command %d, %.80q: got %.200q, %v; want %.200q", i, command.line, reply, err, command.want)
			return ""
		}
	}
	return reply
}
