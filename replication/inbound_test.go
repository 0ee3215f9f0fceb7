package replication

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// TestStreamOutlivesOldMaps checks that only a sender's removal ends its connection. A node that has just joined also
// sees maps from before the sender was a member.
func TestStreamOutlivesOldMaps(t *testing.T) {
	var ib Inbound
	in, generation, err := ib.join("a", "b", 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	for i, nodes := range [][]ring.Node{nil, {{ID: "a"}}, {{ID: "a"}, {ID: "b"}}, {{ID: "a"}}} {
		m := ring.NewMap()
		m.Epoch, m.Nodes = uint64(i+1), nodes
		ib.SetMap(m, "a")
		if ended := in.mu.generation != generation; ended != (i == 3) {
			t.Errorf("map %d: connection ended: %v", m.Epoch, ended)
		}
	}
}
