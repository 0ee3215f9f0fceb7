package node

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
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// groupSlots is how many neighbouring slots WAIT asks about together.
const groupSlots = 64

// groupOf is the slots that WAIT asks about for a key.
func groupOf(key string) (slots []uint16) {
	first := slotOf(key) / groupSlots * groupSlots
	for s := first; s < first+groupSlots; s++ {
		slots = append(slots, s)
	}
	return slots
}

// copyGroups has all slots of the keys' groups copied by node `at`, whom f plays for every primary.
func copyGroups(t *testing.T, nodes []*testNode, at ring.Index, f map[int]*fakeFollower, keys ...string) {
	t.Helper()
	change(nodes, func(m *ring.Map) {
		for _, key := range keys {
			for _, slot := range groupOf(key) {
				e := &m.Slots[slot]
				if e.Primary == at {
					e.Primary = 0 // nobody copies from itself
				}
				e.Replicas[0], e.ReplicaCount, e.InSync = at, 1, 1
			}
		}
	})
	for i, nd := range nodes {
		if f[i] == nil {
			continue
		}
		for _, l := range nd.loops {
			onLoop(t, l, func() { l.copies.Replicas[at] = f[i] })
		}
	}
}

func newFake(last, acked uint64) *fakeFollower {
	f := &fakeFollower{}
	f.last.Store(last)
	f.acked.Store(acked)
	f.waits.Store(true)
	return f
}

// primarySettings do not have replies wait: WAIT must.
func primarySettings() Settings {
	s := testSettings
	s.AcksPrimary = true
	return s
}

func TestWaitArguments(t *testing.T) {
	c := startNodes(t, 1, 1)[0].client(t)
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
		c.want(line, want)
	}
}

// TestWait: it waits for the replicas of what was written, here and through another node, and for no more than that.
func TestWait(t *testing.T) {
	nodes := startSome(t, 3, 3, 2, primarySettings())
	near, far := keyOn(0, 3, "near"), keyOn(1, 3, "far")
	here, there := newFake(5, 5), newFake(7, 7)
	copyGroups(t, nodes, 2, map[int]*fakeFollower{0: here, 1: there}, near, far)
	c := nodes[0].client(t)
	c.want("WAIT 0 0", ":0|")
	c.want("SET "+near+" 1", "+OK|")
	c.want("WAIT 1 0", ":1|")

	here.last.Store(9) // the next write
	c.want("SET "+near+" 2", "+OK|")
	c.want("WAIT 1 30", ":0|")
	c.send(cmd("WAIT 1 0"), cmd("PING"))
	waitFor(t, "it to wait", func() bool { return nodes[0].count(stats.Blocked) == 1 })
	here.last.Store(50) // others write on, and the replica is behind them
	here.acked.Store(9)
	c.wantReply(":1|")
	c.wantReply("+PONG|")
	here.acked.Store(50)

	// Both nodes must have what was written there.
	c.want("SET "+far+" 1", "+OK|")
	there.last.Store(20)
	c.want("SET "+far+" 2", "+OK|")
	c.want("WAIT 1 30", ":0|")
	there.acked.Store(20)
	c.want("WAIT 1 0", ":1|")
	there.waits.Store(false) // it has fallen behind, or is gone
	c.want("WAIT 1 30", ":0|")

	there.waits.Store(true)
	other := nodes[1].client(t) // who has written elsewhere only
	other.want("SET "+near+" 3", "+OK|")
	other.want("WAIT 1 0", ":1|")
}

// TestVirtualWaitIsExact: the time-out is kept, whatever else the loop does and whoever does not answer.
func TestVirtualWaitIsExact(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := startSome(t, 2, 1, 1, primarySettings())
		c := nodes[0].client(t)
		c.want("SET "+keyOn(0, 2, "k")+" v", "+OK|")
		for _, millis := range []int{1, 20, 150} {
			began := time.Now()
			c.want("WAIT 1 "+strconv.Itoa(millis), ":0|")
			if took := time.Since(began); took.Milliseconds() < int64(millis) {
				t.Errorf("WAIT of %d ms ended after %v", millis, took)
			}
		}
	})
}

// TestWaitWithAPeerThatIsSilent: what a peer does not say counts as nothing, and holds up nobody.
func TestWaitWithAPeerThatIsSilent(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, primarySettings())
	links := nodes[1].play(t)
	p := accept(t, links)
	waitFor(t, "the link to stand", func() bool { return nodes[0].links.Peer(nodes[1].id).Links.Load() == 1 })
	key := keyOn(1, 2, "k")
	c := nodes[0].client(t)
	c.send(cmd("SET " + key + " v"))
	p.answer(p.expect("SET "+key+" v").ID, "+OK\r\n")
	c.wantReply("+OK|")

	c.send(cmd("WAIT 1 20"))
	h, body := p.request()
	if h.Flags&bus.FlagPart == 0 || !strings.HasPrefix(body, "*3\r\n$4\r\nWAIT\r\n") {
		t.Fatalf("the peer got %q", body)
	}
	c.wantReply(":0|")
	p.answer(h.ID, "*2\r\n:1\r\n$0\r\n\r\n") // too late, and of no harm
	c.want("PING", "+PONG|")

	// Of this node nobody has copies: the least counts, not what the peer says.
	c.send(cmd("WAIT 1 5000"))
	for _, reply := range []string{"-ERR no\r\n", "*2\r\n:9\r\n$0\r\n\r\n", "*2\r\n:1\r\n$3\r\nabc\r\n", ":1\r\n"} {
		h, _ = p.request()
		p.answer(h.ID, reply)
	}
	other := nodes[0].client(t)
	id := strings.TrimSuffix(strings.TrimPrefix(c.id(t, other), ":"), "|")
	other.want("CLIENT UNBLOCK "+id+" ERROR", ":1|")
	c.wantReply("-" + request.ErrUnblocked + "|")

	c.send(cmd("WAIT 1 0"))
	other.waitBlocked(t, nodes[0], 1)
	other.want("CLIENT UNBLOCK "+id+" TIMEOUT", ":1|")
	c.wantReply(":0|")
	c.send(cmd("WAIT 1 0"))
	other.waitBlocked(t, nodes[0], 1)
	c.nc.Close()
	other.waitBlocked(t, nodes[0], 0)
}

