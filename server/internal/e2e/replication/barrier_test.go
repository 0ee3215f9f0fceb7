package replication

import (
	"runtime"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestGate: replies about a slot wait for its replica, and what the same client asks later waits behind them; nobody else does.
func TestGate(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	keys := nodetest.KeysOnFirstNode(2)
	key, other := keys[0], keys[1]
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	direct, far, bystander := nodes[0].Client(t), nodes[1].Client(t), nodes[1].Client(t)
	want := func(c *nodetest.Client, want string) {
		t.Helper()
		if got := c.Reply(); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	direct.Send(nodetest.Cmd("SET " + key + " a"))
	want(direct, "+OK|") // it has everything

	f.LastSeq.Store(10)
	direct.Send(nodetest.Cmd("SET "+key+" b"), nodetest.Cmd("PING"), nodetest.Cmd("GET "+other))
	far.Send(nodetest.Cmd("GET "+key), nodetest.Cmd("GET "+other))
	if !direct.Silent() || !far.Silent() {
		t.Fatal("a reply did not wait for the replica")
	}
	bystander.Send(nodetest.Cmd("SET "+other+" c"), nodetest.Cmd("GET "+other))
	want(bystander, "+OK|")
	want(bystander, "$1|c|")
	f.AckedSeq.Store(9)
	nodes[0].Ownership.WakeAll()
	if !direct.Silent() || !far.Silent() {
		t.Fatal("a reply did not wait for all that the replica lacks")
	}
	f.AckedSeq.Store(10)
	nodes[0].Ownership.WakeAll()
	want(direct, "+OK|")
	want(direct, "+PONG|")
	want(direct, "$-1|")
	want(far, "$1|b|")
	if got := far.Reply(); got != "$-1|" && got != "$1|c|" {
		t.Fatalf("got %q", got)
	}

	// Out of sync, by a map in which this node is primary still: nobody waits any more.
	f.LastSeq.Store(20)
	direct.Send(nodetest.Cmd("GET " + key))
	if !direct.Silent() {
		t.Fatal("a read did not wait")
	}
	f.InSync.Store(false)
	nodes[0].Ownership.WakeAll()
	want(direct, "$1|b|")
}

// TestGateIsForKeys: what says nothing of keys is answered while a replica is waited for, by whomever it is run; what may, waits.
func TestGateIsForKeys(t *testing.T) {
	nodes := nodetest.Start(t, 2, 2)
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(nodetest.KeysOnFirstNode(1)[0]))
	f.LastSeq.Store(10)
	c := nodes[0].Client(t)
	for _, line := range []string{"PING", "INFO", "ROLE", "CLUSTER INFO", "CLUSTER NODES", "CLUSTER STATUS", "CONFIG GET hz", "CLIENT LIST", "DEBUG SLEEP 0"} {
		if got := c.Do(line); got == "" || got[0] == '-' {
			t.Errorf("%s: %q", line, got)
		}
	}
	for _, line := range []string{"DBSIZE", "KEYS *", "SCAN 0", "RANDOMKEY"} {
		asks := nodes[0].Client(t)
		asks.Send(nodetest.Cmd(line))
		if !asks.Silent() {
			t.Errorf("%s did not wait", line)
		}
	}
}

// TestGateOfWhoIsDeposed: replies that waited when the slot went to another node are never given.
func TestGateOfWhoIsDeposed(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key := nodetest.KeysOnFirstNode(1)[0]
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	direct, far := nodes[0].Client(t), nodes[1].Client(t)
	f.LastSeq.Store(10)
	direct.Send(nodetest.Cmd("SET " + key + " b"))
	far.Send(nodetest.Cmd("SET " + key + " c"))
	if !direct.Silent() || !far.Silent() {
		t.Fatal("a reply did not wait for the replica")
	}
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		e := &m.Slots[nodetest.SlotOf(key)]
		e.Primary, e.Epoch = 1, m.Epoch
		e.Replicas[0], e.ReplicaCount, e.InSync = ring.None, 0, 0
	})
	f.InSync.Store(false) // as the sender does once the slot is not this node's
	if got, err := direct.TryReply(); err == nil {
		t.Errorf("a client was told %q by who is no longer the primary", got)
	}
	// The peer has asked the new primary, which is itself.
	far.WantReply("+OK|")
	far.Want("GET "+key, "$1|c|")
}

