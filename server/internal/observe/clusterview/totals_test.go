package clusterview

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// statsOf returns the snapshot of a node with a lease and one key in each slot of [from, to).
func statsOf(from, to int) *stats.Snapshot {
	s := &stats.Snapshot{LeaseMilli: 1}
	for slot := from; slot < to; slot++ {
		s.PrimarySlots.Add(uint16(slot))
		s.Databases[0].Keys++
	}
	return s
}

// twoNodes fakes a two-node cluster. The peer replies with each snapshot in turn, repeating the last; nil = down.
type twoNodes struct {
	Local
	own     *stats.Snapshot
	answers []*stats.Snapshot
}

func (c *twoNodes) Stats() stats.Snapshot { return *c.own }
func (c *twoNodes) Members() []rpc.Member { return []rpc.Member{{ID: "self"}, {ID: "other"}} }

func (c *twoNodes) Ask(context.Context, ring.NodeID, *rpc.TopicRequest) (*rpc.TopicReply, error) {
	stats := c.answers[0]
	if len(c.answers) > 1 {
		c.answers = c.answers[1:]
	}
	if stats == nil {
		return nil, rpc.ErrDown
	}
	body, err := json.Marshal(stats.Summary())
	return &rpc.TopicReply{Body: body}, err
}

// TestTotalsCountEachSlotOnce checks the key count while slots change their primary, and during an outage.
func TestTotalsCountEachSlotOnce(t *testing.T) {
	const all, own = ring.Slots, 100
	deposed := statsOf(own, all)
	deposed.LeaseMilli = 0
	for _, tc := range []struct {
		name    string
		own     *stats.Snapshot
		answers []*stats.Snapshot
		keys    int64
		missing int
		wait    time.Duration // total duration of two calls
	}{
		{"stable", statsOf(0, own), []*stats.Snapshot{statsOf(own, all)}, all, 0, 0},
		{"handoffs", statsOf(0, own), []*stats.Snapshot{statsOf(own+1, all), statsOf(own-1, all), statsOf(own-1, all-1), statsOf(own, all)}, all, 0, 3 * totalsRetry},
		{"after a failover", statsOf(0, all), []*stats.Snapshot{nil}, all, 1, 0},
		{"a former primary", statsOf(0, all), []*stats.Snapshot{deposed}, all, 0, 0},
		{"lost slots", statsOf(0, own), []*stats.Snapshot{nil}, own, 1, totalsTimeout},
		{"no quorum", deposed, []*stats.Snapshot{nil}, all - own, 1, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &twoNodes{own: tc.own, answers: tc.answers}
			n := &Collector{opt: Options{Context: t.Context(), RPC: rpc.NewRegistry(rpc.Member{ID: "self"}, c), Local: c}}
			began := time.Now()
			for range 2 {
				if got := n.Scope(false).Stats(); got.Databases[0].Keys != tc.keys || got.MissingNodes != tc.missing {
					t.Errorf("%s: %d keys and %d missing nodes, want %d and %d", tc.name, got.Databases[0].Keys, got.MissingNodes, tc.keys, tc.missing)
				}
			}
			if took := time.Since(began); took != tc.wait {
				t.Errorf("%s: waited %v, want %v", tc.name, took, tc.wait)
			}
		})
	}
}
