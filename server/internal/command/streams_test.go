package command

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// streamHeavy biases a workload towards streams, because groups need many commands to reach interesting states.
var streamHeavy = slices.Repeat([]redisoracle.Family{redisoracle.Streams, redisoracle.Streams, redisoracle.Streams8}, 20)

// streamContents returns a canonical text form of a stream, without the consumers' timestamps.
func streamContents(it store.Item) string {
	s := asStream(it)
	var b strings.Builder
	fmt.Fprint(&b, s.Len(), s.LastID(), s.FirstID(), s.MaxDeletedID(), s.Added(), s.Idmp(), s.Producers())
	for i := range s.Nodes() {
		id, node := s.Node(i)
		fmt.Fprintf(&b, "\n%v %q", id, node)
	}
	for _, g := range s.Groups() {
		fmt.Fprintf(&b, "\n%q %v %d %v", g.Name, g.Last, g.Read, g.NackedIDs())
		for p, found := g.NextPending(store.StreamID{}, nil); found; p, found = pendingAfter(g, p.ID, nil) {
			fmt.Fprintf(&b, "\n %v %d %d %q", p.ID, p.Time, p.Count, p.ConsumerName())
		}
		for _, c := range g.Consumers() {
			fmt.Fprintf(&b, "\n %q %d", c.Name, c.Pending())
			for p, found := g.NextPending(store.StreamID{}, c); found; p, found = pendingAfter(g, p.ID, c) {
				fmt.Fprint(&b, " ", p.ID)
			}
		}
	}
	return b.String()
}

// A replica must keep the same stream nodes as its primary under approximate trimming.
func TestStreamEffectsInSmallNodes(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	steps := testenv.Iterations(100_000, 8000)
	cl, follower := newCluster(1), replica(1)
	for _, c := range []*Ctx{cl.nodes[0], follower} {
		limits := *c.KS.Thresholds()
		limits.StreamLength = 3
		c.KS.SetThresholds(limits)
	}
	seed := testenv.Seed(t)
	g := redisoracle.NewGen(seed, redisoracle.Options{
		Families: []redisoracle.Family{redisoracle.Streams, redisoracle.StreamClock, redisoracle.Streams8}, CrossSlot: true,
	})
	applied := 0
	for step := range steps {
		cl.now += int64(step % 3)
		line := g.Next()
		cl.do(line...)
		effects := cl.sinks[0].effects[applied:]
		applied = len(cl.sinks[0].effects)
		for _, e := range effects {
			follower.Out = resp.Writer{}
			if !follower.Apply(e.slot, e.db, e.args) || resp.IsError(follower.Out.B) {
				t.Fatalf("seed %d: %v cannot be applied: %q", seed, e, follower.Out.B)
			}
		}
		if step%10 != 0 { // comparing long streams is slow
			continue
		}
		want, got := dump(cl.nodes[0].KS), dump(follower.KS)
		if !maps.Equal(want, got) {
			t.Fatalf("seed %d: step %d: after %s the replica differs (-primary +replica):\n%s\n%v", seed, step, redisoracle.Show(line),
				cmp.Diff(want, got), effects)
		}
	}
}

func asStream(it store.Item) *store.Stream { return it.Object().(*store.Stream) }

// pendingAfter returns the first pending entry after id, of one consumer or, if that is nil, of any.
func pendingAfter(g *store.StreamGroup, id store.StreamID, of *store.StreamConsumer) (p store.PendingEntry, found bool) {
	if id, found = id.Next(); found {
		p, found = g.NextPending(id, of)
	}
	return p, found
}
