package controller

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// TestDrainWithoutReplicas checks that Drain changes nothing if some slots have no in-sync replica.
func TestDrainWithoutReplicas(t *testing.T) {
	s := State{Map: ring.NewMap(), Nodes: map[ring.NodeID]Liveness{}, NodeTimeout: time.Second, Now: time.Hour}
	s.Map.Epoch, s.Map.ClusterID = 3, "x"
	for i := range 2 {
		n := ring.Node{ID: ring.NodeID(fmt.Sprintf("%040x", i+1)), Addr: "a:1", Bus: "a:2", Weight: 1}
		s.Map.Nodes = append(s.Map.Nodes, n)
		s.Nodes[n.ID] = Liveness{LastRequest: s.Now, Advertised: &n, Report: &Report{Epoch: 3}}
	}
	for i := range s.Map.Slots {
		e := &s.Map.Slots[i]
		e.Primary, e.Epoch = ring.Index(i%2), 1
		if i%4 < 2 {
			e.Replicas[0], e.ReplicaCount, e.InSync = ring.Index(1-i%2), 1, 1
		}
	}
	id := s.Map.Nodes[0].ID
	if changes, h, err := Drain(&s, id, true); len(changes) != 1 || h != (Handover{Slots: 8192}) || err != nil {
		t.Errorf("with replicas 0: %d changes, %+v, %v", len(changes), h, err)
	}
	s.Replicas = 1
	changes, h, err := Drain(&s, id, true)
	if changes != nil || h != (Handover{Slots: 4096, Stuck: 4096}) || !errors.Is(err, errStuck) {
		t.Errorf("%d changes, %+v, %v", len(changes), h, err)
	}
	changes, h, err = Failover(&s, id)
	if len(changes) == 0 || h != (Handover{Slots: 4096, Stuck: 4096}) || err != nil {
		t.Errorf("a failover: %d changes, %+v, %v", len(changes), h, err)
	}
	s.Map.Nodes[1].Draining = true
	if changes, _, err := Drain(&s, id, true); changes != nil || !errors.Is(err, errNoSuccessor) {
		t.Errorf("with nobody to take over: %v, %v", changes, err)
	}
	if changes, _, err := Drain(&s, id, false); changes != nil || err != nil {
		t.Errorf("taking away a mark that is not there: %v, %v", changes, err)
	}
}
