package routing

import (
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

func waitForStaged(t *testing.T, n int, nodes ...*nodetest.Node) {
	t.Helper()
	for _, nd := range nodes {
		nodetest.WaitFor(t, "the number of staged values", func() bool { return nd.Keyspace.StagedValues() == n })
	}
}

// holdLongValue sends a large SET whose slot is locked on the primary, and checks that its value waits in place.
func holdLongValue(t *testing.T, through, primary *nodetest.Node, key string) *nodetest.Client {
	t.Helper()
	primary.SetHold(time.Hour)
	nodetest.SetSlotLocked(primary, key, true)
	c := through.Client(t)
	c.Send(nodetest.Encode("SET", key, longValue("n"), "GET"))
	nodetest.WaitForHeld(t, primary, 1, 0)
	var held router.HoldStats
	l := primary.Loops[0]
	nodetest.OnLoop(t, l, func() {
		held = l.Router.HoldStats()
		l.Requests.Memory.Publish() // the last read may have changed the charge too little to show
	})
	if n := primary.Keyspace.StagedValues(); n != 1 || through != primary && held.Bytes < 5<<20 {
		t.Fatalf("%d values are staged, and %d bytes count as held", n, held.Bytes)
	}
	if charged := primary.Ledger.Stats().Bytes[ledger.Requests]; through == primary && charged < 5<<20 {
		t.Fatalf("the client is charged %d bytes", charged)
	}
	return c
}

func allocatedBytes() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

func TestHeldLongValueRunsInPlace(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	for _, through := range []*nodetest.Node{primary, replica} {
		c, l := holdLongValue(t, through, primary, key), primary.Loops[0]
		c.Send(nodetest.Cmd("STRLEN " + key))
		nodetest.OnLoop(t, l, func() {
			l.Router.RetryHeld() // in vain
			nodetest.SetSlotLocked(primary, key, false)
			l.Router.RetryHeld()
		})
		c.WantReply("$-1|")
		c.WantReply(":5242880|")
		for _, nd := range []*nodetest.Node{primary, replica} {
			if size, same := holdsValue(nd, key, "n"); size != 5<<20 || !same {
				t.Errorf("a node has %d bytes, of one letter: %v", size, same)
			}
		}
		waitForStaged(t, 0, primary, replica)
		c.Want("DEL "+key, ":1|")
	}
}

// TestLongValueOnFullNodeIsNotCopied takes a write's capacity away while its value arrives.
func TestLongValueOnFullNodeIsNotCopied(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	nd.SetHold(time.Hour)
	c, set := nd.Client(t), nodetest.Encode("SET", "k", longValue("n"))
	c.Want("SETRANGE filler 7999999 x", ":8000000|")
	c.Send(set[:len(set)-1])
	waitForStaged(t, 1, nd)
	nd.ChangeSettings(func(s *node.Settings) { s.MaxMemory = 10 << 20 })
	nd.Client(t).Want("PING", "+PONG|")
	before := allocatedBytes()
	c.Send(set[len(set)-1:])
	c.WantReply("+OK|")
	if n := allocatedBytes() - before; n >= 5<<20 {
		t.Errorf("the write allocated %d bytes", n)
	}
}

// TestHeldLongValueTimesOut also checks that the error takes the size of the value into account.
func TestHeldLongValueTimesOut(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	primary.Client(t).Want("SETRANGE "+key+" 7999999 x", ":8000000|")
	c, l := holdLongValue(t, primary, primary, key), primary.Loops[0]
	primary.ChangeSettings(func(s *node.Settings) { s.MaxMemory = 10 << 20 })
	primary.Client(t).Want("PING", "+PONG|")
	nodetest.OnLoop(t, l, func() { l.Router.ExpireHeld(l.Events.Mono() + 3*time.Hour) })
	c.WantReply("-" + resp.ErrOOM + "|")
	waitForStaged(t, 0, primary, replica)
}

func TestHeldLongValueOfKilledClient(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := holdLongValue(t, nd, nd, "k")
	nd.Client(t).Want("CLIENT KILL ADDR "+c.Conn.LocalAddr().String(), ":1|")
	c.WantClosed()
	nodetest.OnLoop(t, nd.Loops[0], nd.Loops[0].Router.RetryHeld)
	waitForStaged(t, 0, nd)
}

func TestHeldLongValueFollowsItsSlot(t *testing.T) {
	for through := range 2 {
		nodes, key := nodetest.Start(t, 2, 1), nodetest.KeyOn(0, 2, "large")
		c := holdLongValue(t, nodes[through], nodes[0], key)
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(key)].Primary = 1 })
		c.WantReply("$-1|")
		if size, same := holdsValue(nodes[1], key, "n"); size != 5<<20 || !same {
			t.Errorf("the new primary has %d bytes, of one letter: %v", size, same)
		}
		waitForStaged(t, 0, nodes...)
	}
}

func unlockAndRetry(t *testing.T, primary *nodetest.Node, key string) {
	t.Helper()
	nodetest.SetSlotLocked(primary, key, false)
	nodetest.OnLoop(t, primary.Loops[0], primary.Loops[0].Router.RetryHeld)
}

