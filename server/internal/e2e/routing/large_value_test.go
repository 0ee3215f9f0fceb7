package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// longValue returns a value that is large enough to be pre-sent.
func longValue(letter string) string { return strings.Repeat(letter, 5<<20) }

// holdsValue returns the length of a key's value in n's keyspace, and whether it consists only of letter.
func holdsValue(n *nodetest.Node, key, letter string) (size int, same bool) {
	slot := nodetest.SlotOf(key)
	n.Keyspace.LockSlot(slot)
	defer n.Keyspace.UnlockSlot(slot)
	it := n.Keyspace.Lookup(n.Keyspace.Ref(slot, 0, []byte(key)), 0, store.Expired)
	if !it.Exists() {
		return 0, true
	}
	val := string(it.Value())
	return len(val), strings.Count(val, letter) == len(val)
}

// TestLongValues checks that large values behave like small ones through any node, replicate, and keep pipeline order.
func TestLongValues(t *testing.T) {
	nodetest.SkipHeavy(t)
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	for _, through := range []*nodetest.Node{primary, replica} {
		c := through.Client(t)
		check := func(letter string, want int) {
			t.Helper()
			for _, nd := range []*nodetest.Node{primary, replica} {
				if size, same := holdsValue(nd, key, letter); size != want || !same {
					t.Errorf("a replica has %d bytes, of one letter: %v; want %d of %s", size, same, want, letter)
				}
			}
		}
		v := longValue("a")
		c.Send(nodetest.Encode("SET", key, v), nodetest.Cmd("STRLEN "+key), nodetest.Cmd("PTTL "+key))
		c.WantReply("+OK|")
		c.WantReply(":5242880|")
		c.WantReply(":-1|")
		check("a", len(v))
		c.Send(nodetest.Encode("SET", key, longValue("b"), "NX"), nodetest.Encode("SET", key, longValue("b")+"b", "XX", "EX", "1000"), nodetest.Cmd("TTL "+key))
		c.WantReply("$-1|")
		c.WantReply("+OK|")
		c.WantReply(":1000|")
		check("b", len(v)+1)
		c.Send(nodetest.Encode("SETEX", key, "0", longValue("c")), nodetest.Encode("SETEX", key, "1000", longValue("c")), nodetest.Encode("SETNX", key, longValue("d")), nodetest.Cmd("STRLEN "+key))
		c.WantReply("-ERR invalid expire time in 'setex' command|")
		c.WantReply("+OK|")
		c.WantReply(":0|")
		c.WantReply(":5242880|")
		check("c", len(v))
		c.Send(nodetest.Encode("SET", key, v, "IFEQ", "c"), nodetest.Encode("SET", key, "g", "IFEQ", longValue("c")))
		c.WantReply("$-1|")
		c.WantReply("+OK|")
		check("g", 1)
		c.Send(nodetest.Encode("SET", key, longValue("c"), "IFNE", v+"a", "EX", "1000"), nodetest.Encode("DELIFEQ", key, v))
		c.WantReply("+OK|")
		c.WantReply(":0|")
		check("c", len(v))
		c.Send(nodetest.Encode("APPEND", key, longValue("c")), nodetest.Encode("SET", key, longValue("e"), "EX"), nodetest.Cmd("STRLEN "+key))
		c.WantReply(":10485760|")
		c.WantReply("-ERR syntax error|")
		c.WantReply(":10485760|")
		check("c", 2*len(v))
		c.Send(nodetest.Cmd("MULTI"), nodetest.Encode("SET", key, longValue("f")), nodetest.Cmd("STRLEN "+key), nodetest.Cmd("EXEC"), nodetest.Cmd("DEL "+key))
		for _, want := range []string{"+OK|", "+QUEUED|", "+QUEUED|", "*2|+OK|:5242880|", ":1|"} {
			c.WantReply(want)
		}
		check("", 0)
	}
}

// TestLongValueArrives checks that a partly received value is invisible, blocks no client, and is discarded on
// disconnect.
func TestLongValueArrives(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	slow, other := primary.Client(t), primary.Client(t)
	set := nodetest.Encode("SET", key, longValue("n"))
	slow.Send(set[:len(set)/2])
	nodetest.WaitFor(t, "the value to be staged", func() bool { return primary.Keyspace.StagedValues() == 1 && replica.Keyspace.StagedValues() == 1 })
	other.Send(nodetest.Cmd("SET "+key+" old"), nodetest.Cmd("GET "+key))
	other.WantReply("+OK|")
	other.WantReply("$3|old|")
	slow.Conn.Close()
	nodetest.WaitFor(t, "the value to be forgotten", func() bool { return primary.Keyspace.StagedValues() == 0 && replica.Keyspace.StagedValues() == 0 })
	slow = primary.Client(t)
	slow.Send(set[:len(set)-1])
	other.Send(nodetest.Cmd("GET " + key))
	other.WantReply("$3|old|")
	slow.Send(set[len(set)-1:])
	slow.WantReply("+OK|")
	if size, same := holdsValue(replica, key, "n"); size != 5<<20 || !same {
		t.Errorf("the replica has %d bytes", size)
	}
}

