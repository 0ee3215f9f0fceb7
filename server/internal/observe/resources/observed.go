package resources

import (
	"context"
	"math"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// observedTopic asks a node what it has recorded of the other members.
const observedTopic = "resources-observed"

// gapsQuery asks for the samples that nodes have lost.
type gapsQuery struct {
	Query
	Before map[ring.NodeID]int64 `json:"before_ms"` // when each node's own samples begin
}

type observations map[ring.NodeID][]PeerSample

// observed returns what this node has recorded of the gaps.
func (r *Recorder) observed(q gapsQuery) observations {
	r.mu.Lock()
	defer r.mu.Unlock()
	found, now := observations{}, time.Now()
	for id := range r.mu.peers {
		found[id] = r.mu.peers.samples(id, now, q.span(), q.Before[id])
	}
	return found
}

// findGaps returns the gaps in the nodes' histories, and the node to ask about them. That is the one with the longest
// history, because a node that has restarted has also lost what it knew of the others.
func findGaps(self rpc.Member, q Query, results []rpc.Result[Node]) (gaps gapsQuery, observer rpc.Member) {
	gaps = gapsQuery{q, make(map[ring.NodeID]int64, len(results))}
	for i := range results {
		res := &results[i]
		gaps.Before[res.ID] = math.MaxInt64
		if own := res.Value.Samples; len(own) > 0 {
			gaps.Before[res.ID] = time.UnixMilli(own[0].TimeMilli).Truncate(FineStep).UnixMilli()
		}
	}
	observer = self
	earliest := gaps.Before[self.ID] - Step(q.span()).Milliseconds() // complete histories can differ by a step
	for i := range results {
		if begins := gaps.Before[results[i].ID]; begins < earliest {
			observer, earliest = results[i].Member, begins
		}
	}
	return gaps, observer
}

// fillGaps returns the observed samples for the time before each node's own. askPeers says that all nodes know
// observedTopic.
func (r *Recorder) fillGaps(ctx context.Context, reg *rpc.Registry, q Query, results []rpc.Result[Node], askPeers bool) observations {
	gaps, observer := findGaps(reg.Self(), q, results)
	if askPeers && q.Span > 0 && observer.ID != reg.Self().ID {
		if found, err := rpc.Ask[observations](ctx, reg, observer, observedTopic, gaps); err == nil {
			return found
		}
	}
	return r.observed(gaps)
}
