//go:build linux && !front_portable

// The portable transport copies what is lent to it.

package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
)

// TestLongReplyStaysAsItWas: a long string is sent from where it lies. Whatever becomes of its key meanwhile, the client gets the value that it has read, others do not
// wait for that client, and the memory is free afterwards.
func TestLongReplyStaysAsItWas(t *testing.T) {
	heavy(t)
	key := keyOn(0, 2, "large")
	primary, replica := startCopying(t, testSettings, key)
	value := strings.Repeat("v", longerThanBuffers/2) + "end"
	other := primary.client(t)
	for _, change := range []struct{ request, reply string }{
		{encode("SET", key, strings.Repeat("w", len(value))), "+OK|"},
		{cmd(fmt.Sprintf("SETRANGE %s %d END", key, len(value)-3)), fmt.Sprintf(":%d|", len(value))},
		{cmd(fmt.Sprintf("SETBIT %s %d 1", key, 8*len(value)-1)), ":0|"},
		{cmd("MULTI") + cmd("DEL "+key) + cmd("EXEC"), "+OK|"},
	} {
		writer, reader := primary.client(t), primary.client(t)
		writer.send(encode("SET", key, value))
		writer.wantReply("+OK|")
		reader.send(cmd("ECHO before"), cmd("GET "+key), cmd("ECHO behind"))
		waitFor(t, "the value to be pinned", func() bool { return primary.ks.Pinned() == 1 })
		writer.send(change.request)
		writer.wantReply(change.reply)
		other.send(encode("SET", keyOn(0, 2, "other"), strings.Repeat("o", len(value)))) // it would get the memory, if that was free
		other.wantReply("+OK|")
		reader.wantReply("$6|before|")
		if reply := reader.reply(); reply != fmt.Sprintf("$%d|%s|", len(value), value) {
			t.Errorf("after %.30q, GET has %d bytes that end with %q", change.request, len(reply), reply[max(0, len(reply)-20):])
		}
		reader.wantReply("$6|behind|")
		waitFor(t, "the value to be given back", func() bool { return primary.ks.Pinned() == 0 })
	}

	other.send(encode("SET", key, value))
	other.wantReply("+OK|")
	client, node := primary.client(t), replica.dialAs(t, primary)
	client.send(cmd("GET " + key))
	waitFor(t, "a client to have the value", func() bool { return primary.ks.Pinned() == 1 })
	client.nc.Close()
	waitFor(t, "a client that has gone to give it back", func() bool { return primary.ks.Pinned() == 0 })
	node.ask(bus.Header{ID: 1, Epoch: 1, Hops: 1, Slot: slotOf(key)}, cmd("GET "+key))
	waitFor(t, "another node to have the value", func() bool { return primary.ks.Pinned() == 1 })
	node.nc.Close()
	waitFor(t, "a node that has gone to give it back", func() bool { return primary.ks.Pinned() == 0 })
}

// TestLongRepliesKeepTheirOrder: long replies that are lent, short ones, those of other nodes and those that wait for replicas come in the order of their requests.
func TestLongRepliesKeepTheirOrder(t *testing.T) {
	heavy(t)
	near, far := keyOn(0, 2, "near"), keyOn(1, 2, "far")
	primary, replica := startCopying(t, testSettings, near)
	value := strings.Repeat("v", 300<<10)
	for _, through := range []*testNode{primary, replica} {
		c := through.client(t)
		c.send(encode("SET", near, value), encode("SET", far, value))
		c.wantReply("+OK|")
		c.wantReply("+OK|")
		var requests, replies []string
		values := map[string]string{near: value, far: value}
		for i := range 128 {
			key := []string{near, far}[i>>(i/32)&1]
			if i%3 == 0 {
				values[key] += "x"
				requests, replies = append(requests, cmd("APPEND "+key+" x")), append(replies, fmt.Sprintf(":%d|", len(values[key])))
			}
			requests, replies = append(requests, cmd("GET "+key)), append(replies, fmt.Sprintf("$%d|%s|", len(values[key]), values[key]))
		}
		c.send(append(requests, cmd("CLIENT REPLY SKIP"), cmd("GET "+near), cmd("CLIENT REPLY SKIP"), cmd("GET "+far), cmd("PING"))...)
		for i, want := range append(replies, "+PONG|") {
			if got := c.reply(); got != want {
				t.Fatalf("reply %d has %d bytes and begins with %.20q, want %d bytes", i, len(got), got, len(want))
			}
		}
	}
	waitFor(t, "all values to be given back", func() bool { return primary.ks.Pinned()+replica.ks.Pinned() == 0 })
}

// TestLongRepliesThatWaitForReplicas: each write to a pinned string makes a copy of it. So a short pipeline of writes and reads would fill the memory if nothing limited the
// long replies that wait for a replica. A client that reads must not be cut off either because they all come at once.
func TestLongRepliesThatWaitForReplicas(t *testing.T) {
	slowUnderRace(t)
	const pairs, size = 24, 4 << 20
	key := keyOn(0, 2, "large")
	for name, c := range map[string]struct{ through, most int }{
		"at the owner":         {0, session.MaxAhead},
		"through another node": {1, session.MaxPeerBacklog},
	} {
		t.Run(name, func(t *testing.T) {
			settings := testSettings
			if c.through == 0 {
				settings.OutputHard = 4 * size
			}
			nodes := startSome(t, 2, 2, 1, settings)
			owner, f := nodes[0], withFollower(t, nodes, slotOf(key))
			owner.client(t).want(fmt.Sprintf("SETRANGE %s %d x", key, size-1), fmt.Sprintf(":%d|", size))
			f.last.Store(10)
			var requests []string
			for i := range pairs {
				requests = append(requests, cmd(fmt.Sprintf("SETRANGE %s 0 %02d", key, i)), cmd("GET "+key))
			}
			client := nodes[c.through].client(t)
			client.send(strings.Join(requests, ""))
			waitFor(t, "replies to wait", func() bool { return owner.loops[0].own.Gates() > 0 })
			if pinned := owner.ks.Pinned() * size; pinned > c.most+size {
				t.Errorf("%d MB are pinned for replies that wait", pinned>>20)
			}
			f.acked.Store(10)
			owner.serving.WakeAll()
			for i := range pairs {
				client.wantReply(fmt.Sprintf(":%d|", size))
				if got, want := client.reply(), fmt.Sprintf("$%d|%02d", size, i); !strings.HasPrefix(got, want) {
					t.Fatalf("got %.20q, want %q", got, want)
				}
			}
			waitFor(t, "all values to be given back", func() bool { return owner.ks.Pinned() == 0 })
		})
	}
}