func wantLongValue(t *testing.T, key, letter string, nodes ...*nodetest.Node) {
	t.Helper()
	for _, nd := range nodes {
		nodetest.WaitFor(t, "the value of "+key, func() bool {
			size, same := holdsValue(nd, key, letter)
			return size == 5<<20 && same
		})
	}
}

// TestManyHeldLongValues holds more values than a stream can pre-send, and more than the queue takes from
// other nodes.
func TestManyHeldLongValues(t *testing.T) {
	const values = 10
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	primary.ChangeSettings(func(s *node.Settings) { s.Hold, s.MaxHeld = time.Hour, 5<<20 })
	keyOf := func(i int) string { return "{" + key + "}" + strconv.Itoa(i) }
	var clients []*nodetest.Client
	for i := range values {
		c, set := primary.Client(t), nodetest.Encode("SETEX", keyOf(i), "1000", longValue(strconv.Itoa(i)))
		c.Send(set[:len(set)-1])
		waitForStaged(t, i+1, primary)
		clients = append(clients, c)
	}
	nodetest.SetSlotLocked(primary, key, true)
	for i, c := range clients {
		c.Send("\n")
		nodetest.WaitForHeld(t, primary, int64(i+1), 0)
	}
	forwarded, refused := replica.Client(t), replica.Client(t)
	forwarded.Send(nodetest.Encode("SET", key, longValue("f")))
	nodetest.WaitForHeld(t, primary, values+1, 0)
	refused.Send(nodetest.Encode("SET", key, longValue("r")))
	refused.WantReply("-" + request.ErrQueueFull + "|")
	unlockAndRetry(t, primary, key)
	forwarded.WantReply("+OK|")
	for i, c := range clients {
		c.WantReply("+OK|")
		wantLongValue(t, keyOf(i), strconv.Itoa(i), primary, replica)
	}
	waitForStaged(t, 0, primary, replica)
}

// TestLongValueWaitsForDisk sends more than the bytes up to which forwarded writes wait.
func TestLongValueWaitsForDisk(t *testing.T) {
	nodetest.SkipHeavy(t)
	key := nodetest.KeyOn(0, 2, "large")
	nd, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	nd.SetHold(time.Hour)
	repl := replica.Executor.Ownership.Replicator
	repl.HoldWrites(true)
	nodetest.WaitFor(t, "the backpressure", nd.Executor.Ownership.Replicator.MayThrottle)
	c := nd.Client(t)
	c.Send(nodetest.Encode("SET", key, strings.Repeat("v", router.MaxHeldBytes)))
	nodetest.WaitFor(t, "the write", func() bool { return !c.Silent() || nd.Count(stats.Holding) == 1 })
	if !c.Silent() {
		t.Fatal("the write has not waited")
	}
	repl.HoldWrites(false)
	c.WantReply("+OK|")
	nodetest.WaitFor(t, "the charges to end", func() bool { return nd.Ledger.Stats().Bytes[ledger.Requests] < 5<<20 })
}

// TestHeldLongValueReachesReturningReplica removes and adds the replica between the pre-send and the write.
func TestHeldLongValueReachesReturningReplica(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	nodes, slot := []*nodetest.Node{primary, replica}, nodetest.SlotOf(key)
	c := holdLongValue(t, primary, primary, key)
	waitForStaged(t, 1, replica)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot] = m.Slots[nodetest.SlotOf(nodetest.KeyOn(0, 2, "other"))] })
	nodetest.WaitFor(t, "the replica to detach", func() bool { return !primary.ReplicaIsLive(replica, slot) })
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, slot, 0, 1) })
	unlockAndRetry(t, primary, key)
	c.WantReply("$-1|")
	wantLongValue(t, key, "n", nodes...)
	waitForStaged(t, 0, nodes...)
}

func TestHeldLongValueFollowsItsSlotToReplica(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	nodes := []*nodetest.Node{primary, replica}
	c := holdLongValue(t, primary, primary, key)
	waitForStaged(t, 1, replica)
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[nodetest.SlotOf(key)] = m.Slots[nodetest.SlotOf(nodetest.KeyOn(1, 2, "other"))]
	})
	c.WantReply("$-1|")
	wantLongValue(t, key, "n", replica)
	waitForStaged(t, 0, nodes...)
}

func TestHeldLongValueOfRevokedUser(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, users := holdLongValue(t, nd, nd, "k"), acl.FromPassword("")
	user, err := acl.Parser{Commands: nd.Table().ACL()}.Apply(users.Default(), []string{"-set"})
	if err != nil {
		t.Fatal(err)
	}
	if err := nd.InstallUsers(t.Context(), users.With(user), true); err != nil {
		t.Fatal(err)
	}
	unlockAndRetry(t, nd, "k")
	c.WantReply("-NOPERM User default has no permissions to run the 'set' command|")
	c.Want("EXISTS k", ":0|")
	waitForStaged(t, 0, nd)
}

func TestHeldLongValueWaitsForLease(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, lease := holdLongValue(t, nd, nd, "k"), nd.LeaseUntil()
	nd.SetLease(0)
	nd.Client(t).Want("PING", "+PONG|")
	unlockAndRetry(t, nd, "k")
	waitForStaged(t, 1, nd)
	nd.SetLease(lease)
	c.WantReply("$-1|")
	wantLongValue(t, "k", "n", nd)
	waitForStaged(t, 0, nd)
}
