package replication

import (
	"encoding/binary"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func TestWaitArguments(t *testing.T) {
	c := nodetest.Start(t, 1, 1)[0].Client(t)
	for line, want := range map[string]string{
		"WAIT a b":                     "-ERR value is not an integer or out of range|",
		"WAIT 1 a":                     "-ERR timeout is not an integer or out of range|",
		"WAIT 1 -1":                    "-ERR timeout is negative|",
		"WAIT 1":                       "-ERR wrong number of arguments for 'wait' command|",
		"WAIT 0 0":                     ":0|",
		"WAIT -1 0":                    ":0|",
		"WAITAOF 0 0 0":                "*2|:0|:0|",
		"WAITAOF 0 1 20":               "*2|:0|:0|",
		"WAITAOF 1 0 0":                "-ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.|",
		"WAITAOF 2 0 0":                "-ERR value is out of range, value must between 0 and 1|",
		"WAITAOF 0 -1 0":               "-ERR value is out of range, must be positive|",
		"WAITAOF 0 x 0":                "-ERR value is out of range, must be positive|",
		"WAITAOF 0 0 -1":               "-ERR timeout is negative|",
		"WAITAOF 0 0":                  "-ERR wrong number of arguments for 'waitaof' command|",
		"WAIT 3 30":                    ":0|",
		"WAIT 1 999999999999999999999": "-ERR timeout is not an integer or out of range|",
	} {
		c.Want(line, want)
	}
}

// TestWait checks that WAIT covers exactly the client's own writes, local and forwarded.
func TestWait(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.StartPartial(t, 3, 3, 2, nodetest.AsyncSettings())
	near, far := nodetest.KeyOn(0, 3, "near"), nodetest.KeyOn(1, 3, "far")
	here, there := nodetest.NewFakeReplica(5, 5), nodetest.NewFakeReplica(7, 7)
	nodetest.ReplicateGroups(t, nodes, 2, map[int]*nodetest.FakeReplica{0: here, 1: there}, near, far)
	c := nodes[0].Client(t)
	c.Want("WAIT 0 0", ":0|")
	c.Want("SET "+near+" 1", "+OK|")
	c.Want("WAIT 1 0", ":1|")

	here.LastSeq.Store(9) // the next write
	c.Want("SET "+near+" 2", "+OK|")
	c.Want("WAIT 1 30", ":0|")
	c.Send(nodetest.Cmd("WAIT 1 0"), nodetest.Cmd("PING"))
	nodetest.WaitFor(t, "it to wait", func() bool { return nodes[0].Count(stats.Blocked) == 1 })
	here.LastSeq.Store(50) // later writes by other clients, which the replica lacks
	here.AckedSeq.Store(9)
	c.WantReply(":1|")
	c.WantReply("+PONG|")
	here.AckedSeq.Store(50)

	// The replicas of both primaries must have the client's writes.
	c.Want("SET "+far+" 1", "+OK|")
	there.LastSeq.Store(20)
	c.Want("SET "+far+" 2", "+OK|")
	c.Want("WAIT 1 30", ":0|")
	there.AckedSeq.Store(20)
	c.Want("WAIT 1 0", ":1|")
	there.InSync.Store(false) // it has fallen behind, or is gone
	c.Want("WAIT 1 30", ":0|")

	there.InSync.Store(true)
	other := nodes[1].Client(t) // a client with only forwarded writes
	other.Want("SET "+near+" 3", "+OK|")
	other.Want("WAIT 1 0", ":1|")
}

// TestVirtualWaitIsExact checks that WAIT does not return before its timeout.
func TestVirtualWaitIsExact(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.AsyncSettings())
		c := nodes[0].Client(t)
		c.Want("SET "+nodetest.KeyOn(0, 2, "k")+" v", "+OK|")
		for _, millis := range []int{1, 20, 150} {
			began := time.Now()
			c.Want("WAIT 1 "+strconv.Itoa(millis), ":0|")
			if took := time.Since(began); took.Milliseconds() < int64(millis) {
				t.Errorf("WAIT of %d ms ended after %v", millis, took)
			}
		}
	})
}