// TestForwardedLongValueArrives checks that a forwarded value is stored and replicated while it is still arriving, and
// discarded if the link breaks.
func TestForwardedLongValueArrives(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	pieces := func(request string) (out []byte) {
		var lanes bus.SendQueue
		lanes.Add(nil, 1, bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(request)), ID: 1, Type: bus.FrameRequest, Epoch: 1, Hops: 1, Slot: nodetest.SlotOf(key)}), []byte(request))
		for !lanes.Empty() {
			out, _, _ = lanes.Next(out)
		}
		return out
	}
	drafts := func(n int) func() bool {
		return func() bool { return primary.Keyspace.StagedValues() == n && replica.Keyspace.StagedValues() == n }
	}
	write := func(in *nodetest.PeerConn, p []byte) {
		t.Helper()
		if _, err := in.Conn.Write(p); err != nil {
			t.Fatal(err)
		}
	}
	set := nodetest.Encode("SET", key, longValue("n"), "EX", "1000")
	for name, request := range map[string]string{"a link that breaks": set, "a request without its end": set[:len(set)-1], "bytes behind the request": set + "*"} {
		in, all := replica.DialPeer(t, primary), pieces(request)
		write(in, all[:len(all)/2])
		nodetest.WaitFor(t, "the value to be staged", drafts(1))
		if request == set {
			in.Conn.Close()
		} else {
			write(in, all[len(all)/2:])
		}
		nodetest.WaitFor(t, "the value to be forgotten after "+name, drafts(0))
		primary.Client(t).Want("EXISTS "+key, ":0|")
	}
	in := replica.DialPeer(t, primary)
	write(in, pieces(set))
	if id, reply := in.ReadReply(); id != 1 || reply != "+OK\r\n" {
		t.Errorf("request %d got %q", id, reply)
	}
	if size, same := holdsValue(replica, key, "n"); size != 5<<20 || !same {
		t.Errorf("the replica has %d bytes", size)
	}
}

// TestLongNames checks that a long command name or key is not treated as a value.
func TestLongNames(t *testing.T) {
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), nodetest.KeyOn(0, 2, "large"))
	for _, through := range []*nodetest.Node{primary, replica} {
		c := through.Client(t)
		c.Send(nodetest.Encode("SET", longValue("k"), longValue("v")), nodetest.Encode("STRLEN", longValue("k")), nodetest.Encode(longValue("c")))
		c.WantReply("+OK|")
		c.WantReply(":5242880|")
		c.WantReply("-ERR unknown command '" + strings.Repeat("c", 128) + "', with args beginning with: |")
	}
}

// TestIncompleteLongValues checks that announced but unsent bytes use no memory on any node, and no worker permits.
func TestIncompleteLongValues(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	const announced, sent = 100 << 20, 512 << 10
	for range executor.MaxSlowTasks {
		primary.Client(t).Send(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n", len(key), key, announced), strings.Repeat("n", sent))
	}
	nodetest.WaitFor(t, "the values to be staged", func() bool {
		return primary.Keyspace.StagedValues() == executor.MaxSlowTasks && replica.Keyspace.StagedValues() > 0
	})
	for _, nd := range []*nodetest.Node{primary, replica} {
		// A value counts in full for a moment, while it is being staged.
		nodetest.WaitFor(t, "only the received bytes to count", func() bool {
			return nd.Keyspace.Footprint() < announced && nd.Keyspace.StagedValues() > 0
		})
	}
	c := primary.Client(t)
	c.Want("SET "+key+" v", "+OK|")
	c.Want("TOIL "+key, "+OK|")
}

// TestLongValueBehindATransaction checks that a large write does not overtake the client's distributed transaction.
func TestLongValueBehindATransaction(t *testing.T) {
	nd, _, _ := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings()) // the other node never answers
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	c := nd.Client(t)
	c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("SET "+far+" 1"), nodetest.Cmd("SET "+near+" 1"), nodetest.Cmd("EXEC"))
	for _, want := range []string{"+OK|", "+QUEUED|", "+QUEUED|"} {
		c.WantReply(want)
	}
	c.Send(nodetest.Encode("SET", near, longValue("n")))
	nodetest.WaitFor(t, "the long value to wait", func() bool { return nd.Count(stats.Parked) == 1 })
	nd.Client(t).Want("EXISTS "+near, ":0|")
}

// TestLongValueWithinMaxmemory checks that a large value counts only once against maxmemory, in transit or stored.
func TestLongValueWithinMaxmemory(t *testing.T) {
	nodetest.SkipHeavy(t)
	settings := nodetest.DefaultSettings()
	settings.MaxMemory, settings.Policy = 64<<20, store.AllKeysLRU.String()
	key := nodetest.KeyOn(0, 2, "large")
	primary, _ := nodetest.StartWithReplica(t, settings, key)
	for _, part := range []int{20 << 20, 0} { // sent in two pieces, then all at once
		c := primary.Client(t)
		set := nodetest.Encode("SET", key, strings.Repeat("v", 40<<20))
		c.Send(set[:part])
		nodetest.WaitFor(t, "the value to be staged", func() bool { return part == 0 || primary.Keyspace.StagedValues() == 1 })
		c.Send(set[part:])
		c.WantReply("+OK|")
		c.Want("DEL "+key, ":1|")
		nodetest.WaitFor(t, "its memory to be given back", func() bool { return primary.Keyspace.Footprint() < 10<<20 })
	}
	if n := primary.Count(stats.Held); n > 0 {
		t.Errorf("%d writes waited for memory", n)
	}
}
