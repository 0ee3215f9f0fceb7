package session_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const noMemoryOnPrimary = "-OOM the request does not fit into the free memory of its key's primary|"

// startSmallPrimary starts two nodes, of which the second has little memory, and returns a key of that one.
func startSmallPrimary(t *testing.T) (entry, primary *nodetest.Node, key string) {
	t.Helper()
	nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 1, nodetest.DefaultSettings())
	resize(t, nodes[1], func(s *settings.Set) { s.Memory = container })
	return nodes[0], nodes[1], nodetest.KeyOn(1, 2, "k")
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

func frameOf(args ...string) string {
	return nodetest.EncodeFrame(bus.Header{Type: bus.FrameRequest, ID: 1, Hops: 1}, nodetest.Encode(args...))
}

// TestForwardedRequestMustFit sends an element, which the primary must buffer and copy, and a value, which it need not.
func TestForwardedRequestMustFit(t *testing.T) {
	entry, primary, key := startSmallPrimary(t)
	peer := entry.DialPeer(t, primary) // unlike a node, it has no timeout
	for _, step := range []struct {
		command string
		size    int
		reply   string
	}{
		{"SET", int(marks.Spare) + mb, "-OOM"},
		{"RPUSH", 14 * mb, "-OOM"},
		{"SET", 14 * mb, "+OK"},
	} {
		sendChunks(t, peer, frameOf(step.command, key, strings.Repeat("x", step.size)))
		if _, reply := peer.ReadReply(); !strings.HasPrefix(reply, step.reply) {
			t.Errorf("%s of %d bytes: %q", step.command, step.size, reply)
		}
		wantSettled(t, primary)
	}
}

func TestForwardedValuesShareFreeMemory(t *testing.T) {
	entry, primary, key := startSmallPrimary(t)
	frame := frameOf("SET", key, strings.Repeat("x", 14*mb))
	first, second := entry.DialPeer(t, primary), entry.DialPeer(t, primary)
	sendChunks(t, first, frame[:bus.ChunkSize])
	nodetest.WaitFor(t, "the claim", func() bool { return primary.Ledger.Stats().Bytes[ledger.Promised] > 13*mb })
	sendChunks(t, second, frame)
	if _, reply := second.ReadReply(); !strings.HasPrefix(reply, strings.TrimSuffix(noMemoryOnPrimary, "|")) {
		t.Errorf("got %q", reply)
	}
	first.Conn.Close()
	wantSettled(t, primary)
	sendChunks(t, second, frame)
	if _, reply := second.ReadReply(); !strings.HasPrefix(reply, "+OK") {
		t.Errorf("got %q", reply)
	}
}

// TestForwardedValueWaitsForEvictionInPlace sends a value that fits once, and only displaces keys afterwards.
func TestForwardedValueWaitsForEvictionInPlace(t *testing.T) {
	nodes, key := nodetest.Start(t, 2, 1), nodetest.KeyOn(1, 2, "k")
	nodes[1].EvictAnyKey()
	nodes[1].Client(t).Want("SETRANGE {"+key+"}old 19999999 x", ":20000000|")
	resize(t, nodes[1], func(s *settings.Set) { s.Memory, s.MaxMemory = 2*container, 24*mb })
	c := nodes[0].Client(t)
	c.Send(nodetest.Encode("SET", key, strings.Repeat("x", 15*mb)))
	c.WantReply("+OK|")
}

// TestAdmittedRequestArrivesAboveHardMark checks that a request does not wait for the pause that only it can end.
func TestAdmittedRequestArrivesAboveHardMark(t *testing.T) {
	entry, primary, key := startSmallPrimary(t)
	peer, frame := entry.DialPeer(t, primary), frameOf("RPUSH", key, strings.Repeat("x", 7*mb))
	sendChunks(t, peer, frame[:bus.ChunkSize])
	nodetest.WaitFor(t, "the claim", func() bool { return primary.Ledger.Stats().Bytes[ledger.Promised] > 13*mb })
	defer primary.Ledger.Share(make([]byte, marks.Hard+mb))()
	nodetest.WaitFor(t, "the pause", func() bool { return primary.Ledger.Stats().Paused })
	for chunk := range slices.Chunk([]byte(frame[bus.ChunkSize:4*bus.ChunkSize]), bus.ChunkSize) {
		sendChunks(t, peer, string(chunk))
		for _, l := range primary.Loops {
			nodetest.OnLoop(t, l, func() {
				if l.Sessions.HasPausedPeers() {
					t.Error("the link has paused")
				}
			})
		}
	}
	sendChunks(t, peer, frame[4*bus.ChunkSize:])
	if _, reply := peer.ReadReply(); !strings.HasPrefix(reply, ":1") {
		t.Errorf("got %q", reply)
	}
}

