package resources

import (
	"context"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const (
	clockTopic = "clock"
	clockTrips = 4   // to each node; the shortest one counts
	maxAtOnce  = 256 // nodes that Each works on at a time
)

// Clock is what round trips to another node have shown. It is the zero value for this node, and for one that has not answered.
type Clock struct {
	RoundTrip time.Duration // the shortest
	Ahead     time.Duration // of this node's time of day, give or take half of RoundTrip
}

func tellTime(all *rpc.Registry) {
	rpc.HandleTopic(all, clockTopic, func(context.Context, ring.NodeID, struct{}) (int64, error) { return time.Now().UnixMicro(), nil })
}

// Clocks asks some nodes for their time of day. It takes [rpc.AskTimeout] at most for each.
func Clocks(ctx context.Context, all *rpc.Registry, members []rpc.Member) []Clock {
	clocks := make([]Clock, len(members))
	Each(members, func(i int, m rpc.Member) {
		if m.ID == all.Self().ID {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, rpc.AskTimeout)
		defer cancel()
		for range clockTrips {
			sent := time.Now()
			micros, err := rpc.Ask[int64](ctx, all, m, clockTopic, struct{}{})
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

// Each calls fn for all members at the same time, and waits for the calls. It is for work that takes several questions to each node.
func Each(members []rpc.Member, fn func(i int, m rpc.Member)) {
	places := make(chan struct{}, maxAtOnce)
	var wg sync.WaitGroup
	for i, m := range members {
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			fn(i, m)
		})
	}
	wg.Wait()
}