// TestWaitWithAPeerThatIsSilent checks that a silent primary counts as zero replicas, and does not delay the timeout.
func TestWaitWithAPeerThatIsSilent(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.AsyncSettings())
	links := nodes[1].FakePeer(t)
	p := nodetest.AcceptPeer(t, links)
	nodetest.WaitFor(t, "the link to connect", func() bool { return nodes[0].Proxy.Peer(nodes[1].ID).Links.Load() == 1 })
	key := nodetest.KeyOn(1, 2, "k")
	c := nodes[0].Client(t)
	c.Send(nodetest.Cmd("SET " + key + " v"))
	p.SendReply(p.Expect("SET "+key+" v").ID, "+OK\r\n")
	c.WantReply("+OK|")

	c.Send(nodetest.Cmd("WAIT 1 20"))
	h, body := p.ReadRequest()
	if h.Flags&bus.FlagPart == 0 || !strings.HasPrefix(body, "*3\r\n$4\r\nWAIT\r\n") {
		t.Fatalf("the peer got %q", body)
	}
	c.WantReply(":0|")
	p.SendReply(h.ID, "*2\r\n:1\r\n$0\r\n\r\n") // a late reply is ignored
	c.Want("PING", "+PONG|")

	// This node has no replicas, and WAIT takes the minimum, so no reply from the peer can satisfy it.
	c.Send(nodetest.Cmd("WAIT 1 5000"))
	for _, reply := range []string{"-ERR no\r\n", "*2\r\n:9\r\n$0\r\n\r\n", "*2\r\n:1\r\n$3\r\nabc\r\n", ":1\r\n"} {
		h, _ = p.ReadRequest()
		p.SendReply(h.ID, reply)
	}
	other := nodes[0].Client(t)
	id := strings.TrimSuffix(strings.TrimPrefix(otherClientID(t, c, other), ":"), "|")
	other.Want("CLIENT UNBLOCK "+id+" ERROR", ":1|")
	c.WantReply("-" + request.ErrUnblocked + "|")

	c.Send(nodetest.Cmd("WAIT 1 0"))
	waitBlocked(t, other, nodes[0], 1)
	other.Want("CLIENT UNBLOCK "+id+" TIMEOUT", ":1|")
	c.WantReply(":0|")
	c.Send(nodetest.Cmd("WAIT 1 0"))
	waitBlocked(t, other, nodes[0], 1)
	c.Conn.Close()
	waitBlocked(t, other, nodes[0], 0)
}

// TestWaitForZeroReplicas checks that WAIT 0 replies even to a half-closed client while a primary is silent.
func TestWaitForZeroReplicas(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.AsyncSettings())
	p := nodetest.AwaitPeer(t, nd, links, nodes[1])
	key := nodetest.KeyOn(1, 2, "k")
	c := nd.Client(t)
	c.Send(nodetest.Cmd("SET "+key+" v"), nodetest.Cmd("WAIT 0 0"), nodetest.Cmd("PING"))
	c.Conn.(*net.TCPConn).CloseWrite()
	p.SendReply(p.Expect("SET "+key+" v").ID, "+OK\r\n")
	p.ReadRequest() // left unanswered
	for _, want := range []string{"+OK|", ":0|", "+PONG|"} {
		c.WantReply(want)
	}
	c.WantClosed()
}

// TestWaitWhenAPeerDies checks that a primary that dies during WAIT counts as zero replicas, and is queried again
// later.
func TestWaitWhenAPeerDies(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.AsyncSettings())
	links := nodes[1].FakePeer(t)
	p := nodetest.AcceptPeer(t, links)
	nodetest.WaitFor(t, "the link to connect", func() bool { return nodes[0].Proxy.Peer(nodes[1].ID).Links.Load() == 1 })
	nodetest.ChangeMap(nodes, func(m *ring.Map) { // this node has no primary slots, so it does not count
		for slot := range m.Slots {
			m.Slots[slot].Primary = 1
		}
	})
	key := nodetest.KeyOn(1, 2, "k")
	c := nodes[0].Client(t)
	c.Send(nodetest.Cmd("SET " + key + " v"))
	p.SendReply(p.Expect("SET "+key+" v").ID, "+OK\r\n")
	c.WantReply("+OK|")
	c.Send(nodetest.Cmd("WAIT 2 100"))
	p.ReadRequest()
	p.Conn.Close()
	c.WantReply(":0|")

	c.Send(nodetest.Cmd("WAIT 2 0"))
	p = nodetest.AcceptPeer(t, links)
	h, _ := p.ReadRequest()
	p.SendReply(h.ID, "*2\r\n:1\r\n$0\r\n\r\n")
	h, _ = p.ReadRequest()
	p.SendReply(h.ID, "*2\r\n:2\r\n$0\r\n\r\n")
	c.WantReply(":2|")
}