// TestReplicaEvictsForArrivingValue checks that a replica does not wait until it has the whole value.
func TestReplicaEvictsForArrivingValue(t *testing.T) {
	key, own := nodetest.KeyOn(0, 2, "k"), nodetest.KeyOn(1, 2, "own")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	replica.EvictAnyKey()
	replica.Client(t).Want("SETRANGE "+own+" 19999999 x", ":20000000|")
	resize(t, replica, func(s *settings.Set) { s.Memory, s.MaxMemory = container, 20*mb })
	c, set := primary.Client(t), nodetest.Encode("SET", key, strings.Repeat("x", 6*mb))
	c.Send(set[:len(set)-mb])
	nodetest.WaitFor(t, "the eviction", func() bool { return replica.Keyspace.EvictedBytes() > 0 })
	c.Send(set[len(set)-mb:])
	c.WantReply("+OK|")
	if !primary.ReplicaIsLive(replica, nodetest.SlotOf(key)) {
		t.Error("the replica has left the in-sync set")
	}
}

// TestLargeWriteWaitsForEviction has an admitted write lose its memory, while a latch delays the eviction.
func TestLargeWriteWaitsForEviction(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	nd.EvictAnyKey()
	c, push := nd.Client(t), nodetest.Encode("RPUSH", "list", strings.Repeat("x", 16*mb))
	c.Want("SETRANGE old 79999999 x", ":80000000|")
	resize(t, nd, func(s *settings.Set) { s.Memory, s.MaxMemory, s.Hold = 256*mb, 96*mb, time.Hour })
	c.Send(push[:len(push)-2])
	nodetest.WaitFor(t, "the claim", func() bool { return nd.Ledger.Stats().Bytes[ledger.Requests] >= 16*mb })
	nd.Keyspace.LockSlot(nodetest.SlotOf("old"))
	unlock := sync.OnceFunc(func() { nd.Keyspace.UnlockSlot(nodetest.SlotOf("old")) })
	defer unlock()
	nd.MaxMemory.MarkFreed(clock.Mono() + 30*time.Minute) // so that eviction does not seem to stall
	resize(t, nd, func(s *settings.Set) { s.Memory = 160 * mb })
	c.Send(push[len(push)-2:])
	nodetest.WaitFor(t, "the write to wait", func() (waits bool) {
		nodetest.OnLoop(t, nd.Loops[0], func() { waits = nd.Loops[0].Sessions.Parked() == 1 })
		return waits
	})
	unlock()
	c.WantReply(":1|")
	c.Want("EXISTS old", ":0|")
}

func TestRefusedRequestIsSentAgain(t *testing.T) {
	nd, links, _ := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	key, refusal := nodetest.KeyOn(1, 2, "k"), "-"+request.ErrNoMemoryYet+"\r\n"
	c, set := nd.Client(t), nodetest.Encode("SET", key, strings.Repeat("x", 2*mb))
	c.Send(set)
	peer := <-links
	for _, reply := range []string{refusal, refusal, "+OK\r\n"} {
		h, got := peer.ReadRequest()
		if got != set || h.Flags&bus.FlagRetry != 0 {
			t.Fatalf("the peer got %d bytes with the flags %#x", len(got), h.Flags)
		}
		peer.SendReply(h.ID, reply)
	}
	c.WantReply("+OK|")

	// A later write has overtaken this one, which must not undo it.
	c.Send(nodetest.Encode("SET", key, strings.Repeat("x", bus.LongFrame)), nodetest.Cmd("SET "+key+" later"))
	first, _ := peer.ReadRequest()
	peer.SendReply(peer.Expect("SET "+key+" later").ID, "+OK\r\n")
	peer.SendReply(first.ID, refusal)
	c.WantReply("-" + request.ErrNoMemoryYet + "|")
	c.WantReply("+OK|")
}

func TestCopiesOfRequestMustFit(t *testing.T) {
	nodes := startSmall(t, 2, 1)
	near, far, value := nodetest.KeyOn(0, 2, "k"), nodetest.KeyOn(1, 2, "k"), 7*mb
	for _, begun := range [][]string{{"MSET", near, "v", far}, {"EVAL", "return 1", "1", near}} {
		c := nodes[0].Client(t)
		whole := nodetest.Encode(append(begun, strings.Repeat("x", value))...)
		c.Send(whole[:len(whole)-value-2])
		c.WantReply(noMemory)
	}
	c := nodes[0].Client(t)
	c.Send(nodetest.Encode("HSET", near, "field", strings.Repeat("x", value)))
	c.WantReply(":1|")
}

func TestClientWaitsForClaimedMemory(t *testing.T) {
	entry, primary, key := startSmallPrimary(t)
	peer, frame := entry.DialPeer(t, primary), frameOf("RPUSH", key, strings.Repeat("x", 7*mb))
	sendChunks(t, peer, frame[:bus.ChunkSize])
	nodetest.WaitFor(t, "the claim", func() bool { return primary.Ledger.Stats().Bytes[ledger.Promised] > 13*mb })
	c := primary.Client(t)
	c.Send("*2\r\n$6\r\nEXISTS\r\n$5000000\r\n")
	nodetest.WaitFor(t, "the client to wait", func() bool { return primary.Ledger.Stats().Waiting == 1 })
	sendChunks(t, peer, frame[bus.ChunkSize:])
	if _, reply := peer.ReadReply(); !strings.HasPrefix(reply, ":1") {
		t.Errorf("got %q", reply)
	}
	c.Send(strings.Repeat("x", 5000000) + "\r\n")
	c.WantReply(":0|")
}

