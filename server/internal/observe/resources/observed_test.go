package resources

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// twoNodes implements rpc.Cluster.
type twoNodes map[ring.NodeID]*rpc.Registry

func (twoNodes) Members() []rpc.Member { return []rpc.Member{{ID: "a"}, {ID: "b"}} }

func (c twoNodes) Ask(ctx context.Context, to ring.NodeID, q *rpc.TopicRequest) (*rpc.TopicReply, error) {
	return c[to].Answer(ctx, "", q)
}

type fakeWithPeer struct {
	*fake
	peer ring.NodeID
}

func (f fakeWithPeer) Peers() map[ring.NodeID]*PeerSample {
	return map[ring.NodeID]*PeerSample{f.peer: {Slots: 7}}
}

// Every node reports the past of a restarted node, including that node itself.
func TestViewHasPastOfRestartedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, level := twoNodes{}, feature.ObservedLoad
		start := func(id, peer ring.NodeID) {
			r := Record(fakeWithPeer{&fake{began: time.Now()}, peer}, NewDisk(t.TempDir()))
			t.Cleanup(r.Stop)
			nodes[id] = rpc.NewRegistry(rpc.Member{ID: id}, nodes)
			Register(nodes[id], r, func() Capacity { return Capacity{} }, func() int { return level })
			<-time.After(time.Minute) // virtual time
			synctest.Wait()
		}
		check := func(at ring.NodeID, want int) {
			t.Helper()
			var v View
			text, err := nodes[at].View(t.Context(), name, []byte(`{"span_s":300}`))
			if err != nil || json.Unmarshal(text, &v) != nil || len(v.Observed) != want {
				t.Fatalf("at %s: %+v, %v", at, v.Observed, err)
			}
			for _, o := range v.Observed {
				if o.ID != "b" || len(o.Samples) != int(time.Minute/FineStep) || o.Samples[0].Slots != 7 {
					t.Errorf("at %s: %+v", at, o)
				}
			}
		}
		start("a", "b")
		start("b", "a")
		check("a", 1)
		check("b", 1)
		level--
		check("a", 1)
		check("b", 0)
	})
}
