package boottest

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/test/testenv/memnet"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

// SyncTime is how long a disk takes to sync: ten round trips, so that power cuts often hit a sync.
const SyncTime = 20 * memnet.Latency

// Pause lets virtual time pass.
func Pause(d time.Duration) { time.Sleep(d) }

// Settings maps the names of settings to their values.
type Settings map[string]string

// Cluster is a set of nodes on an in-memory network.
type Cluster struct {
	T     *testing.T
	Net   *memnet.Network
	Links *Links
	Rand  *rand.Rand // seeded by testenv
	Nodes []*Node
	log   logBuffer
	Sent  atomic.Int64 // bytes that the nodes have written to connections
}

// Run calls test with a healthy cluster of n nodes. appendonly is on, unless set says otherwise.
func Run(t *testing.T, n int, set Settings, test func(*Cluster)) {
	t.Helper()
	RunWithRTT(t, 2*memnet.Latency, n, set, test)
}

// RunWithRTT is Run with that round-trip time between the nodes.
func RunWithRTT(t *testing.T, rtt time.Duration, n int, set Settings, test func(*Cluster)) {
	t.Helper()
	if !netloop.Portable {
		t.Skip("virtual time needs -tags front_portable")
	}
	testenv.SkipUnderRace(t, "a node takes seconds to start there")
	c := &Cluster{T: t, Rand: testenv.Rand(t), Links: newLinks(rtt)}
	for i := range n {
		port := strconv.Itoa(testenv.FreePort(t)) // a node probes its real port before it uses the network
		own := Settings{
			"bind": "127.0.0.1", "port": port, "dir": filepath.Join(testenv.FastDir(t), "node"),
			"appendonly": "yes", "auto-colocate": "no",
		}
		if maps.Copy(own, set); i > 0 {
			own["join"] = c.Nodes[0].Addr
		}
		c.Nodes = append(c.Nodes, &Node{Cluster: c, Addr: "127.0.0.1:" + port, Settings: own, Disk: faultfs.New(c.Rand.Uint64())})
	}
	memnet.Test(t, func(t *testing.T, network *memnet.Network) {
		c.T, c.Net = t, network
		defer func() {
			if CutPower(c.Nodes...); t.Failed() {
				t.Logf("the end of the nodes' log:\n%s", c.log.String())
			}
		}()
		for _, x := range c.Nodes {
			x.Disk.SetSyncTime(SyncTime)
			x.Start()
		}
		c.AwaitHealthy()
		c.Await("slots on all nodes", func() bool {
			return !slices.ContainsFunc(c.Nodes[0].Status().Nodes, func(s client.NodeStatus) bool { return s.PrimarySlots == 0 })
		})
		c.AwaitHealthy()
		test(c)
	})
}

// RestartAll cuts the power of all nodes, and waits until they are back.
func (c *Cluster) RestartAll() {
	c.T.Helper()
	CutPower(c.Nodes...)
	Start(c.Nodes...)
	c.AwaitHealthy()
}

// Others returns all nodes but the given ones.
func (c *Cluster) Others(than ...*Node) []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return slices.Contains(than, n) })
}

// Await polls cond for two minutes.
func (c *Cluster) Await(what string, cond func() bool) {
	c.T.Helper()
	for end := time.Now().Add(2 * time.Minute); !cond(); Pause(50 * time.Millisecond) {
		if time.Now().After(end) {
			c.T.Fatalf("waited in vain for %s; the first node has the status %s", what, c.Nodes[0].Status().Raw)
		}
	}
}

// AwaitHealthy waits until all nodes serve, and no slot is missing a replica or is moving.
func (c *Cluster) AwaitHealthy() {
	c.T.Helper()
	c.Await("a healthy cluster", func() bool {
		return !slices.ContainsFunc(c.Nodes, func(n *Node) bool {
			s := n.Status()
			// Only a rebalance evens out the slots after a restart, and only a test causes the other two problems.
			unexpected := func(p client.Problem) bool {
				return p.Kind != client.ProblemUnevenSlots && p.Kind != client.ProblemImportMode && p.Kind != client.ProblemTimeoutMismatch
			}
			onlyExpected := len(s.Problems) > 0 && !slices.ContainsFunc(s.Problems, unexpected) && s.Settled(len(c.Nodes))
			healthy := s.Health.State == client.HealthHealthy || onlyExpected
			return len(s.Nodes) != len(c.Nodes) || s.Placing || s.Slots.Unserved+s.Slots.Migrating > 0 ||
				!healthy || !strings.HasPrefix(n.Do("DBSIZE"), ":")
		})
	})
}

// KeyOn returns a key whose slot has that primary, followed by those replicas.
func (c *Cluster) KeyOn(name string, nodes ...*Node) string {
	c.T.Helper()
	for i := range 1000 {
		key := fmt.Sprint(name, ":", i)
		if has := nodes[0].Holders(key); slices.Equal(has[:min(len(has), len(nodes))], nodes) {
			return key
		}
	}
	c.T.Fatal("no slot has these nodes")
	return ""
}

// Must fails the test if there is an error.
func (c *Cluster) Must(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}

// DialContext implements client.Dialer.
func (c *Cluster) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return c.Net.Dial(ctx, addr)
}

// SpreadSlots waits until each node is the primary of many slots, and the map has stopped changing.
func (c *Cluster) SpreadSlots() {
	n := c.Nodes[0]
	c.Await("slots on all nodes", func() bool {
		c.AwaitHealthy()
		before := n.Status()
		if slices.ContainsFunc(before.Nodes, func(s client.NodeStatus) bool { return s.PrimarySlots < 2000 }) {
			n.Do("CLUSTER REBALANCE START")
			Pause(time.Second)
			return false
		}
		Pause(2 * time.Second) // a short fault may be noticed after its end
		return n.Status().Epoch == before.Epoch
	})
}

// DialNode connects a client to the node with that index.
func (c *Cluster) DialNode(i int) (net.Conn, error) {
	return c.Net.Dial(context.Background(), c.Nodes[i].Addr)
}

// UpTo returns a random duration below d.
func (c *Cluster) UpTo(d time.Duration) time.Duration { return time.Duration(c.Rand.Int64N(int64(d))) }
