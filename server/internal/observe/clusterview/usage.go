package clusterview

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	topicUsage      = "usage"
	topicUsageReset = "usage-reset"
)

func (col *Collector) handleUsage() {
	handleQuery(col, topicUsage, func(none) *stats.Usage { return col.opt.Local.Usage() })
	handleMutation(col, topicUsageReset, func(none) none { col.opt.Local.ConfigResetStat(); return none{} })
}

// Usage returns the command and error statistics, summed over the nodes in s that reply.
func (s scope) Usage() *stats.Usage { return sumUsage(queryAll[stats.Usage](s, topicUsage, none{})) }

func sumUsage(all []rpc.Result[stats.Usage]) *stats.Usage {
	sum := stats.NewUsage()
	for _, res := range all {
		sum.Add(&res.Value)
	}
	return sum
}

// ResetStats runs CONFIG RESETSTAT on every node in s.
func (s scope) ResetStats() { mutateAll[none](s, topicUsageReset, none{}) }

// commandsView is the response of the "commands" view. Its JSON names are a public interface.
type commandsView struct {
	Commands []commandRow      `json:"commands"` // most calls first
	Missing  []rpc.MissingNode `json:"missing"`
}

type commandRow struct {
	Name     string `json:"name"`
	Calls    uint64 `json:"calls"`
	Micros   uint64 `json:"usec"`
	Failed   uint64 `json:"failed"`
	Rejected uint64 `json:"rejected"`
}

func (col *Collector) commandsView(ctx context.Context, q none) (commandsView, error) {
	all := rpc.AskAll[stats.Usage](ctx, col.opt.RPC, topicUsage, q)
	v := commandsView{[]commandRow{}, rpc.Missing(all)}
	for name, c := range sumUsage(all).Commands {
		v.Commands = append(v.Commands, commandRow{name, c.Calls, c.Nanos / 1000, c.Failed, c.Rejected})
	}
	slices.SortFunc(v.Commands, func(a, b commandRow) int { return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.Name, b.Name)) })
	return v, nil
}
