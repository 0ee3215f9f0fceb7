package node

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// TestWaitInMulti: WAIT in a transaction counts no replica that lacks an earlier write of the client.
func TestWaitInMulti(t *testing.T) {
	nodes := startSome(t, 2, 1, 1, primarySettings())
	replica := newFake(5, 5)
	copyGroups(t, nodes, 1, map[int]*fakeFollower{0: replica}, "k")
	change(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			e := &m.Slots[slot]
			e.Replicas[0], e.ReplicaCount, e.InSync = 1-e.Primary, 1, 1
		}
	})
	c := nodes[0].client(t)
	wantInMulti := func(reply string) {
		t.Helper()
		c.send(cmd("MULTI"), cmd("WAIT 1 0"), cmd("EXEC"))
		if got := c.execReply(1); got != reply {
			t.Errorf("EXEC has answered %q, not %q", got, reply)
		}
	}
	wantInMulti("*1|:1|") // The client has written nothing yet.
	replica.last.Store(9)
	c.want("SET k v", "+OK|")
	c.want("WAIT 1 1", ":0|")
	wantInMulti("*1|:0|")
}
