package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// A cluster-wide setting is a named string that defaults to "". Each node reports its flag (Config.Settings):
//   - While the map lacks the setting, each node uses its own flag.
//   - When all flags change to the same new value, the map stores that value.
//   - While the flags differ, the map keeps its value, or stores the default if it has none.
//   - SetSetting stores a value regardless of the flags.
//
// So a cluster that never uses a setting keeps a map that older versions can read.

var errNoSettings = errors.New("this setting is unavailable until all nodes are upgraded")

// Setting returns the effective value of a cluster-wide setting.
func (pl *Plane) Setting(name string) string {
	if s, found := pl.Map().Setting(name); found {
		return s.Value
	}
	return pl.cfg.Settings[name]
}

func validateFlags(flags map[string]string) error {
	if len(flags) > ring.MaxSettings {
		return fmt.Errorf("%d settings, at most %d", len(flags), ring.MaxSettings)
	}
	for name, value := range flags {
		if err := (&ring.Setting{Name: name, Value: value}).Validate(); err != nil {
			return err
		}
	}
	return nil
}

// flags returns the flags of all nodes that have reported.
func (s *State) flags() (heard []map[string]string) {
	for i := range s.Map.Nodes {
		id := s.Map.Nodes[i].ID
		if r := s.Nodes[id].Report; id == s.Self {
			heard = append(heard, s.Flags)
		} else if r != nil {
			heard = append(heard, r.Settings)
		}
	}
	return heard
}

// reconcileSettings returns the changes to stored settings that the nodes' flags require.
func (s *State) reconcileSettings() (changes []ring.Change) {
	if s.Level < feature.ClusterSettings {
		return nil
	}
	heard := s.flags()
	var names []string
	for _, flags := range heard {
		names = slices.AppendSeq(names, maps.Keys(flags))
	}
	for _, set := range s.Map.Settings {
		if !strings.HasPrefix(set.Name, overridePrefix) {
			names = append(names, set.Name)
		}
	}
	slices.Sort(names)
	capacity := ring.MaxSettings - len(s.Map.Settings)
	for _, name := range slices.Compact(names) {
		was, found := s.Map.Setting(name)
		differ := slices.ContainsFunc(heard, func(flags map[string]string) bool { return flags[name] != heard[0][name] })
		now := ring.Setting{Name: name}
		switch {
		case !found && capacity == 0:
			continue
		case differ && !found:
		case !differ && len(heard) > 0 && len(heard) == len(s.Map.Nodes) && heard[0][name] != was.Own:
			now.Value, now.Own = heard[0][name], heard[0][name]
		default:
			continue
		}
		if changes = append(changes, ring.SetSetting{Setting: now}); !found {
			capacity--
		}
	}
	return changes
}

type settingRequest struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

type mapEpoch struct {
	Epoch uint64 `json:"epoch"`
}

// SetSetting changes a cluster-wide setting, and waits until every node has delivered the new map to its subscribers.
// It waits at most NodeTimeout for a silent node, which gets the map with its next lease. It works on any node.
func (pl *Plane) SetSetting(ctx context.Context, name, value string) error {
	if v := pl.View(); v.Leader != "" && v.Level < feature.ClusterSettings {
		if value == pl.Setting(name) {
			return nil
		}
		return errNoSettings // an older leader may not have this RPC
	}
	agreed, err := callLeaderWithRetry[mapEpoch](ctx, pl, "setting", settingRequest{name, value})
	if err != nil {
		return err
	}
	return pl.awaitAllDelivered(ctx, agreed)
}

// awaitAllDelivered waits until all nodes have delivered a map to their subscribers, with SetSetting's limits.
func (pl *Plane) awaitAllDelivered(ctx context.Context, agreed mapEpoch) error {
	if _, err := pl.handleDelivered(ctx, bus.Peer{}, agreed); err != nil {
		return err
	}
	follow := func(ctx context.Context, node ring.Node) (struct{}, error) {
		pl.awaitDelivered(ctx, node.ID, agreed)
		return struct{}{}, nil
	}
	rpc.Broadcast(ctx, pl.Map().Nodes, rpc.Limits{Timeout: pl.cfg.NodeTimeout}, follow, nil)
	return nil
}

// awaitDelivered waits until a node has delivered map m to its subscribers, the node is down, or ctx ends.
func (pl *Plane) awaitDelivered(ctx context.Context, id ring.NodeID, m mapEpoch) {
	const again = 50 * time.Millisecond
	for id != pl.Self() && pl.View().StateOf(id, pl.Self()) != StateDown {
		if _, err := Call[mapEpoch](ctx, pl, id, "followed", m); err == nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(again):
		}
	}
}

// handleDelivered replies once this node has delivered map m to its subscribers.
func (pl *Plane) handleDelivered(ctx context.Context, _ bus.Peer, m mapEpoch) (mapEpoch, error) {
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeouts*pl.cfg.NodeTimeout)
	defer cancel()
	return m, await(ctx, func() bool { return pl.deliveredEpoch.Load() >= m.Epoch })
}

// deliveryTimeouts is how many NodeTimeouts a node waits for a committed map.
const deliveryTimeouts = 5

// await polls until cond is true or ctx ends.
func await(ctx context.Context, cond func() bool) error {
	for !cond() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
	return nil
}

// handleSetting serves SetSetting on the leader.
func (pl *Plane) handleSetting(ctx context.Context, _ bus.Peer, req settingRequest) (mapEpoch, error) {
	now := ring.Setting{Name: req.Name, Value: req.Value, Own: pl.cfg.Settings[req.Name]}
	if err := now.Validate(); err != nil {
		return mapEpoch{}, err
	}
	l := pl.lead.Load()
	if l == nil {
		return mapEpoch{}, pl.notLeader()
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return mapEpoch{}, err
	}
	m := pl.Map()
	was, found := m.Setting(req.Name)
	if found {
		now.Own = was.Own
	}
	switch {
	case now.Value == was.Value && now.Own == was.Own:
		return mapEpoch{m.Epoch}, nil
	case pl.levels.lowest(m) < feature.ClusterSettings:
		return mapEpoch{}, errNoSettings
	}
	m, err := l.proposeLocked([]ring.Change{ring.SetSetting{Setting: now}})
	if err != nil {
		return mapEpoch{}, l.redirectIfNotLeader(err)
	}
	return mapEpoch{m.Epoch}, nil
}
