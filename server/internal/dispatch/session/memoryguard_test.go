package session_test

import (
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const (
	mb           = 1 << 20
	usableMemory = 100 * mb
	noMemory     = "-" + session.ErrNoMemoryReply + "|"

	noMemoryOnPrimary = "-OOM the request does not fit into the free memory of its key's primary|"
)

// fakeMemory is a process whose free memory the test sets.
type fakeMemory struct{ free, garbage, collections atomic.Int64 }

func (m *fakeMemory) Read() (usable, free int64) {
	return usableMemory, m.free.Load() - m.garbage.Load()
}

func (m *fakeMemory) Collect() {
	m.garbage.Store(0)
	m.collections.Add(1)
}

func startWithFree(t *testing.T, free int64) (*nodetest.Node, *fakeMemory) {
	t.Helper()
	mem := new(fakeMemory)
	mem.free.Store(free)
	return startWithMemory(t, mem), mem
}

func startWithMemory(t *testing.T, mem session.Memory) *nodetest.Node {
	t.Helper()
	nd := nodetest.Start(t, 1, 1)[0]
	nodetest.OnLoop(t, nd.Loops[0], func() { nd.Sessions.Memory = mem })
	return nd
}

func eachSession(t *testing.T, nd *nodetest.Node, fn func(*session.Session)) {
	t.Helper()
	nodetest.OnLoop(t, nd.Loops[0], func() {
		nd.Loops[0].Events.Each(func(c *netloop.Conn) { fn(c.User.(*session.Session)) })
	})
}

// beginRequest sends an EXISTS that lacks its last key, and waits until the node holds its size bytes.
func beginRequest(t *testing.T, nd *nodetest.Node, size int) *nodetest.Client {
	t.Helper()
	c, raw := nd.Client(t), fmt.Sprintf("*3\r\n$6\r\nEXISTS\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
	c.Send(raw)
	nodetest.WaitFor(t, "the request to be buffered", func() (found bool) {
		eachSession(t, nd, func(s *session.Session) { found = found || s.State().Input == len(raw) })
		return found
	})
	return c
}

const lastKey = "$1\r\nk\r\n"

// flood repeats a request until the node closes the connection, which it must do before it has got most bytes.
func flood(t *testing.T, c *nodetest.Client, repeated string, most int, between func()) {
	t.Helper()
	done := make(chan error)
	go func() {
		var err error
		for sent := 0; err == nil && sent < most; sent += len(repeated) {
			_, err = c.Conn.Write([]byte(repeated))
		}
		done <- err
	}()
	nodetest.WaitFor(t, "the end of the flood", func() bool {
		select {
		case err := <-done:
			if err == nil {
				t.Error("the client is still connected")
			}
			return true
		default:
			between()
			return false
		}
	})
}

func TestEndlessInputEndsAtFreeMemory(t *testing.T) {
	value := strings.Repeat("x", 10_000)
	for name, input := range map[string]struct{ first, repeated string }{
		"arguments":      {"*1000000\r\n$5\r\nRPUSH\r\n", "$10000\r\n" + value + "\r\n"},
		"one argument":   {"*2\r\n$4\r\nECHO\r\n$90000000\r\n", value},
		"transaction":    {nodetest.Cmd("MULTI"), nodetest.Encode("SET", "k", value)},
		"unread replies": {"", nodetest.Encode("ECHO", value)},
	} {
		t.Run(name, func(t *testing.T) {
			nd, _ := startWithFree(t, 2*mb)
			c := nd.Client(t)
			c.Send(input.first)
			flood(t, c, input.repeated, 80*mb, func() {
				eachSession(t, nd, func(s *session.Session) { s.Backdate(session.StallTimeout) })
			})
			nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
			nodetest.OnLoop(t, nd.Loops[0], func() {}) // the count drops before the session has released its buffers
			if sessions, headroom := nd.Sessions.Guarded(); sessions != 0 || headroom != 0 {
				t.Errorf("%d sessions still claim %d bytes", sessions, headroom)
			}
		})
	}
}

func TestLargeRequestUsesFreeMemory(t *testing.T) {
	nd, mem := startWithFree(t, 5*mb)
	mem.garbage.Store(5 * mb)
	for range 2 { // the first request must give its share back
		c := beginRequest(t, nd, 4*mb)
		c.Send(lastKey)
		c.WantReply(":0|")
	}
}

func TestValueAndReplyNeedNoCopy(t *testing.T) {
	nd, _ := startWithFree(t, 2*mb)
	c, value := nd.Client(t), strings.Repeat("x", 10*mb)
	c.Send(nodetest.Encode("SET", "k", value))
	c.WantReply("+OK|")
	if got := c.Do("GET k"); !strings.Contains(got, value) {
		t.Errorf("a reply of %d bytes", len(got))
	}
}

func TestAnnouncedValueCannotFit(t *testing.T) {
	nd, _ := startWithFree(t, usableMemory)
	c := nd.Client(t)
	c.Send(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", usableMemory+1))
	c.WantReply(noMemory)
	c.WantClosed()
}

func TestValueAboveMaxMemory(t *testing.T) {
	settings, mem := nodetest.DefaultSettings(), new(fakeMemory)
	settings.MaxMemory = mb
	mem.free.Store(usableMemory)
	nd := nodetest.StartPartial(t, 1, 1, 1, settings)[0]
	nodetest.OnLoop(t, nd.Loops[0], func() { nd.Sessions.Memory = mem })
	c := nd.Client(t)
	c.Send(nodetest.Encode("EXISTS", strings.Repeat("x", 2*mb)))
	c.WantReply(":0|")
	c.Send(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n", usableMemory/2+1))
	c.WantReply(noMemory)
	c.WantClosed()
	if info := nd.Client(t).Do("INFO stats"); !strings.Contains(info, "evicted_clients:1") {
		t.Errorf("the client is not counted in %s", info)
	}
}

func TestForwardedValueCannotFit(t *testing.T) {
	nodes, mem := nodetest.Start(t, 2, 1), new(fakeMemory)
	nodetest.OnLoop(t, nodes[1].Loops[0], func() { nodes[1].Sessions.Memory = mem })
	c, key := nodes[0].Client(t), nodetest.KeyOn(1, 2, "k")
	set := nodetest.Encode("SET", key, strings.Repeat("x", 5*mb))
	c.Send(set + nodetest.Encode("EXISTS", key))
	c.WantReply(noMemoryOnPrimary)
	c.WantReply(":0|")
	mem.free.Store(6 * mb)
	c.Send(set)
	c.WantReply("+OK|")
}

func TestLargestClientGivesWay(t *testing.T) {
	nd, _ := startWithFree(t, 7*mb)
	largest := beginRequest(t, nd, 6*mb)
	smaller := beginRequest(t, nd, 4*mb)
	largest.WantReply(noMemory)
	smaller.Send(lastKey)
	smaller.WantReply(":0|")
}

func TestIdleClientGivesWayToKeys(t *testing.T) {
	nd, mem := startWithFree(t, 5*mb)
	c, small := beginRequest(t, nd, 4*mb), beginRequest(t, nd, 2*mb)
	mem.free.Store(-1)
	c.WantReply(noMemory)
	nodetest.WaitFor(t, "a collection before the disconnect, and one after it", func() bool { return mem.collections.Load() >= 2 })
	small.Send(lastKey)
	small.WantReply(":0|")
}

func TestSubscriberEndsAtFreeMemory(t *testing.T) {
	nd, _ := startWithFree(t, -1)
	nd.Subscriber(t, "events")
	c, publish := nd.Client(t), nodetest.Encode("PUBLISH", "events", strings.Repeat("x", 100_000))
	for range 800 {
		if c.Send(publish); c.Reply() == ":0|" {
			return
		}
	}
	t.Error("the subscriber is still connected")
}

// TestArgumentListCountsAsMemory sends 1.2 MB, for which the node needs a list of 4.8 MB.
func TestArgumentListCountsAsMemory(t *testing.T) {
	nd, _ := startWithFree(t, 2*mb)
	c := nd.Client(t)
	c.Want("PING", "+PONG|")
	// The write fails if the node closes first.
	_, _ = c.Conn.Write([]byte("*1000000\r\n$5\r\nRPUSH\r\n" + strings.Repeat("$0\r\n\r\n", 200_000)))
	nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 0 })
}

// unknownMemory is a system that does not report its memory, such as Windows.
type unknownMemory struct{}

func (unknownMemory) Read() (usable, free int64) { return math.MaxInt64, math.MaxInt64 }
func (unknownMemory) Collect()                   {}

func TestUnknownMemoryIsNoLimit(t *testing.T) {
	c := startWithMemory(t, unknownMemory{}).Client(t)
	c.Send(nodetest.Encode("EXISTS", strings.Repeat("x", 2*mb)))
	c.WantReply(":0|")
}

// TestKeysAloneCostNoClient has keys, or the program that embeds the node, take the reserve. With swap, that can last.
func TestKeysAloneCostNoClient(t *testing.T) {
	nd, _ := startWithFree(t, -10*mb)
	c := nd.Client(t)
	c.Send(nodetest.Encode("EXISTS", strings.Repeat("x", 2*mb)))
	c.WantReply(":0|")
}

// slowMemory is a process whose collections last until the test calls finish.
type slowMemory struct {
	fakeMemory
	begun    atomic.Int64
	finished chan struct{}
}

func (m *slowMemory) Collect() {
	m.begun.Add(1)
	<-m.finished
	m.fakeMemory.Collect()
}

// TestCollectionDelaysOnlyItsClient has a client that half-closes after its request, which must still be answered.
func TestCollectionDelaysOnlyItsClient(t *testing.T) {
	for name, tc := range map[string]struct{ command, reply string }{
		"request": {"EXISTS", ":0|"},
		"value":   {"SET", "+OK|"},
	} {
		t.Run(name, func(t *testing.T) {
			mem := &slowMemory{finished: make(chan struct{})}
			mem.free.Store(20 * mb)
			mem.garbage.Store(30 * mb)
			nd, finish := startWithMemory(t, mem), sync.OnceFunc(func() { close(mem.finished) })
			large := nd.Client(t)
			var sender sync.WaitGroup
			defer sender.Wait()
			defer finish()
			sender.Go(func() {
				if _, err := large.Conn.Write([]byte(nodetest.Encode(tc.command, "k", strings.Repeat("x", 8*mb)))); err != nil {
					t.Error(err)
				}
				_ = large.Conn.(*net.TCPConn).CloseWrite() // the reply shows any failure
			})
			nodetest.WaitFor(t, "a collection", func() bool { return mem.begun.Load() > 0 })
			for other, i := nd.Client(t), 0; i < 200; i++ { // each round trip lets the loop read again
				other.Want("PING", "+PONG|")
			}
			eachSession(t, nd, func(s *session.Session) {
				if n := s.Info().QBuf; n > 6*mb {
					t.Errorf("the client has sent %d bytes during the collection", n)
				}
			})
			if n := mem.begun.Load(); n != 1 {
				t.Errorf("%d collections run at once", n)
			}
			finish()
			large.WantReply(tc.reply)
		})
	}
}

// TestForwardedRequestNeedsACopy sends an element that the primary must buffer before it can store it.
func TestForwardedRequestNeedsACopy(t *testing.T) {
	nodes, mem := nodetest.Start(t, 2, 1), new(fakeMemory)
	nodetest.OnLoop(t, nodes[1].Loops[0], func() { nodes[1].Sessions.Memory = mem })
	c, push := nodes[0].Client(t), nodetest.Encode("RPUSH", nodetest.KeyOn(1, 2, "k"), strings.Repeat("x", 4*mb))
	mem.free.Store(5 * mb)
	c.Send(push)
	c.WantReply(noMemoryOnPrimary)
	mem.free.Store(9 * mb)
	for _, reply := range []string{":1|", ":2|"} { // the first request must give its share back
		c.Send(push)
		c.WantReply(reply)
	}
}

func TestForwardedValuesShareFreeMemory(t *testing.T) {
	nodes, mem := nodetest.Start(t, 2, 1), new(fakeMemory)
	mem.free.Store(5 * mb)
	nodetest.OnLoop(t, nodes[1].Loops[0], func() { nodes[1].Sessions.Memory = mem })
	key := nodetest.KeyOn(1, 2, "k")
	set := nodetest.Encode("SET", key, strings.Repeat("x", 4*mb))
	peer := nodes[0].DialPeer(t, nodes[1])
	begun := nodetest.EncodeFrame(bus.Header{Type: bus.FrameRequest, ID: 1, Hops: 1}, set)[:bus.ChunkSize]
	sendChunks(t, peer, begun)
	peer.SendRequest(bus.Header{Type: bus.FrameRequest, ID: 2, Hops: 1}, nodetest.Encode("EXISTS", key))
	peer.ReadReply() // so the chunk has arrived

	c := nodes[0].Client(t)
	c.Send(set)
	c.WantReply(noMemoryOnPrimary)
	peer.Conn.Close()
	nodetest.WaitFor(t, "the closed link to give its share back", func() bool {
		c.Send(set)
		return c.Reply() == "+OK|"
	})
}

func TestGarbageRefusesNoForwardedRequest(t *testing.T) {
	nodes, mem := nodetest.Start(t, 2, 1), new(fakeMemory)
	mem.free.Store(9 * mb)
	nodetest.OnLoop(t, nodes[1].Loops[0], func() { nodes[1].Sessions.Memory = mem })
	c, key, value := nodes[0].Client(t), nodetest.KeyOn(1, 2, "k"), strings.Repeat("0123456", 4*mb/7)
	for _, step := range [][2]string{{"RPUSH", ":1|"}, {"SET", "+OK|"}} {
		mem.garbage.Store(9 * mb)
		c.Send(nodetest.Encode(step[0], key, value))
		c.WantReply(step[1])
	}
	if got := c.Do("GET " + key); !strings.Contains(got, value) {
		t.Errorf("another value, of %d bytes", len(got))
	}
}

func TestSlowCollectionDoesNotHoldALink(t *testing.T) {
	mem := &slowMemory{finished: make(chan struct{})}
	nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 1, nodetest.DefaultSettings())
	defer close(mem.finished)
	nodetest.OnLoop(t, nodes[1].Loops[0], func() { nodes[1].Sessions.Memory = mem })
	set := nodetest.Encode("SET", nodetest.KeyOn(1, 2, "k"), strings.Repeat("x", 4*mb))
	peer := nodes[0].DialPeer(t, nodes[1]) // unlike a node, it has no timeout
	sendChunks(t, peer, nodetest.EncodeFrame(bus.Header{Type: bus.FrameRequest, ID: 1, Hops: 1}, set))
	if _, reply := peer.ReadReply(); !strings.HasPrefix(reply, "-OOM") {
		t.Errorf("got %q", reply)
	}
}

// sendChunks sends bytes of the long frame with the ID 1.
func sendChunks(t *testing.T, peer *nodetest.PeerConn, part string) {
	t.Helper()
	for chunk := range slices.Chunk([]byte(part), bus.ChunkSize) {
		if _, err := peer.Conn.Write([]byte(nodetest.EncodeFrame(bus.Header{Type: bus.FrameChunk, ID: 1}, string(chunk)))); err != nil {
			t.Fatal(err)
		}
	}
}
