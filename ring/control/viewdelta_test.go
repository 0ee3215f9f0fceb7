package control

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// fetchView returns the view of a node that had base and has renewed its lease, and the size of the reply.
func fetchView(t *testing.T, leader, base *View, deltas bool) (*View, int) {
	t.Helper()
	var sent, got leaseReply
	sent.setView(leader, &leaseRequest{AnsweredBy: base.Term, ViewNumber: base.Number, SupportsDelta: deltas})
	wire, err := json.Marshal(sent)
	if err == nil {
		err = json.Unmarshal(wire, &got)
	}
	if err != nil {
		t.Fatal(err)
	}
	got.DeltaView = got.DeltaView && deltas // an older node does not know the field
	got.completeView(base)
	if got.View.Number != leader.Number || !maps.Equal(got.View.Nodes, leader.Nodes) {
		t.Fatalf("from view %d: got %+v, want %+v", base.Number, got.View, leader)
	}
	return got.View, len(wire)
}

// TestViewDeltas has followers skip views, while nodes change, leave and return, and leaders are replaced.
func TestViewDeltas(t *testing.T) {
	skipSimUnderRace(t)
	random := rand.New(rand.NewPCG(1, 2))
	view := &View{Term: 1, Nodes: map[ring.NodeID]NodeView{}}
	controller.FollowView(view, nil, 1)
	followers := []*View{{}, {}, {}, {}, {}, {}}
	for range 3000 {
		next := &View{Term: view.Term, Nodes: maps.Clone(view.Nodes)}
		switch id := ring.NodeID(fmt.Sprint(random.IntN(6))); random.IntN(12) {
		case 0:
			next.Term, view = next.Term+1, nil
		case 1:
			delete(next.Nodes, id)
		default:
			next.Nodes[id] = NodeView{Keys: random.Int64N(2), Leaving: random.IntN(2) == 0}
		}
		controller.FollowView(next, view, 1)
		view = next
		for range 2 {
			i := random.IntN(len(followers))
			followers[i], _ = fetchView(t, view, followers[i], i > 0)
		}
	}
}

// TestLeaseReplyDoesNotGrowWithCluster changes the load of every node between any two renewals.
func TestLeaseReplyDoesNotGrowWithCluster(t *testing.T) {
	skipSimUnderRace(t)
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	for _, size := range []int{3, loadsPerTurn, 100, 1000} {
		s := &State{NodeTimeout: time.Second, Map: ring.NewMap()}
		for i := range size {
			s.Map.Nodes = append(s.Map.Nodes, ring.Node{ID: ring.NodeID(fmt.Sprintf("%040d", i))})
		}
		viewAt := func(round int) *View {
			v := &View{Term: 1, Nodes: map[ring.NodeID]NodeView{}}
			for _, n := range s.Map.Nodes {
				v.Nodes[n.ID] = NodeView{State: StateUp, PID: 12345, Keys: int64(round), MemoryBytes: 1 << 33, OpsPerSec: 1e5, Version: "0.3.0"}
			}
			return v
		}
		view, turns, largest := viewAt(0), loadTurns{}, 0
		controller.FollowView(view, nil, 1)
		follower, whole := fetchView(t, view, &View{}, true)
		for round := 1; round <= 80; round++ {
			next, failed := viewAt(round), s.Map.Nodes[round*7%size].ID
			next.Nodes[failed] = NodeView{State: StateDown, Keys: int64(round)}
			s.Now += controller.RenewInterval(s.NodeTimeout)
			turns.holdBack(next, view, s)
			controller.FollowView(next, view, 1)
			got, bytes := fetchView(t, next, follower, true)
			view, follower, largest = next, got, max(largest, bytes)
			for id, node := range got.Nodes {
				if age := round - int(node.Keys); age > (size-1)/loadsPerTurn || (node.State == StateDown) != (id == failed) {
					t.Fatalf("%d nodes, round %d: node %s is %s, and its load is %d rounds old", size, round, id, node.State, age)
				}
			}
		}
		if t.Logf("%d nodes: %d bytes, or %d with the whole view", size, largest, whole); largest > 4<<10 {
			t.Errorf("%d nodes: a reply has %d bytes", size, largest)
		}
	}
}

// FuzzLeaseReply checks that no reply changes the view that others read, and that a delta drops no node.
func FuzzLeaseReply(f *testing.F) {
	f.Add([]byte(`{"same_view":true}`))
	f.Add([]byte(`{"delta_view":true}`))
	f.Add([]byte(`{"delta_view":true,"view":{"nodes":{"a":{"keys":2},"b":{}}}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var reply leaseReply
		if json.Unmarshal(body, &reply) != nil {
			return
		}
		base := &View{Nodes: map[ring.NodeID]NodeView{"a": {Keys: 1}}}
		reply.completeView(base)
		if len(base.Nodes) != 1 || base.Nodes["a"] != (NodeView{Keys: 1}) {
			t.Fatalf("the base has become %v", base.Nodes)
		}
		if reply.DeltaView && reply.View != nil {
			if _, kept := reply.View.Nodes["a"]; !kept {
				t.Fatalf("a delta has dropped a node: %v", reply.View.Nodes)
			}
		}
	})
}