// otherClientID finds the id of the only other client, which waits.
func otherClientID(t *testing.T, c *nodetest.Client, other *nodetest.Client) string {
	t.Helper()
	for _, line := range strings.Split(other.Do("CLIENT LIST"), "\n") {
		if strings.Contains(line, "cmd=wait ") {
			_, rest, _ := strings.Cut(line, "id=")
			id, _, _ := strings.Cut(rest, " ")
			return id
		}
	}
	t.Fatal("nobody waits")
	return ""
}

func waitBlocked(t *testing.T, c *nodetest.Client, nd *nodetest.Node, n int64) {
	t.Helper()
	nodetest.WaitFor(t, "clients to wait or not", func() bool { return nd.Count(stats.Blocked) == n })
}

// TestWaitQueryFromPeer checks the replies to a peer's WAIT query by epoch and lease. A malformed one closes the link.
func TestWaitQueryFromPeer(t *testing.T) {
	nodes := nodetest.StartPartial(t, 2, 1, 1, nodetest.AsyncSettings())
	key := nodetest.KeyOn(0, 2, "k")
	f := nodetest.NewFakeReplica(9, 5)
	nodetest.ReplicateGroups(t, nodes, 1, map[int]*nodetest.FakeReplica{0: f}, key)
	p := nodes[1].DialPeer(t, nodes[0])
	group, written := nodetest.SlotOf(key)/nodetest.WaitGroupSlots, make([]byte, ring.Slots/nodetest.WaitGroupSlots/8)
	written[group/8] = 1 << (group % 8)
	end := func(offset uint64) string {
		return string(binary.LittleEndian.AppendUint64([]byte(nodes[1].ID), offset))
	}
	now := nodes[0].Map().Epoch
	for _, test := range []struct {
		what       string
		epoch      uint64
		upTo, want string
		noLease    bool
	}{
		{what: "for the first time", epoch: now, want: "*2\r\n:0\r\n$48\r\n" + end(9) + "\r\n"},
		{what: "up to what the replica has", epoch: now, upTo: end(5), want: "*2\r\n:1\r\n$48\r\n" + end(9) + "\r\n"},
		{what: "by an older map", epoch: now - 1, upTo: end(5), want: "*2\r\n:0\r\n$0\r\n\r\n"},
		{what: "by a newer map", epoch: now + 1, upTo: end(5), want: "*2\r\n:0\r\n$0\r\n\r\n"},
		{what: "without a lease", epoch: now, upTo: end(5), want: "*2\r\n:0\r\n$0\r\n\r\n", noLease: true},
	} {
		if test.noLease {
			nodes[0].SetLease(0)
		}
		p.SendRequest(bus.Header{ID: 1, Flags: bus.FlagPart, Epoch: test.epoch, Hops: 1}, nodetest.Encode("WAIT", string(written), test.upTo))
		if _, reply := p.ReadReply(); reply != test.want {
			t.Errorf("asked %s, it says %q, want %q", test.what, reply, test.want)
		}
	}
	for _, bad := range [][]string{{"WAIT", "x", ""}, {"WAIT", string(written), "x"}, {"WAIT", string(written)}} {
		p := nodes[1].DialPeer(t, nodes[0])
		p.SendRequest(bus.Header{ID: 1, Flags: bus.FlagPart, Epoch: now, Hops: 1}, nodetest.Encode(bad...))
		if _, _, err := p.TryReadRequest(); err == nil {
			t.Errorf("%q was answered", bad)
		}
	}
}
