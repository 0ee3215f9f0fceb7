package clusterview

import (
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
func (s scope) Usage() *stats.Usage {
	sum := stats.NewUsage()
	for _, res := range queryAll[stats.Usage](s, topicUsage, none{}) {
		sum.Add(&res.Value)
	}
	return sum
}

// ResetStats runs CONFIG RESETSTAT on every node in s.
func (s scope) ResetStats() { mutateAll[none](s, topicUsageReset, none{}) }
