package node

import (
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestNoTouchReachesOwners: a client's CLIENT NO-TOUCH holds for all keys, whichever node has them and however its commands get there.
func TestNoTouchReachesOwners(t *testing.T) {
	settings := testSettings
	settings.Policy = "allkeys-lfu"
	nodes := startSome(t, 2, 2, 1, settings)
	policy, err := store.ParsePolicy(settings.Policy)
	if err != nil {
		t.Fatal(err)
	}
	for _, nd := range nodes {
		nd.ks.SetEviction(policy, 5)
	}
	c := nodes[0].client(t)
	near, far, far2 := keyOn(0, 2, "near"), keyOn(1, 2, "far"), keyOn(1, 2, "other")
	keys := []string{near, far, far2}
	reads := []string{
		"GET " + far, "GETRANGE " + far + " 0 -1", "MGET " + far + " " + far2, "MGET " + near + " " + far, "MGET " + near + " " + near,
		"LCS " + near + " " + near, "LCS " + far + " " + far2, "LCS " + near + " " + far,
	}
	for _, read := range reads {
		for _, key := range keys {
			c.want("SET "+key+" v", "+OK|") // a new key has been used 5 times
		}
		c.want("CLIENT NO-TOUCH ON", "+OK|")
		c.do(read)
		for _, key := range keys {
			if got := c.do("OBJECT FREQ " + key); got != ":5|" {
				t.Errorf("%s has %s used as often as %s", read, key, got)
			}
		}
		c.want("CLIENT NO-TOUCH OFF", "+OK|")
		c.do(read)
		used := false
		for _, key := range keys {
			used = used || c.do("OBJECT FREQ "+key) != ":5|"
			c.want("DEL "+key, ":1|")
		}
		if !used {
			t.Errorf("%s uses no key without CLIENT NO-TOUCH", read)
		}
	}
}

// TestNoTouchIsSentAgain: it also holds for what is sent again, as its link was lost or its key has moved.
func TestNoTouchIsSentAgain(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	far := keyOn(1, 2, "far")
	reader, waiter := nd.client(t), nd.client(t)
	expect := func(line string) bus.Header {
		t.Helper()
		h := peer.expect(line)
		if h.Flags&bus.FlagNoTouch == 0 {
			t.Errorf("%s comes with the flags %x", line, h.Flags)
		}
		return h
	}
	for _, c := range []*tclient{reader, waiter} {
		c.want("CLIENT NO-TOUCH ON", "+OK|")
	}
	waiter.send(cmd("BLPOP " + far + " 0"))
	h := expect("BLPOP " + far + " 0")
	peer.moved(h.ID, cmd("BLPOP "+far+" 0"))
	expect("BLPOP " + far + " 0")
	reader.send(cmd("GET " + far))
	expect("GET " + far)
	peer.nc.Close()
	peer = accept(t, links)
	h = expect("BLPOP " + far + " 0")
	peer.answer(h.ID, "*-1\r\n")
	h = expect("GET " + far)
	peer.answer(h.ID, "$-1\r\n")
	waiter.wantReply("*-1|")
	reader.wantReply("$-1|")
	reader.want("CLIENT NO-TOUCH OFF", "+OK|")
	reader.send(cmd("GET " + far))
	if h = peer.expect("GET " + far); h.Flags != 0 {
		t.Errorf("without it a read comes with the flags %x", h.Flags)
	}
	peer.answer(h.ID, "$-1\r\n")
	reader.wantReply("$-1|")
}
