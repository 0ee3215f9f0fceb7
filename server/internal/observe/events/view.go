package events

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// slackMilli allows for clock skew, and for the time that a change takes to reach all nodes.
const slackMilli = 10_000

type eventsView struct {
	Events  []event           `json:"events"` // oldest first
	Missing []rpc.MissingNode `json:"missing"`
}

// Register installs the "events" view and its RPC handler.
func Register(reg *rpc.Registry, l *Log) {
	rpc.HandleTopic(reg, "events", func(context.Context, ring.NodeID, struct{}) ([]observation, error) { return l.observations(), nil })
	rpc.HandleView(reg, "events", func(ctx context.Context, q struct{}) (eventsView, error) {
		all := rpc.AskAll[[]observation](ctx, reg, "events", q)
		return eventsView{merge(all), rpc.Missing(all)}, nil
	})
}

// merge lists each event once, at the time when the first node saw it. An observation repeats the latest event with its
// text if that falls into its interval, and its node has not reported that event yet. A node that was partitioned sees
// an event late, but its interval covers the partition.
func merge(all []rpc.Result[[]observation]) []event {
	type report struct {
		observation
		by int
	}
	var reports []report
	for i := range all {
		for _, o := range all[i].Value {
			reports = append(reports, report{o, i})
		}
	}
	slices.SortStableFunc(reports, func(a, b report) int { return cmp.Compare(a.TimeMilli, b.TimeMilli) })

	list, latest, reported := []event{}, map[string]int{}, map[[2]int]bool{}
	for _, r := range reports {
		i, seen := latest[r.Text]
		if !seen || reported[[2]int{i, r.by}] || list[i].TimeMilli < r.AfterMilli-slackMilli {
			i = len(list)
			list, latest[r.Text] = append(list, r.event), i
		}
		reported[[2]int{i, r.by}] = true
	}
	return newest(list)
}