// TestGateOfDarkSlot: while it is not known that a replica has what a slot has, replies about the slot wait, whatever it acknowledges.
func TestGateOfDarkSlot(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key := nodetest.KeysOnFirstNode(1)[0]
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	f.IsDark.Store(true)
	c := nodes[0].Client(t)
	c.Send(nodetest.Cmd("GET " + key))
	if !c.Silent() {
		t.Fatal("a read did not wait")
	}
	f.IsDark.Store(false)
	nodes[0].Ownership.WakeAll()
	if got := c.Reply(); got != "$-1|" {
		t.Fatalf("got %q", got)
	}
}

// TestGateAcknowledgedByItsHeir: a replica that has become the primary goes on acknowledging the stream, and has not taken what it was sent. Whoever has lost the
// slot meanwhile gives no reply.
func TestGateAcknowledgedByItsHeir(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key := nodetest.KeysOnFirstNode(1)[0]
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	kept, lost := nodes[0].Client(t), nodes[0].Client(t)
	f.LastSeq.Store(10)
	kept.Send(nodetest.Cmd("SET " + key + " a"))
	if !kept.Silent() {
		t.Fatal("a reply did not wait for the replica")
	}
	f.AckedSeq.Store(10)
	nodes[0].Ownership.WakeAll()
	if got := kept.Reply(); got != "+OK|" {
		t.Fatalf("got %q from who is still the primary", got)
	}

	f.LastSeq.Store(20)
	lost.Send(nodetest.Cmd("SET " + key + " b"))
	if !lost.Silent() {
		t.Fatal("a reply did not wait for the replica")
	}
	// The loop sees all of it in one batch.
	entered, gate, changed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	nodes[0].Loops[0].Events.PostWait(t.Context(), func() { close(entered); <-gate })
	<-entered
	before := nodes[0].Options.Cluster.Map()
	go func() {
		defer close(changed)
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			e := &m.Slots[nodetest.SlotOf(key)]
			e.Primary, e.Epoch = 1, m.Epoch
			e.Replicas[0], e.ReplicaCount, e.InSync = ring.None, 0, 0
		})
	}()
	for nodes[0].Options.Cluster.Map() == before {
		runtime.Gosched()
	}
	f.AckedSeq.Store(20)
	f.InSync.Store(false)
	close(gate)
	<-changed
	if got, err := lost.TryReply(); err == nil {
		t.Errorf("a client was told %q by who is no longer the primary", got)
	}
}

// TestGateOfAFlushIsRedone: a cluster-wide write waits for replicas when a slot goes to another node. That one may lack it, and is asked for it.
func TestGateOfAFlushIsRedone(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key := nodetest.KeysOnFirstNode(1)[0]
	give := func(to ring.Index) {
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			e := &m.Slots[nodetest.SlotOf(key)]
			e.Primary, e.Epoch = to, m.Epoch
			e.Replicas[0], e.ReplicaCount, e.InSync = ring.None, 0, 0
		})
	}
	c, other := nodes[0].Client(t), nodes[1].Client(t)
	give(1)
	c.Want("SET "+key+" v", "+OK|")
	give(0) // node 1 keeps its copy here
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	f.LastSeq.Store(10)
	c.Send(nodetest.Cmd("FLUSHALL"))
	if !c.Silent() {
		t.Fatal("the reply did not wait for the replica")
	}
	give(1)
	f.InSync.Store(false)
	c.WantReply("+OK|")
	other.Want("GET "+key, "$-1|")
}

// TestGateOfWhoWasServed: a loop has served who waits on another one, and before that gives the reply it goes by a map in which the slot is another node's. That one
// need not have what was done.
func TestGateOfWhoWasServed(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nd, l, key := nodes[0], nodes[0].Loops[0], nodetest.KeysOnFirstNode(1)[0]
	nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
	c := nd.Client(t)
	c.Block(t, nd, 1, "TAKE "+key+" 0")
	next := *nd.Map()
	next.Epoch++
	e := &next.Slots[nodetest.SlotOf(key)]
	e.Primary, e.Epoch = 1, next.Epoch
	e.Replicas[0], e.ReplicaCount, e.InSync = ring.None, 0, 0
	nodetest.OnLoop(t, l, func() {
		for p := range l.Requests.Waits.All() {
			p.(*executor.Waiter).Serve([]byte("$1\r\nv\r\n"))
		}
		nd.Mu.Lock()
		nd.CurrentMap = &next
		nd.Mu.Unlock()
		l.Follow(&next) // as at the start of a batch
	})
	if got := c.Reply(); !strings.HasPrefix(got, "-ERR ") {
		t.Errorf("the client was told %q by who is no longer the primary", got)
	}
}
