package transfer

import (
	"encoding/json"
	"maps"
	"testing"

	"github.com/ringcache/ringcache/client"
)

const twoRanges = `{"nodes":["a","b","c"],"ranges":[{"last":9,"replicas":[1]},{"first":10,"last":16383,"primary":1,"lagging":[2]}]}`

func TestMemoryFollowsSlotsAndReplicas(t *testing.T) {
	var p placement
	err := json.Unmarshal([]byte(twoRanges), &p)
	if got := p.byNode(&SlotBytes{9: 100, 16383: 1}); !maps.Equal(got, map[string]int64{"a": 100, "b": 101, "c": 1}) {
		t.Error(got, err)
	}
}

func FuzzPlacement(f *testing.F) {
	f.Add(twoRanges)
	f.Add(`{"ranges":[{"last":65535,"primary":9}]}`)
	f.Fuzz(func(_ *testing.T, view string) {
		var p placement
		if json.Unmarshal([]byte(view), &p) == nil {
			p.byNode(new(SlotBytes))
		}
	})
}

func TestMemoryIgnoresStaleStatus(t *testing.T) {
	status := &client.Status{Nodes: []client.NodeStatus{{ID: "full", MemoryBytes: 90}, {ID: "new", MemoryBytes: 5}}}
	resources := &client.Resources{Nodes: []client.NodeResources{
		{ID: "full", MemoryLimit: 100, Samples: []client.Sample{{MemoryUsed: 110}}},
		{ID: "new", MemoryLimit: 100},
	}}
	if got := nodeMemory(status, resources); len(got) != 2 || got[0].Fits() || got[1].Used != 5 {
		t.Errorf("got %+v, want 110 and 5 bytes in use", got)
	}
}
