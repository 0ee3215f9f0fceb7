//go:build linux && !front_portable

// The portable transport has no zero-copy writes.

package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestZeroCopyReplyIsStable modifies a key while its value is being sent zero-copy. The reader must get the old value,
// writers must not wait, and the memory must be freed afterwards.
func TestZeroCopyReplyIsStable(t *testing.T) {
	nodetest.SkipHeavy(t)
	key := nodetest.KeyOn(0, 2, "large")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	value := strings.Repeat("v", longerThanBuffers/2) + "end"
	other := primary.Client(t)
	for _, change := range []struct{ request, reply string }{
		{nodetest.Encode("SET", key, strings.Repeat("w", len(value))), "+OK|"},
		{nodetest.Cmd(fmt.Sprintf("SETRANGE %s %d END", key, len(value)-3)), fmt.Sprintf(":%d|", len(value))},
		{nodetest.Cmd(fmt.Sprintf("SETBIT %s %d 1", key, 8*len(value)-1)), ":0|"},
		{nodetest.Cmd("MULTI") + nodetest.Cmd("DEL "+key) + nodetest.Cmd("EXEC"), "+OK|"},
	} {
		writer, reader := primary.Client(t), primary.Client(t)
		writer.Send(nodetest.Encode("SET", key, value))
		writer.WantReply("+OK|")
		reader.Send(nodetest.Cmd("ECHO before"), nodetest.Cmd("GET "+key), nodetest.Cmd("ECHO behind"))
		nodetest.WaitFor(t, "the value to be pinned", func() bool { return primary.Keyspace.Pinned() == 1 })
		writer.Send(change.request)
		writer.WantReply(change.reply)
		// would reuse the memory if it had been freed
		other.Send(nodetest.Encode("SET", nodetest.KeyOn(0, 2, "other"), strings.Repeat("o", len(value))))
		other.WantReply("+OK|")
		reader.WantReply("$6|before|")
		if reply := reader.Reply(); reply != fmt.Sprintf("$%d|%s|", len(value), value) {
			t.Errorf("after %.30q, GET has %d bytes that end with %q", change.request, len(reply), reply[max(0, len(reply)-20):])
		}
		reader.WantReply("$6|behind|")
		nodetest.WaitFor(t, "the value to be unpinned", func() bool { return primary.Keyspace.Pinned() == 0 })
	}

	other.Send(nodetest.Encode("SET", key, value))
	other.WantReply("+OK|")
	client, node := primary.Client(t), replica.DialPeer(t, primary)
	client.Send(nodetest.Cmd("GET " + key))
	nodetest.WaitFor(t, "a client to have the value", func() bool { return primary.Keyspace.Pinned() == 1 })
	client.Conn.Close()
	nodetest.WaitFor(t, "a client that has disconnected to unpin it", func() bool { return primary.Keyspace.Pinned() == 0 })
	node.SendRequest(bus.Header{ID: 1, Epoch: 1, Hops: 1, Slot: nodetest.SlotOf(key)}, nodetest.Cmd("GET "+key))
	nodetest.WaitFor(t, "another node to have the value", func() bool { return primary.Keyspace.Pinned() == 1 })
	node.Conn.Close()
	nodetest.WaitFor(t, "a node that has disconnected to unpin it", func() bool { return primary.Keyspace.Pinned() == 0 })
}

// TestLongRepliesKeepTheirOrder mixes zero-copy, short, forwarded and replica-delayed replies in one pipeline.
func TestLongRepliesKeepTheirOrder(t *testing.T) {
	nodetest.SkipHeavy(t)
	near, far := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), near)
	value := strings.Repeat("v", 300<<10)
	for _, through := range []*nodetest.Node{primary, replica} {
		c := through.Client(t)
		c.Send(nodetest.Encode("SET", near, value), nodetest.Encode("SET", far, value))
		c.WantReply("+OK|")
		c.WantReply("+OK|")
		var requests, replies []string
		values := map[string]string{near: value, far: value}
		for i := range 128 {
			key := []string{near, far}[i>>(i/32)&1]
			if i%3 == 0 {
				values[key] += "x"
				requests, replies = append(requests, nodetest.Cmd("APPEND "+key+" x")), append(replies, fmt.Sprintf(":%d|", len(values[key])))
			}
			requests, replies = append(requests, nodetest.Cmd("GET "+key)), append(replies, fmt.Sprintf("$%d|%s|", len(values[key]), values[key]))
		}
		c.Send(append(requests, nodetest.Cmd("CLIENT REPLY SKIP"), nodetest.Cmd("GET "+near), nodetest.Cmd("CLIENT REPLY SKIP"), nodetest.Cmd("GET "+far), nodetest.Cmd("PING"))...)
		for i, want := range append(replies, "+PONG|") {
			if got := c.Reply(); got != want {
				t.Fatalf("reply %d has %d bytes and begins with %.20q, want %d bytes", i, len(got), got, len(want))
			}
		}
	}
	nodetest.WaitFor(t, "all values to be unpinned", func() bool { return primary.Keyspace.Pinned()+replica.Keyspace.Pinned() == 0 })
}

// TestLongRepliesThatWaitForReplicas checks that the zero-copy replies waiting for a replica are limited, since each
// write to a pinned string copies it. Releasing them all at once must not trip the client's output limit.
func TestLongRepliesThatWaitForReplicas(t *testing.T) {
	nodetest.SkipHeavy(t)
	const pairs, size = 24, 4 << 20
	key := nodetest.KeyOn(0, 2, "large")
	for name, c := range map[string]struct{ through, most int }{
		"at the primary":       {0, session.MaxUnread},
		"through another node": {1, session.MaxPeerBacklog},
	} {
		t.Run(name, func(t *testing.T) {
			settings := nodetest.DefaultSettings()
			if c.through == 0 {
				settings.OutputHard = 4 * size
			}
			nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
			primary, f := nodes[0], nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(key))
			primary.Client(t).Want(fmt.Sprintf("SETRANGE %s %d x", key, size-1), fmt.Sprintf(":%d|", size))
			f.LastSeq.Store(10)
			var requests []string
			for i := range pairs {
				requests = append(requests, nodetest.Cmd(fmt.Sprintf("SETRANGE %s 0 %02d", key, i)), nodetest.Cmd("GET "+key))
			}
			client := nodes[c.through].Client(t)
			client.Send(strings.Join(requests, ""))
			nodetest.WaitFor(t, "replies to wait", func() bool { return primary.Loops[0].Executor.Barriers() > 0 })
			if pinned := primary.Keyspace.Pinned() * size; pinned > c.most+size {
				t.Errorf("%d MB are pinned for replies that wait", pinned>>20)
			}
			f.AckedSeq.Store(10)
			primary.Ownership.WakeAll()
			for i := range pairs {
				client.WantReply(fmt.Sprintf(":%d|", size))
				if got, want := client.Reply(), fmt.Sprintf("$%d|%02d", size, i); !strings.HasPrefix(got, want) {
					t.Fatalf("got %.20q, want %q", got, want)
				}
			}
			nodetest.WaitFor(t, "all values to be unpinned", func() bool { return primary.Keyspace.Pinned() == 0 })
		})
	}
}