func TestForwardedReplyMustFit(t *testing.T) {
	nodes, key := nodetest.Start(t, 2, 1), nodetest.KeyOn(1, 2, "k")
	resize(t, nodes[0], func(s *settings.Set) { s.Memory = container })
	c := nodes[0].Client(t)
	c.Want("SETRANGE "+key+" 29999999 x", ":30000000|")
	c.Want("GET "+key, "-"+request.ErrNoMemoryForReply+"|")
	c.Want("STRLEN "+key, ":30000000|")
	wantSettled(t, nodes[0])
}

// startFullCache returns a node in a container of 64 MB, whose 16 MB of keys leave one request about 26 MB.
func startFullCache(t *testing.T) (full, other *nodetest.Node) {
	t.Helper()
	nodes, tag := nodetest.Start(t, 2, 1), nodetest.KeyOn(0, 2, "k")
	nodes[0].EvictAnyKey()
	c := nodes[0].Client(t)
	for i := range 16 {
		c.Do(fmt.Sprintf("SETRANGE {%s}%d %d x", tag, i, mb-4096))
	}
	resize(t, nodes[0], func(s *settings.Set) { s.Memory, s.MaxMemory = 2*container, 16*mb })
	return nodes[0], nodes[1]
}

func TestKeysAreEvictedForBuffers(t *testing.T) {
	const size = 29 * mb
	remote := nodetest.KeyOn(1, 2, "k")
	for name, run := range map[string]func(t *testing.T, full, other *nodetest.Node){
		"request": func(t *testing.T, full, _ *nodetest.Node) {
			c := full.Client(t)
			c.Send(nodetest.Encode("EXISTS", "{"+remote+"}"+strings.Repeat("x", size/2)))
			c.WantReply(":0|")
		},
		"forwarded request": func(t *testing.T, full, other *nodetest.Node) {
			peer := other.DialPeer(t, full)
			frame := frameOf("EXISTS", "{"+nodetest.KeyOn(0, 2, "k")+"}"+strings.Repeat("x", size/2))
			nodetest.WaitFor(t, "the request to fit", func() bool { // a node sends it again, too
				sendChunks(t, peer, frame)
				_, reply := peer.ReadReply()
				return strings.HasPrefix(reply, ":0")
			})
		},
		"forwarded reply": func(t *testing.T, full, _ *nodetest.Node) {
			c := full.Client(t)
			c.Do(fmt.Sprintf("SETRANGE %s %d x", remote, size-1))
			if got := c.Do("GET " + remote); len(got) < size {
				t.Errorf("got %.80q", got)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			full, other := startFullCache(t)
			before := full.Keyspace.MemoryUsed()
			run(t, full, other)
			nodetest.WaitFor(t, "eviction", func() bool { return full.Keyspace.MemoryUsed() < before })
			wantSettled(t, full)
		})
	}
}

func TestReplyFailsIfNoKeyCanBeEvicted(t *testing.T) {
	full, _ := startFullCache(t)
	full.SetPolicy(t, "volatile-lru")
	c, key := full.Client(t), nodetest.KeyOn(1, 2, "k")
	c.Do(fmt.Sprintf("SETRANGE %s %d x", key, 31*mb))
	wantLong(t, c, "GET "+key, noMemoryForReply)
	wantSettled(t, full)
}

// TestCopiesStayPromisedUntilReply has a large request wait for a locked slot. Only the node that will run it keeps the
// memory for that.
func TestCopiesStayPromisedUntilReply(t *testing.T) {
	const size = 6 * mb
	for entry, name := range []string{"forwarded", "local"} {
		t.Run(name, func(t *testing.T) {
			nodes, key := startSmall(t, 2, 1), nodetest.KeyOn(1, 2, "k")
			nodetest.SetSlotLocked(nodes[1], key, true)
			c := nodes[entry].Client(t)
			c.Send(nodetest.Encode("RPUSH", key, strings.Repeat("x", size)))
			nodetest.WaitForHeld(t, nodes[1], 1, 0)
			for i, nd := range nodes {
				nodetest.OnLoop(t, nd.Loops[0], func() {})
				if got := nd.Ledger.Stats().Bytes[ledger.Promised]; got >= size != (i == 1) {
					t.Errorf("node %d has promised %d bytes", i, got)
				}
			}
			nodetest.SetSlotLocked(nodes[1], key, false)
			c.WantReply(":1|")
			wantSettled(t, nodes[0])
			wantSettled(t, nodes[1])
		})
	}
}

func TestTransactionAcrossNodesSettles(t *testing.T) {
	nodes, value := startSmall(t, 2, 1), strings.Repeat("x", mb)
	var p nodetest.Pipeline
	for range 2 {
		p.AddMulti("*2|+OK|+OK|", []string{"SET", nodetest.KeyOn(0, 2, "k"), value}, []string{"SET", nodetest.KeyOn(1, 2, "k"), value})
	}
	p.Check(t, nodes[0].Client(t), "two large transactions")
	wantSettled(t, nodes[0])
	wantSettled(t, nodes[1])
}
