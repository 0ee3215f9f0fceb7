package transfer

import (
	"testing"

	"github.com/ringcache/ringcache/client"
)

func TestMemoryIgnoresStaleStatus(t *testing.T) {
	status := &client.Status{Nodes: []client.NodeStatus{{ID: "full", MemoryBytes: 90}, {ID: "new", MemoryBytes: 5}}}
	resources := &client.Resources{Nodes: []client.NodeResources{
		{ID: "full", MemoryLimit: 100, Samples: []client.Sample{{MemoryUsed: 110}}},
		{ID: "new", MemoryLimit: 100},
	}}
	if got := nodeMemory(status, resources, 0); len(got) != 2 || got[0].Fits() || got[1].Used != 5 {
		t.Errorf("got %+v, want 110 and 5 bytes in use", got)
	}
}
