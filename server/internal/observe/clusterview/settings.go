package clusterview

import (
	"errors"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

// topicSettings is the RPC that spreads slow log settings while some nodes are too old to read them from the map.
const topicSettings = "slowlog-settings"

func (col *Collector) handleSettings() {
	handleMutation(col, topicSettings, func(pairs [][2]string) (refusal string) {
		if err := col.opt.Local.ConfigSet(slowLogSettings(pairs)); err != nil {
			return err.Error()
		}
		return ""
	})
}

// ConfigSet applies settings on this node. Unless s is local, it changes the cluster-wide ones on all nodes.
func (s scope) ConfigSet(pairs [][2]string) error {
	if s.local {
		return s.opt.Local.ConfigSet(pairs)
	}
	localOnly, err := s.opt.Local.ConfigSetCluster(pairs)
	if localOnly && err == nil {
		s.broadcastSlowLogSettings(pairs)
	}
	return err
}

func slowLogSettings(pairs [][2]string) [][2]string {
	return slices.DeleteFunc(slices.Clone(pairs), func(p [2]string) bool { return !slowlog.IsSetting(p[0]) })
}

// broadcastSlowLogSettings applies the slow log's settings among pairs on all nodes that are up, this one included.
func (s scope) broadcastSlowLogSettings(pairs [][2]string) {
	if pairs = slowLogSettings(pairs); len(pairs) == 0 {
		return
	}
	for _, res := range mutateAll[string](s, topicSettings, pairs) {
		if res.Value != "" {
			res.Err = errors.New(res.Value)
		}
		if res.Err != nil && !errors.Is(res.Err, rpc.ErrDown) {
			s.opt.Logger.Warn("a node did not confirm the new slow log settings; repeat CONFIG SET", "addr", res.Addr, "err", res.Err)
		}
	}
}
