package overview

import (
	"errors"
	"slices"

	"github.com/ringcache/ringcache/server/command"
	"github.com/ringcache/ringcache/server/slowlog"
	"github.com/ringcache/ringcache/server/survey"
)

const (
	topicUsage      = "usage"
	topicUsageReset = "usage-reset"
	topicSettings   = "slowlog-settings"
)

func (n *Node) handleUsage() {
	answer(n, topicUsage, func(none) *command.Usage { return n.opt.Local.Usage() })
	obey(n, topicUsageReset, func(none) none { n.opt.Local.ConfigResetStat(); return none{} })
	obey(n, topicSettings, func(pairs [][2]string) (refusal string) {
		if err := n.opt.Local.ConfigSet(shared(pairs)); err != nil {
			return err.Error()
		}
		return ""
	})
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

// shared are those of the pairs that CONFIG SET changes on all nodes.
func shared(pairs [][2]string) [][2]string {
	return slices.DeleteFunc(slices.Clone(pairs), func(p [2]string) bool { return !slowlog.IsSetting(p[0]) })
}

// ShareSettings implements command.Scope. This node sets them a second time, which changes nothing.
func (s scope) ShareSettings(pairs [][2]string) {
	if pairs = shared(pairs); len(pairs) == 0 || len(s.members()) == 1 {
		return
	}
	for _, said := range tell[string](s, topicSettings, pairs) {
		if said.Value != "" {
			said.Err = errors.New(said.Value)
		}
		if said.Err != nil && !errors.Is(said.Err, survey.ErrDown) {
			s.opt.Logger.Warn("a node has not confirmed new settings of the slow log", "addr", said.Addr, "err", said.Err)
		}
	}
}
