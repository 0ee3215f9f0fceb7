package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// A cluster-wide setting is a named string that defaults to "". Each node reports its flag (Config.Settings):
//   - While the map lacks the setting, each node uses its own flag, unless the other members must support its value.
//   - When all flags change to the same new value, the map stores that value.
//   - While the flags differ, the map keeps its value, or stores the default if it has none.
//   - SetSetting stores a value regardless of the flags.
//
// So a cluster that never uses a setting keeps a map that older versions can read.

var errNoSettings = errors.New("this setting is unavailable until all nodes are upgraded")

// Setting returns the effective value of a cluster-wide setting.
func (pl *Plane) Setting(name string) string {
	m, flag := pl.Map(), pl.cfg.Settings[name]
	if s, found := m.Setting(name); found {
		return s.Value
	}
	if len(m.Nodes) > 1 && settingLevel(name, flag) > feature.ClusterSettings {
		return ""
	}
	return flag
}

const importModeSetting, appendOnlySetting = "import-mode", "appendonly"

const appendFsyncSetting, defaultAppendFsync = "appendfsync", "everysec"

// journalSettings are stored as early as possible, because no node acts on its own flag for them.
var journalSettings = []string{appendFsyncSetting, appendOnlySetting}

// AppendOnly reports whether the cluster's nodes keep journals. Only the map counts, so the result does not depend on
// which nodes have reported. It is valid once the map has this process's incarnation; an earlier map may be outdated.
func (pl *Plane) AppendOnly() bool {
	s, _ := pl.Map().Setting(appendOnlySetting)
	return s.Value != ""
}

// firstSettings returns the settings of a new cluster's first map, so that its first write is already durable.
func firstSettings(flags map[string]string) (changes []ring.Change) {
	for _, name := range journalSettings {
		if flag := flags[name]; flag != "" {
			changes = append(changes, ring.SetSetting{Setting: ring.Setting{Name: name, Value: flag, Own: flag}})
		}
	}
	return changes
}

// ImportMode reports whether expiry and eviction are suspended in the cluster.
func (pl *Plane) ImportMode() bool { return pl.Setting(importModeSetting) != "" }

// settingLevel returns the protocol level that all members need while a setting has this value.
func settingLevel(name, value string) int {
	if name == importModeSetting && value != "" {
		return feature.ImportMode
	}
	if value != "" && (name == appendOnlySetting || name == appendFsyncSetting && value != defaultAppendFsync) {
		return feature.Journal
	}
	return feature.ClusterSettings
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
		enough := len(heard) == len(s.Map.Nodes) || !found && slices.Contains(journalSettings, name)
		switch {
		case !found && capacity == 0:
			continue
		case found && name == appendOnlySetting && s.anyRestoring():
			continue // a restart without the flag must not lose the keys
		case differ && !found:
		case !differ && len(heard) > 0 && enough && heard[0][name] != was.Own && s.Level >= settingLevel(name, heard[0][name]):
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

// SetSetting changes a cluster-wide setting from any node, and waits for confirmations as Catalog.Update does.
func (pl *Plane) SetSetting(ctx context.Context, name, value string) error {
	if v := pl.View(); v.Leader != "" && v.Level < settingLevel(name, value) {
		if value == pl.Setting(name) {
			return nil
		}
		return errNoSettings // an older leader may not have this RPC
	}
	agreed, err := callLeaderWithRetry[receipt](ctx, pl, "setting", settingRequest{name, value})
	if err != nil {
		return err
	}
	return pl.catalog.confirm(ctx, agreed)
}

// handleSetting serves SetSetting on the leader.
func (pl *Plane) handleSetting(ctx context.Context, _ bus.Peer, req settingRequest) (receipt, error) {
	now := ring.Setting{Name: req.Name, Value: req.Value, Own: pl.cfg.Settings[req.Name]}
	if err := now.Validate(); err != nil {
		return receipt{}, err
	}
	return pl.catalog.commit(ctx, func(*leadership) ([]ring.Change, error) {
		m := pl.Map()
		was, found := m.Setting(req.Name)
		if found {
			now.Own = was.Own
		}
		switch {
		case now.Value == was.Value && now.Own == was.Own:
			return nil, nil
		case pl.levels.lowest(m) < settingLevel(req.Name, req.Value):
			return nil, errNoSettings
		}
		return []ring.Change{ring.SetSetting{Setting: now}}, nil
	})
}
