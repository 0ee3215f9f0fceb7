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

// Clock is the measured offset of another node's clock. It is zero for this node and for unreachable nodes.
type Clock struct {
	RoundTrip time.Duration // shortest round trip measured to the node
	Ahead     time.Duration // offset from the local wall clock, ± RoundTrip/2
}

func registerClock(reg *rpc.Registry) {
	rpc.HandleTopic(reg, clockTopic, func(context.Context, ring.NodeID, struct{}) (int64, error) { return time.Now().UnixMicro(), nil })
}

// Clocks measures the members' clock offsets (Cristian's algorithm), allowing one RPC timeout for each.
func Clocks(ctx context.Context, reg *rpc.Registry, members []rpc.Member) []Clock {
	clocks := make([]Clock, len(members))
	measure := func(ctx context.Context, m rpc.Member) (best Clock, _ error) {
		if m.ID == reg.Self().ID {
			return best, nil
		}
		for range clockTrips {
			sent := time.Now()
			micros, err := rpc.Ask[int64](ctx, reg, m, clockTopic, struct{}{})
			if err != nil {
				return best, err
			}
			if trip := time.Since(sent); best.RoundTrip == 0 || trip < best.RoundTrip {
				best = Clock{RoundTrip: trip, Ahead: time.UnixMicro(micros).Sub(sent.Add(trip / 2))}
			}
		}
		return best, nil
	}
	limits := rpc.Limits{Timeout: rpc.AskTimeout, Parallel: MaxProbes}
	rpc.Broadcast(ctx, members, limits, measure, func(i int, c Clock, _ error) { clocks[i] = c })
	return clocks
}
