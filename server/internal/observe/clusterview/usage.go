package clusterview

import (
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	topicUsage      = "usage"
	topicUsageReset = "usage-reset"
)

func (n *Collector) handleUsage() {
	handleQuery(n, topicUsage, func(none) *stats.Usage { return n.opt.Local.Usage() })
	handleMutation(n, topicUsageReset, func(none) none { n.opt.Local.ConfigResetStat(); return none{} })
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
