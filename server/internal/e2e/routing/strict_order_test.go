package routing

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const (
	linkStall = 50 * zoneRTT // too short for any timeout
	absent    = "$-1|"
)

// reordering provokes a pipeline to run out of order, and reports whether a client saw that. Its keys begin with name.
type reordering func(c *boottest.Cluster, name string) bool

// overtakenWrite sends a pipeline through the first node, whose link to the primary of $data stalls.
func overtakenWrite(pipeline string) reordering {
	return func(c *boottest.Cluster, name string) bool {
		via, slow, fast := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		data, ready := c.KeyOn(name+"data", slow, fast), c.KeyOn(name+"ready", fast, slow)
		c.Links.Cut(via, slow, linkStall)
		done := via.Background(strings.Split(strings.NewReplacer("$data", data, "$ready", ready).Replace(pipeline), "; ")...)
		boottest.Pause(linkStall / 2)
		seen := fast.Do("EXISTS "+ready) == ":1|" && slow.Do("EXISTS "+data) == ":0|"
		<-done
		via.Want(":2|", "EXISTS "+data+" "+ready)
		return seen
	}
}

// overtakenRead stalls the GET of a flag, while another client sets the data and then the flag.
func overtakenRead(c *boottest.Cluster, name string) bool {
	via, slow, fast := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	data, ready := c.KeyOn(name+"data", fast, slow), c.KeyOn(name+"ready", slow, fast)
	c.Links.Cut(via, slow, linkStall)
	read := make(chan []string)
	go func() { read <- sendPipeline(via, "GET "+ready, "GET "+data) }()
	boottest.Pause(linkStall / 4)
	fast.Want("+OK|", "SET "+data+" 1")
	slow.Want("+OK|", "SET "+ready+" 1")
	return !slices.Equal(<-read, []string{"$1|1|", "$1|1|"})
}

// overtakenPublish stalls a message on its way to the primary of its channel.
func overtakenPublish(c *boottest.Cluster, name string) bool {
	via, slow, fast := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	channel, ready := c.KeyOn(name+"channel", slow), c.KeyOn(name+"ready", fast, slow)
	subscriber, err := slow.Dial()
	c.Must(err)
	defer subscriber.Conn.Close()
	subscriber.Do("SUBSCRIBE " + channel)
	c.Links.Cut(via, slow, linkStall)
	done := via.Background("PUBLISH "+channel+" 1", "SET "+ready+" 1")
	boottest.Pause(linkStall / 2)
	defer func() { <-done }()
	return fast.Do("EXISTS "+ready) == ":1|"
}

// lostWithClientsNode kills the client's node, which is the primary of the data, before the replica has the data. The
// arguments are indexes of nodes. For a cluster-aware client, the flag's primary is 0 too.
func lostWithClientsNode(flagPrimary, flagReplica int) reordering {
	return func(c *boottest.Cluster, name string) bool {
		via, replica := c.Nodes[0], c.Nodes[1]
		data, ready := c.KeyOn(name+"data", via, replica), c.KeyOn(name+"ready", c.Nodes[flagPrimary], c.Nodes[flagReplica])
		c.Links.Cut(via, replica, linkStall)
		done := via.Background("SET "+data+" 1", "SET "+ready+" 1")
		boottest.Pause(linkStall / 2)
		via.Mute(true)
		c.Links.Reset(via, replica)
		boottest.CutPower(via)
		<-done
		defer restart(c, via)
		replica.AwaitReply(absent, "GET "+data)
		return replica.Do("GET "+ready) != absent
	}
}

func restart(c *boottest.Cluster, n *boottest.Node) {
	n.Start()
	c.AwaitHealthy()
	c.SpreadSlots()
}

// delayedByFailover kills the primary of the data while the write is on its way there.
func delayedByFailover(c *boottest.Cluster, name string) bool {
	via, doomed, other := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	data, ready := c.KeyOn(name+"data", doomed, other), c.KeyOn(name+"ready", other, via)
	doomed.Mute(true)
	done := via.Background("SET "+data+" 1", "SET "+ready+" 1")
	boottest.Pause(linkStall)
	seen := other.Do("GET "+ready) != absent
	boottest.CutPower(doomed)
	<-done
	via.Want(":2|", "EXISTS "+data+" "+ready)
	restart(c, doomed)
	return seen
}

// sendPipeline returns the replies that arrive before the connection breaks.
func sendPipeline(n *boottest.Node, lines ...string) (replies []string) {
	cl, err := n.Dial()
	if err != nil {
		return nil
	}
	defer cl.Conn.Close()
	var raw []byte
	for _, line := range lines {
		raw = append(raw, nodetest.Cmd(line)...)
	}
	for _, err = cl.Conn.Write(raw); err == nil && len(replies) < len(lines); {
		var reply string
		if reply, err = cl.TryReply(); err == nil {
			replies = append(replies, reply)
		}
	}
	return replies
}

// TestVirtualStrictOrder checks that each reordering happens without strict-order, and not with it.
func TestVirtualStrictOrder(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	boottest.RunWithRTT(t, zoneRTT, 3, boottest.Settings{"appendonly": "no"}, func(c *boottest.Cluster) {
		c.SpreadSlots()
		for _, test := range []struct {
			name    string
			provoke reordering
		}{
			{"set", overtakenWrite("SET $data 1; SET $ready 1")},
			{"zadd", overtakenWrite("ZADD $data 1 a; ZADD $ready 1 a")},
			{"mset", overtakenWrite("MSET $data 1 $ready 1")},
			{"multi", overtakenWrite("MULTI; SET $data 1; EXEC; MULTI; SET $ready 1; EXEC")},
			{"script", overtakenWrite("SET $data 1; EVAL redis.call('incr',KEYS[1]) 1 $ready")},
			{"get", overtakenRead},
			{"publish", overtakenPublish},
			{"lost", lostWithClientsNode(2, 1)},
			{"lost-local", lostWithClientsNode(0, 2)},
			{"failover", delayedByFailover},
		} {
			for _, strict := range []string{"no", "yes"} {
				c.Nodes[2].Want("+OK|", "CONFIG SET strict-order "+strict)
				if seen := test.provoke(c, test.name+strict); seen != (strict == "no") {
					c.T.Errorf("%s with strict-order %s: out of order: %v", test.name, strict, seen)
				}
			}
		}
	})
}

