package routing

import (
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestNoTouchReachesOwners: a client's CLIENT NO-TOUCH holds for all keys, whichever node has them and however its commands get there.
func TestNoTouchReachesOwners(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.Policy = "allkeys-lfu"
	nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
	policy, err := store.ParsePolicy(settings.Policy)
	if err != nil {
		t.Fatal(err)
	}
	for _, nd := range nodes {
		nd.Keyspace.SetEviction(policy, 5)
	}
	c := nodes[0].Client(t)
	near, far, far2 := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(1, 2, "other")
	keys := []string{near, far, far2}
	reads := []string{
		"GET " + far, "GETRANGE " + far + " 0 -1", "MGET " + far + " " + far2, "MGET " + near + " " + far, "MGET " + near + " " + near,
		"LCS " + near + " " + near, "LCS " + far + " " + far2, "LCS " + near + " " + far,
	}
	for _, read := range reads {
		for _, key := range keys {
			c.Want("SET "+key+" v", "+OK|") // a new key has been used 5 times
		}
		c.Want("CLIENT NO-TOUCH ON", "+OK|")
		c.Do(read)
		for _, key := range keys {
			if got := c.Do("OBJECT FREQ " + key); got != ":5|" {
				t.Errorf("%s has %s used as often as %s", read, key, got)
			}
		}
		c.Want("CLIENT NO-TOUCH OFF", "+OK|")
		c.Do(read)
		used := false
		for _, key := range keys {
			used = used || c.Do("OBJECT FREQ "+key) != ":5|"
			c.Want("DEL "+key, ":1|")
		}
		if !used {
			t.Errorf("%s uses no key without CLIENT NO-TOUCH", read)
		}
	}
}

// TestNoTouchIsSentAgain: it also holds for what is sent again, as its link was lost or its key has moved.
func TestNoTouchIsSentAgain(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far := nodetest.KeyOn(1, 2, "far")
	reader, waiter := nd.Client(t), nd.Client(t)
	expect := func(line string) bus.Header {
		t.Helper()
		h := peer.Expect(line)
		if h.Flags&bus.FlagNoTouch == 0 {
			t.Errorf("%s comes with the flags %x", line, h.Flags)
		}
		return h
	}
	for _, c := range []*nodetest.Client{reader, waiter} {
		c.Want("CLIENT NO-TOUCH ON", "+OK|")
	}
	waiter.Send(nodetest.Cmd("BLPOP " + far + " 0"))
	h := expect("BLPOP " + far + " 0")
	peer.SendMoved(h.ID, nodetest.Cmd("BLPOP "+far+" 0"))
	expect("BLPOP " + far + " 0")
	reader.Send(nodetest.Cmd("GET " + far))
	expect("GET " + far)
	peer.Conn.Close()
	peer = nodetest.AcceptPeer(t, links)
	h = expect("BLPOP " + far + " 0")
	peer.SendReply(h.ID, "*-1\r\n")
	h = expect("GET " + far)
	peer.SendReply(h.ID, "$-1\r\n")
	waiter.WantReply("*-1|")
	reader.WantReply("$-1|")
	reader.Want("CLIENT NO-TOUCH OFF", "+OK|")
	reader.Send(nodetest.Cmd("GET " + far))
	if h = peer.Expect("GET " + far); h.Flags != 0 {
		t.Errorf("without it a read comes with the flags %x", h.Flags)
	}
	peer.SendReply(h.ID, "$-1\r\n")
	reader.WantReply("$-1|")
}
