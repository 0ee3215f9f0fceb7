package driver

import (
	"testing"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

func TestRemovedPeerIsDropped(t *testing.T) {
	d := &Driver{opt: Options{Context: t.Context()}}
	d.m, d.peers = ring.NewMap(), map[ring.NodeID]*peer{}
	d.m.Nodes = []ring.Node{{ID: "member"}}
	d.peers["member"], d.peers["idle"] = d.newPeer("member"), d.newPeer("idle")
	d.send(&txn.Message{Kind: txn.MsgKeepalive, To: "late"})
	for id, p := range d.peers {
		p.flush(true)
		if removed := id != "member"; p.ch.Closed() != removed || (d.peers[id] == nil) != removed {
			t.Errorf("%s: closed is %v, kept is %v", id, p.ch.Closed(), d.peers[id] != nil)
		}
	}
}
