package replication

import (
	"runtime"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestBarrier checks that replies on a slot, and the same client's later replies, wait for the replica, while others do
// not.
func TestBarrier(t *testing.T) {
	nodetest.Raced(t)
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
	want(direct, "+OK|") // the replica is up to date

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

	// Once the replica is out of sync and this node is still primary, replies stop waiting.
	f.LastSeq.Store(20)
	direct.Send(nodetest.Cmd("GET " + key))
	if !direct.Silent() {
		t.Fatal("a read did not wait")
	}
	f.InSync.Store(false)
	nodes[0].Ownership.WakeAll()
	want(direct, "$1|b|")
}

// TestBarrierOnlyDelaysDataCommands checks that only commands that can reveal keys wait for a replica.
func TestBarrierOnlyDelaysDataCommands(t *testing.T) {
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

// TestBarrierOnDeposedPrimary checks that replies still waiting when the slot moves away are never sent.
func TestBarrierOnDeposedPrimary(t *testing.T) {
	nodetest.Raced(t)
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
	f.InSync.Store(false) // as the real sender does when the node loses the slot
	if got, err := direct.TryReply(); err == nil {
		t.Errorf("a client got %q from the deposed primary", got)
	}
	// The forwarding node retries on the new primary, which is itself.
	far.WantReply("+OK|")
	far.Want("GET "+key, "$1|c|")
}

// TestBarrierOnUnverifiedSlot checks that replies wait while a replica's state is unverified, whatever it acknowledges.
func TestBarrierOnUnverifiedSlot(t *testing.T) {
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

// TestBarrierIgnoresSuccessorsAcks has a promoted replica keep acknowledging the stream without applying it. The old
// primary must not release replies on those acknowledgements.
func TestBarrierIgnoresSuccessorsAcks(t *testing.T) {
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
		t.Fatalf("got %q from the current primary", got)
	}

	f.LastSeq.Store(20)
	lost.Send(nodetest.Cmd("SET " + key + " b"))
	if !lost.Silent() {
		t.Fatal("a reply did not wait for the replica")
	}
	// Stall the loop, so that it sees the new map and the acknowledgement in one batch.
	entered, release, changed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	nodes[0].Loops[0].Events.PostWait(t.Context(), func() { close(entered); <-release })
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
	close(release)
	<-changed
	if got, err := lost.TryReply(); err == nil {
		t.Errorf("a client got %q from the deposed primary", got)
	}
}

// TestBarrierLossRetriesFlush moves a slot while FLUSHALL waits for its replica. The new primary must get the flush.
func TestBarrierLossRetriesFlush(t *testing.T) {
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
	give(0) // node 1 still has the key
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

// TestBarrierForServedWaiter moves the slot after another loop has served a blocked command, but before the reply is
// sent. The new primary may lack the pop, so the client must get an error.
func TestBarrierForServedWaiter(t *testing.T) {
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
		l.ApplyMap(&next) // as at the start of a batch
	})
	if got := c.Reply(); !strings.HasPrefix(got, "-ERR ") {
		t.Errorf("the client got %q from the deposed primary", got)
	}
}
