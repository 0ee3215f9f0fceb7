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

// Settings of the whole cluster. Each is a name and a text, and the empty text is its default. Each node has a flag for it (Config.Settings), and reports that to the leader:
//
//	the map does not have the setting   the flag of each node counts there
//	all nodes have the same new flag    the map says that from then on
//	their flags differ                  what the map says goes on; if it says nothing, it says the default from then on
//	SetSetting                          the map says it, whatever the flags are
//
// So a cluster that never uses a setting keeps a map that older versions can read.

var errNoSettings = errors.New("control: some nodes are of an older version, which does not have this setting")

// Setting is the value that counts for a setting of the whole cluster.
func (n *Plane) Setting(name string) string {
	if s, found := n.Map().Setting(name); found {
		return s.Value
	}
	return n.cfg.Settings[name]
}

// validateFlags checks the flags that a node has for settings of the whole cluster.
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

// flags returns the flags of all nodes that have been heard of.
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

// agreeSettings writes settings into the map when the flags of the nodes call for that.
func (s *State) agreeSettings() (changes []ring.Change) {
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
	room := ring.MaxSettings - len(s.Map.Settings)
	for _, name := range slices.Compact(names) {
		was, found := s.Map.Setting(name)
		differ := slices.ContainsFunc(heard, func(flags map[string]string) bool { return flags[name] != heard[0][name] })
		now := ring.Setting{Name: name}
		switch {
		case !found && room == 0:
			continue
		case differ && !found:
		case !differ && len(heard) > 0 && len(heard) == len(s.Map.Nodes) && heard[0][name] != was.Own:
			now.Value, now.Own = heard[0][name], heard[0][name]
		default:
			continue
		}
		if changes = append(changes, ring.SetSetting{Setting: now}); !found {
			room--
		}
	}
	return changes
}

type settingRequest struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// mapOf names a map.
type mapOf struct {
	Epoch uint64 `json:"epoch"`
}

// SetSetting changes a setting of the whole cluster. It may be called on any node. When it returns, the subscribers of all nodes have had a map with the new value. A node
// that does not say so is waited for until it counts as down, and for NodeTimeout at most: it gets the map with its next lease.
func (n *Plane) SetSetting(ctx context.Context, name, value string) error {
	if v := n.View(); v.Leader != "" && v.Level < feature.ClusterSettings {
		if value == n.Setting(name) {
			return nil
		}
		return errNoSettings // the leader may not know the call
	}
	agreed, err := callSoon[mapOf](ctx, n, "setting", settingRequest{name, value})
	if err != nil {
		return err
	}
	return n.awaitAllFollowed(ctx, agreed)
}

// awaitAllFollowed returns when the subscribers of all nodes have had a map, within the limits that SetSetting names.
func (n *Plane) awaitAllFollowed(ctx context.Context, agreed mapOf) error {
	if _, err := n.handleFollowed(ctx, bus.Peer{}, agreed); err != nil {
		return err
	}
	follow := func(ctx context.Context, node ring.Node) (struct{}, error) {
		n.awaitFollowed(ctx, node.ID, agreed)
		return struct{}{}, nil
	}
	rpc.Broadcast(ctx, n.Map().Nodes, rpc.Limits{Timeout: n.cfg.NodeTimeout}, follow, nil)
	return nil
}

// awaitFollowed returns when the subscribers of a node have had a map, when that node is down, or when ctx ends.
func (n *Plane) awaitFollowed(ctx context.Context, id ring.NodeID, m mapOf) {
	const again = 50 * time.Millisecond
	for id != n.Self() && n.View().StateOf(id, n.Self()) != StateDown {
		if _, err := Call[mapOf](ctx, n, id, "followed", m); err == nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(again):
		}
	}
}

// handleFollowed answers when the subscribers of this node have had a map.
func (n *Plane) handleFollowed(ctx context.Context, _ bus.Peer, m mapOf) (mapOf, error) {
	ctx, cancel := context.WithTimeout(ctx, followTimeouts*n.cfg.NodeTimeout)
	defer cancel()
	return m, await(ctx, func() bool { return n.followed.Load() >= m.Epoch })
}

// followTimeouts is how long a node waits for a map that the leader has committed, in multiples of NodeTimeout.
const followTimeouts = 5

// await returns nil as soon as something is so, or the error of ctx.
func await(ctx context.Context, so func() bool) error {
	for !so() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(settleEvery):
		}
	}
	return nil
}

// handleSetting serves SetSetting on the leader.
func (n *Plane) handleSetting(ctx context.Context, _ bus.Peer, req settingRequest) (mapOf, error) {
	now := ring.Setting{Name: req.Name, Value: req.Value, Own: n.cfg.Settings[req.Name]}
	if err := now.Validate(); err != nil {
		return mapOf{}, fmt.Errorf("control: %w", err)
	}
	l := n.lead.Load()
	if l == nil {
		return mapOf{}, n.notLeader()
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return mapOf{}, err
	}
	m := n.Map()
	was, found := m.Setting(req.Name)
	if found {
		now.Own = was.Own
	}
	switch {
	case now.Value == was.Value && now.Own == was.Own:
		return mapOf{m.Epoch}, nil
	case n.levels.lowest(m) < feature.ClusterSettings:
		return mapOf{}, errNoSettings
	}
	m, err := l.proposeLocked([]ring.Change{ring.SetSetting{Setting: now}})
	if err != nil {
		return mapOf{}, l.deposed(err)
	}
	return mapOf{m.Epoch}, nil
}