// TestVirtualStrictOrderWithoutReplicas cuts the power of the client's node before its journal has the data.
func TestVirtualStrictOrderWithoutReplicas(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	boottest.RunWithRTT(t, zoneRTT, 3, boottest.Settings{"appendfsync": "always", "replicas": "0", "strict-order": "yes"}, func(c *boottest.Cluster) {
		c.SpreadSlots()
		via, other := c.Nodes[0], c.Nodes[1]
		data, ready := c.KeyOn("data", via), c.KeyOn("ready", other)
		via.Disk.SetSyncTime(linkStall)
		done := via.Background("SET "+data+" 1", "SET "+ready+" 1")
		boottest.Pause(linkStall / 2)
		boottest.CutPower(via)
		<-done
		via.Start()
		c.AwaitHealthy()
		other.Want(absent, "GET "+ready)
	})
}

// TestStrictOrderOfKeylessCommands checks that they wait for a forwarded write too.
func TestStrictOrderOfKeylessCommands(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.StrictOrder = true
	nd, links, nodes := nodetest.StartWithFakePeer(t, settings)
	peer, c, set := nodetest.AwaitPeer(t, nd, links, nodes[1]), nd.Client(t), "SET "+nodetest.KeyOn(1, 2, "data")+" 1"
	c.Send(nodetest.Cmd(set), nodetest.Cmd("CLIENT SETNAME ready"))
	forwarded := peer.Expect(set)
	nodetest.WaitForHeld(t, nd, 0, 1)
	peer.SendReply(forwarded.ID, "+OK\r\n")
	c.WantReply("+OK|")
	c.WantReply("+OK|")
}

// chain is the keys that one pipeline creates in order. Any reader must find a prefix of them.
type chain struct {
	keys    []string
	replies []string // to the writes

	mu   sync.Mutex
	gaps []int // the indexes of keys that were absent after a later one was seen
}

func newChain(name string, length int) *chain {
	ch := new(chain)
	for i := range length {
		ch.keys = append(ch.keys, fmt.Sprintf("{%s:%d}%d", name, i*2/3, i)) // some neighbors share a slot
	}
	return ch
}

func (ch *chain) write(via *boottest.Node) {
	var lines []string
	for _, key := range ch.keys {
		lines = append(lines, "SET "+key+" 1")
	}
	ch.replies = sendPipeline(via, lines...)
}

// read gets the keys in one pipeline, from the last to the first.
func (ch *chain) read(via *boottest.Node) {
	var lines []string
	for _, key := range slices.Backward(ch.keys) {
		lines = append(lines, "GET "+key)
	}
	replies, sawLater := sendPipeline(via, lines...), false
	ch.mu.Lock()
	defer ch.mu.Unlock()
	for i, reply := range replies {
		if sawLater && reply == absent {
			ch.gaps = append(ch.gaps, len(ch.keys)-1-i)
		}
		sawLater = sawLater || reply == "$1|1|"
	}
}

// run writes the chain through one node, and meanwhile reads it through all.
func (ch *chain) run(nodes []*boottest.Node, via *boottest.Node) {
	const maxReads = 8
	var written atomic.Bool
	var readers sync.WaitGroup
	for _, n := range nodes {
		readers.Go(func() {
			for i := 0; i < maxReads && !written.Load(); i++ {
				ch.read(n)
			}
		})
	}
	ch.write(via)
	written.Store(true)
	readers.Wait()
}

// hasGap reports whether a reader missed a key whose write has not failed.
func (ch *chain) hasGap() bool {
	return slices.ContainsFunc(ch.gaps, func(i int) bool { return i >= len(ch.replies) || ch.replies[i] == "+OK|" })
}

// TestVirtualStrictOrderUnderFaults runs pipelines of many lengths, so that commands travel singly and in batches.
func TestVirtualStrictOrderUnderFaults(t *testing.T) {
	testenv.CheckOnly(t, "it boots whole nodes")
	boottest.RunWithRTT(t, zoneRTT, 3, boottest.Settings{"appendonly": "no", "strict-order": "yes"}, func(c *boottest.Cluster) {
		for _, fault := range pipelineFaults {
			if !testenv.Soak() && !slices.Contains(quickFaults, fault.name) {
				continue
			}
			c.SpreadSlots()
			var chains []*chain
			var running sync.WaitGroup
			a, b := randomPair(c)
			fault.inject(c, a, b, func() {
				for _, via := range c.Nodes {
					ch := newChain(fmt.Sprint(fault.name, len(chains)), 2<<c.Rand.IntN(6))
					chains = append(chains, ch)
					running.Go(func() { ch.run(c.Nodes, via) })
				}
				boottest.Pause(c.UpTo(6*zoneRTT) + time.Microsecond)
			})
			running.Wait()
			c.AwaitHealthy()
			for _, ch := range chains {
				if ch.read(b); ch.hasGap() {
					c.T.Errorf("%s: gaps at %v in %q, whose writes got %q", fault.name, ch.gaps, ch.keys, ch.replies)
				}
			}
			if fault.name == "stall" {
				wantBatches(c)
			}
		}
	})
}
