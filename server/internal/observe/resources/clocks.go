package resources

import (
	"context"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const (
	clockTopic    = "clock"
	clockTrips    = 4   // round trips per node; the shortest is used
	maxConcurrent = 256 // concurrency limit of Each
)

// Clock is the measured offset of another node's clock. It is zero for this node and for unreachable nodes.
type Clock struct {
	RoundTrip time.Duration // shortest observed
	Ahead     time.Duration // offset from the local wall clock, ± RoundTrip/2
}

func registerClock(reg *rpc.Registry) {
	rpc.HandleTopic(reg, clockTopic, func(context.Context, ring.NodeID, struct{}) (int64, error) { return time.Now().UnixMicro(), nil })
}

// Clocks measures the members' clock offsets (Cristian's algorithm), allowing one RPC timeout for each.
func Clocks(ctx context.Context, reg *rpc.Registry, members []rpc.Member) []Clock {
	clocks := make([]Clock, len(members))
	Each(members, func(i int, m rpc.Member) {
		if m.ID == reg.Self().ID {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, rpc.AskTimeout)
		defer cancel()
		for range clockTrips {
			sent := time.Now()
			micros, err := rpc.Ask[int64](ctx, reg, m, clockTopic, struct{}{})
			if err != nil {
				break
			}
			if trip := time.Since(sent); clocks[i].RoundTrip == 0 || trip < clocks[i].RoundTrip {
				clocks[i] = Clock{RoundTrip: trip, Ahead: time.UnixMicro(micros).Sub(sent.Add(trip / 2))}
			}
		}
	})
	return clocks
}

// Each calls fn concurrently for all members and waits. It is for work that needs several RPCs per node.
func Each(members []rpc.Member, fn func(i int, m rpc.Member)) {
	sem := make(chan struct{}, maxConcurrent)
	var wg sync.WaitGroup
	for i, m := range members {
		sem <- struct{}{}
		wg.Go(func() {
			defer func() { <-sem }()
			fn(i, m)
		})
	}
	wg.Wait()
}
