package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// longValue is as long as a value that comes to its place by itself.
func longValue(letter string) string { return strings.Repeat(letter, 5<<20) }

// holdsValue is how long a node's own copy of a key is, and whether it consists of one letter.
func (n *testNode) holdsValue(key, letter string) (size int, same bool) {
	slot := slotOf(key)
	n.ks.LockSlot(slot)
	defer n.ks.UnlockSlot(slot)
	it := n.ks.Lookup(n.ks.Ref(slot, 0, []byte(key)), 0, store.Expired)
	if !it.Exists() {
		return 0, true
	}
	val := string(it.Value())
	return len(val), strings.Count(val, letter) == len(val)
}

// TestLongValues: commands with long values do what they do with short ones, through each node, and replicas get the same. What a client asks next finds it done.
func TestLongValues(t *testing.T) {
	slowUnderRace(t)
	key := keyOn(0, 2, "large")
	primary, replica := startCopying(t, testSettings, key)
	for _, through := range []*testNode{primary, replica} {
		c := through.client(t)
		check := func(letter string, want int) {
			t.Helper()
			for _, nd := range []*testNode{primary, replica} {
				if size, same := nd.holdsValue(key, letter); size != want || !same {
					t.Errorf("a copy has %d bytes, of one letter: %v; want %d of %s", size, same, want, letter)
				}
			}
		}
		v := longValue("a")
		c.send(encode("SET", key, v), cmd("STRLEN "+key), cmd("PTTL "+key))
		c.wantReply("+OK|")
		c.wantReply(":5242880|")
		c.wantReply(":-1|")
		check("a", len(v))
		c.send(encode("SET", key, longValue("b"), "NX"), encode("SET", key, longValue("b")+"b", "XX", "EX", "1000"), cmd("TTL "+key))
		c.wantReply("$-1|")
		c.wantReply("+OK|")
		c.wantReply(":1000|")
		check("b", len(v)+1)
		c.send(encode("SETEX", key, "0", longValue("c")), encode("SETEX", key, "1000", longValue("c")), encode("SETNX", key, longValue("d")), cmd("STRLEN "+key))
		c.wantReply("-ERR invalid expire time in 'setex' command|")
		c.wantReply("+OK|")
		c.wantReply(":0|")
		c.wantReply(":5242880|")
		check("c", len(v))
		c.send(encode("APPEND", key, longValue("c")), encode("SET", key, longValue("e"), "EX"), cmd("STRLEN "+key))
		c.wantReply(":10485760|")
		c.wantReply("-ERR syntax error|")
		c.wantReply(":10485760|")
		check("c", 2*len(v))
		c.send(cmd("MULTI"), encode("SET", key, longValue("f")), cmd("STRLEN "+key), cmd("EXEC"), cmd("DEL "+key))
		for _, want := range []string{"+OK|", "+QUEUED|", "+QUEUED|", "*2|+OK|:5242880|", ":1|"} {
			c.wantReply(want)
		}
		check("", 0)
	}
}

// TestLongValueArrives: while a value arrives, others see the old one, and nobody waits. If the rest never comes, nothing has happened.
func TestLongValueArrives(t *testing.T) {
	slowUnderRace(t)
	key := keyOn(0, 2, "large")
	primary, replica := startCopying(t, testSettings, key)
	slow, other := primary.client(t), primary.client(t)
	set := encode("SET", key, longValue("n"))
	slow.send(set[:len(set)/2])
	waitFor(t, "the value to have a place", func() bool { return primary.ks.Drafts() == 1 && replica.ks.Drafts() == 1 })
	other.send(cmd("SET "+key+" old"), cmd("GET "+key))
	other.wantReply("+OK|")
	other.wantReply("$3|old|")
	slow.nc.Close()
	waitFor(t, "the value to be forgotten", func() bool { return primary.ks.Drafts() == 0 && replica.ks.Drafts() == 0 })
	slow = primary.client(t)
	slow.send(set[:len(set)-1])
	other.send(cmd("GET " + key))
	other.wantReply("$3|old|")
	slow.send(set[len(set)-1:])
	slow.wantReply("+OK|")
	if size, same := replica.holdsValue(key, "n"); size != 5<<20 || !same {
		t.Errorf("the replica has %d bytes", size)
	}
}

