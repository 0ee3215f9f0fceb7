package clusterview

import "github.com/ringcache/ringcache/server/internal/command"

const (
	topicUsage      = "usage"
	topicUsageReset = "usage-reset"
)

func (n *Collector) handleUsage() {
	answer(n, topicUsage, func(none) *command.Usage { return n.opt.Local.Usage() })
	obey(n, topicUsageReset, func(none) none { n.opt.Local.ConfigResetStat(); return none{} })
}

// Usage implements command.Scope.
func (s scope) Usage() *command.Usage {
	sum := command.NewUsage()
	for _, said := range ask[command.Usage](s, topicUsage, none{}) {
		sum.Add(&said.Value)
	}
	return sum
}

// ResetStats implements command.Scope.
func (s scope) ResetStats() { tell[none](s, topicUsageReset, none{}) }