// TestWaitForNobody: who asks for no replicas does not wait, and so has an answer though the client sends no more and a primary is silent.
func TestWaitForNobody(t *testing.T) {
	nd, links, nodes := played(t, primarySettings())
	p := awaitLink(t, nd, links, nodes[1])
	key := keyOn(1, 2, "k")
	c := nd.client(t)
	c.send(cmd("SET "+key+" v"), cmd("WAIT 0 0"), cmd("PING"))
	c.nc.(*net.TCPConn).CloseWrite()
	p.answer(p.expect("SET "+key+" v").ID, "+OK\r\n")
	p.request() // which is not answered
	for _, want := range []string{"+OK|", ":0|", "+PONG|"} {
		c.wantReply(want)
	}
	c.wantEnd()
}

// TestWaitWhenAPeerDies: a primary that goes while it is asked counts as nothing, and is asked again where it is back.
func TestWaitWhenAPeerDies(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, primarySettings())
	links := nodes[1].play(t)
	p := accept(t, links)
	waitFor(t, "the link to stand", func() bool { return nodes[0].links.Peer(nodes[1].id).Links.Load() == 1 })
	change(nodes, func(m *ring.Map) { // this node is primary of nothing, and does not count
		for slot := range m.Slots {
			m.Slots[slot].Primary = 1
		}
	})
	key := keyOn(1, 2, "k")
	c := nodes[0].client(t)
	c.send(cmd("SET " + key + " v"))
	p.answer(p.expect("SET "+key+" v").ID, "+OK\r\n")
	c.wantReply("+OK|")
	c.send(cmd("WAIT 2 100"))
	p.request()
	p.nc.Close()
	c.wantReply(":0|")

	c.send(cmd("WAIT 2 0"))
	p = accept(t, links)
	h, _ := p.request()
	p.answer(h.ID, "*2\r\n:1\r\n$0\r\n\r\n")
	h, _ = p.request()
	p.answer(h.ID, "*2\r\n:2\r\n$0\r\n\r\n")
	c.wantReply(":2|")
}

// id finds the id of the only other client, which waits.
func (c *tclient) id(t *testing.T, other *tclient) string {
	t.Helper()
	for _, line := range strings.Split(other.do("CLIENT LIST"), "\n") {
		if strings.Contains(line, "cmd=wait ") {
			_, rest, _ := strings.Cut(line, "id=")
			id, _, _ := strings.Cut(rest, " ")
			return id
		}
	}
	t.Fatal("nobody waits")
	return ""
}

func (c *tclient) waitBlocked(t *testing.T, nd *testNode, n int64) {
	t.Helper()
	waitFor(t, "clients to wait or not", func() bool { return nd.count(stats.Blocked) == n })
}

// TestAskedAboutReplicas: what a node answers to others, by what map and lease it has; and what is no question ends the link.
func TestAskedAboutReplicas(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, primarySettings())
	key := keyOn(0, 2, "k")
	f := newFake(9, 5)
	copyGroups(t, nodes, 1, map[int]*fakeFollower{0: f}, key)
	p := nodes[1].dialAs(t, nodes[0])
	group, written := slotOf(key)/groupSlots, make([]byte, ring.Slots/groupSlots/8)
	written[group/8] = 1 << (group % 8)
	end := func(offset uint64) string {
		return string(binary.LittleEndian.AppendUint64([]byte(nodes[1].id), offset))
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
			nodes[0].setLease(0)
		}
		p.ask(bus.Header{ID: 1, Flags: bus.FlagPart, Epoch: test.epoch, Hops: 1}, encode("WAIT", string(written), test.upTo))
		if _, reply := p.answered(); reply != test.want {
			t.Errorf("asked %s, it says %q, want %q", test.what, reply, test.want)
		}
	}
	for _, bad := range [][]string{{"WAIT", "x", ""}, {"WAIT", string(written), "x"}, {"WAIT", string(written)}} {
		p := nodes[1].dialAs(t, nodes[0])
		p.ask(bus.Header{ID: 1, Flags: bus.FlagPart, Epoch: now, Hops: 1}, encode(bad...))
		if _, _, err := p.tryRequest(); err == nil {
			t.Errorf("%q was answered", bad)
		}
	}
}
