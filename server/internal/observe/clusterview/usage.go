package clusterview

import (
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	topicUsage      = "usage"
	topicUsageReset = "usage-reset"
)

func (n *Collector) handleUsage() {
	answer(n, topicUsage, func(none) *stats.Usage { return n.opt.Local.Usage() })
	obey(n, topicUsageReset, func(none) none { n.opt.Local.ConfigResetStat(); return none{} })
}

// Usage implements admin.Scope.
func (s scope) Usage() *stats.Usage {
	sum := stats.NewUsage()
	for _, said := range ask[stats.Usage](s, topicUsage, none{}) {
		sum.Add(&said.Value)
	}
	return sum
}

// ResetStats implements admin.Scope.
func (s scope) ResetStats() { tell[none](s, topicUsageReset, none{}) }
