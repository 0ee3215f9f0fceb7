package ownership

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// inlineLoop is a fake event loop that runs posted functions immediately.
type inlineLoop struct{}

func (inlineLoop) Post(fn func()) bool                                 { fn(); return true }
func (inlineLoop) PostWait(_ context.Context, fn func()) bool          { fn(); return true }
func (inlineLoop) Mono() time.Duration                                 { return 0 }
func (inlineLoop) TickBy(time.Duration)                                {}
func (inlineLoop) Adopt(net.Conn, func(*netloop.Conn) netloop.Handler) {}

// TestIncrementalApplyMap checks that a View updated map by map equals one built from the last map alone.
func TestIncrementalApplyMap(t *testing.T) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	m := ring.NewMap()
	m.Epoch, m.HashKey = 1, ring.HashKey{1, 2}
	ids := make([]ring.NodeID, 4)
	for i := range ids {
		ids[i] = ring.NodeID(fmt.Sprintf("%040x", i+1))
		m.Nodes = append(m.Nodes, ring.Node{ID: ids[i], Weight: 1})
	}
	for slot := range m.Slots {
		m.Slots[slot] = ring.Slot{Primary: ring.Index(slot % len(ids)), Next: ring.None, Epoch: 1}
	}
	c := replicator.New(replicator.Options{Self: ids[0]})
	ks := store.New(store.Options{Hash: m.HashKey.Func(), Sink: c})
	c.Attach(replicator.Host{Keyspace: ks, Context: t.Context(), Barrier: func() {}})
	var set atomic.Pointer[settings.Set]
	set.Store(&settings.Set{AcksPrimary: true}) // otherwise a route also depends on the slot's history
	n := &Manager{Self: ids[0], Keyspace: ks, Settings: &set, Replicator: c}
	newLoop := func() *View {
		l, of := new(View), new(replicator.Loop)
		c.AddLoop(of, inlineLoop{}, nil, nil)
		n.AddLoop(l, nil, new(stats.Counters), of, nil)
		return l
	}
	l, changes := newLoop(), 0
	for step := range 300 {
		if step > 0 {
			slot, some := uint16(rnd.IntN(8)), ids[rnd.IntN(len(ids))]
			change := ring.SetSlots{From: m.ID(m.Slots[slot].Primary), Slots: []ring.SlotRange{{Start: slot, End: slot}}}
			switch rnd.IntN(5) {
			case 0:
				change.Add = []ring.NodeID{some}
			case 1:
				change.Drop = []ring.NodeID{some}
			case 2:
				change.Primary, change.Force = some, true
			case 3:
				change.Next = some
			case 4:
				change.ClearNext = true
			}
			next, err := m.Apply(change)
			if err != nil {
				continue // the change is invalid for this slot
			}
			m = next
			changes++
		}
		if rnd.IntN(3) > 0 { // otherwise the replication streams lag behind the map
			c.SetMap(m)
		}
		l.ApplyMap(m)
		if step%10 > 0 {
			continue
		}
		fresh := newLoop()
		fresh.ApplyMap(m)
		if l.route != fresh.route || l.served != fresh.served || l.ownReplicated != fresh.ownReplicated || l.NoReplicas != fresh.NoReplicas || l.Self != fresh.Self || len(l.pending) != len(fresh.pending) {
			t.Fatalf("step %d: %d replicated slots, want %d; %d pending, want %d", step, l.ownReplicated, fresh.ownReplicated, len(l.pending), len(fresh.pending))
		}
	}
	if changes < 100 {
		t.Errorf("%d changes were made", changes)
	}
}