// TestLongValueOfAnotherNodeArrives: a value that another node passes on goes to its place, and to the replica, while the rest is on its way. If its link breaks, nothing has happened.
func TestLongValueOfAnotherNodeArrives(t *testing.T) {
	slowUnderRace(t)
	key := keyOn(0, 2, "large")
	primary, replica := startCopying(t, testSettings, key)
	pieces := func(request string) (out []byte) {
		var lanes bus.Lanes
		lanes.Add(nil, 1, bus.AppendHeader(nil, bus.Header{Bytes: uint32(len(request)), ID: 1, Type: bus.FrameRequest, Epoch: 1, Hops: 1, Slot: slotOf(key)}), []byte(request))
		for !lanes.Empty() {
			out, _, _ = lanes.Next(out)
		}
		return out
	}
	drafts := func(n int) func() bool {
		return func() bool { return primary.ks.Drafts() == n && replica.ks.Drafts() == n }
	}
	write := func(in *peerLink, p []byte) {
		t.Helper()
		if _, err := in.nc.Write(p); err != nil {
			t.Fatal(err)
		}
	}
	set := encode("SET", key, longValue("n"), "EX", "1000")
	for name, request := range map[string]string{"a link that breaks": set, "a request without its end": set[:len(set)-1], "bytes behind the request": set + "*"} {
		in, all := replica.dialAs(t, primary), pieces(request)
		write(in, all[:len(all)/2])
		waitFor(t, "the value to have a place", drafts(1))
		if request == set {
			in.nc.Close()
		} else {
			write(in, all[len(all)/2:])
		}
		waitFor(t, "the value to be forgotten after "+name, drafts(0))
		primary.client(t).want("EXISTS "+key, ":0|")
	}
	in := replica.dialAs(t, primary)
	write(in, pieces(set))
	if id, reply := in.answered(); id != 1 || reply != "+OK\r\n" {
		t.Errorf("request %d got %q", id, reply)
	}
	if size, same := replica.holdsValue(key, "n"); size != 5<<20 || !same {
		t.Errorf("the replica has %d bytes", size)
	}
}

// TestLongNames: a long argument is no value if it stands where a command or its key does.
func TestLongNames(t *testing.T) {
	slowUnderRace(t)
	primary, replica := startCopying(t, testSettings, keyOn(0, 2, "large"))
	for _, through := range []*testNode{primary, replica} {
		c := through.client(t)
		c.send(encode("SET", longValue("k"), longValue("v")), encode("STRLEN", longValue("k")), encode(longValue("c")))
		c.wantReply("+OK|")
		c.wantReply(":5242880|")
		c.wantReply("-ERR unknown command '" + strings.Repeat("c", 128) + "', with args beginning with: |")
	}
}

// TestLongValuesThatNeverCome: clients that announce long values and send little take no memory for the rest, here or at replicas, and no places of others.
func TestLongValuesThatNeverCome(t *testing.T) {
	slowUnderRace(t)
	key := keyOn(0, 2, "large")
	primary, replica := startCopying(t, testSettings, key)
	const announced, sent = 100 << 20, 512 << 10
	for range executor.MaxSlowTasks {
		primary.client(t).send(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n", len(key), key, announced), strings.Repeat("n", sent))
	}
	waitFor(t, "the values to have places", func() bool { return primary.ks.Drafts() == executor.MaxSlowTasks && replica.ks.Drafts() > 0 })
	for _, nd := range []*testNode{primary, replica} {
		if n := nd.ks.Footprint(); n >= announced {
			t.Errorf("a node counts %d MB for %d MB that have come", n>>20, executor.MaxSlowTasks*sent>>20)
		}
	}
	c := primary.client(t)
	c.want("SET "+key+" v", "+OK|")
	c.want("TOIL "+key, "+OK|")
}

// TestLongValueBehindATransaction: a long value does not pass a transaction over several nodes that the client has sent before it.
func TestLongValueBehindATransaction(t *testing.T) {
	slowUnderRace(t)
	nd, _, _ := played(t, testSettings) // the other node never answers
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	c := nd.client(t)
	c.send(cmd("MULTI"), cmd("SET "+far+" 1"), cmd("SET "+near+" 1"), cmd("EXEC"))
	for _, want := range []string{"+OK|", "+QUEUED|", "+QUEUED|"} {
		c.wantReply(want)
	}
	c.send(encode("SET", near, longValue("n")))
	waitFor(t, "the long value to wait", func() bool { return nd.count(stats.Parked) == 1 })
	nd.client(t).want("EXISTS "+near, ":0|")
}

// TestLongValueWithinMaxmemory: a long value needs room once, be it on its way or a key's.
func TestLongValueWithinMaxmemory(t *testing.T) {
	heavy(t)
	settings := testSettings
	settings.MaxMemory, settings.Policy = 64<<20, store.AllKeysLRU.String()
	key := keyOn(0, 2, "large")
	primary, _ := startCopying(t, settings, key)
	for _, part := range []int{20 << 20, 0} { // it comes in pieces, and at once by another node
		c := primary.client(t)
		set := encode("SET", key, strings.Repeat("v", 40<<20))
		c.send(set[:part])
		waitFor(t, "the value to have a place", func() bool { return part == 0 || primary.ks.Drafts() == 1 })
		c.send(set[part:])
		c.wantReply("+OK|")
		c.want("DEL "+key, ":1|")
		waitFor(t, "its memory to be given back", func() bool { return primary.ks.Footprint() < 10<<20 })
	}
	if n := primary.count(stats.Held); n > 0 {
		t.Errorf("%d writes waited for room", n)
	}
}
