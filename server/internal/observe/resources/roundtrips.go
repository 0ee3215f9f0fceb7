package resources

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const (
	clockTopic = "clock"
	clockTrips = 4 // round trips per node; the shortest is used
)

// MaxProbes limits how many nodes are probed at once.
const MaxProbes = 256

// registerClock answers with the time, from which older nodes compute the clock skew.
func registerClock(reg *rpc.Registry) {
	rpc.HandleTopic(reg, clockTopic, func(context.Context, ring.NodeID, struct{}) (int64, error) { return time.Now().UnixMicro(), nil })
}

// RoundTrips measures the shortest round trip to each member, allowing one RPC timeout for each. It is 0 for this node
// and for unreachable nodes.
func RoundTrips(ctx context.Context, reg *rpc.Registry, members []rpc.Member) []time.Duration {
	trips := make([]time.Duration, len(members))
	measure := func(ctx context.Context, m rpc.Member) (best time.Duration, _ error) {
		if m.ID == reg.Self().ID {
			return 0, nil
		}
		for range clockTrips {
			sent := time.Now()
			if _, err := rpc.Ask[int64](ctx, reg, m, clockTopic, struct{}{}); err != nil {
				return best, err
			}
			if trip := time.Since(sent); best == 0 || trip < best {
				best = trip
			}
		}
		return best, nil
	}
	limits := rpc.Limits{Timeout: rpc.AskTimeout, Parallel: MaxProbes}
	rpc.Broadcast(ctx, members, limits, measure, func(i int, trip time.Duration, _ error) { trips[i] = trip })
	return trips
}
