package controller

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// Overrides are for settings whose flags may differ between nodes, unlike those in settings.go. Each node
// uses its own flag (Config.NodeFlags) until SetOverrides replaces the flags of all nodes with one value. The override
// ends when all nodes report the same flag, and no node had that flag when the override was set. So removing a node
// does not end it.
//
// The map stores an override as a ring.Setting named OverridePrefix + name. Its Value is "EPOCH:VALUE", or empty once
// the override has ended. Its Own lists the distinct flags of the nodes at that time, one per line. Nodes from
// feature.ClusterSettings on can read such a map, and those below feature.SettingOverrides ignore the override.

// OverridePrefix begins the names of overrides in the map.
const OverridePrefix = "override:"

// Override is a value that replaces the flags of all nodes.
type Override struct {
	Value string
	// Epoch differs for each SetOverrides, even with the same Value. A node that has changed the setting locally
	// learns from it that it must apply Value again.
	Epoch uint64
}

// OverrideIn returns the override of a setting in m, or the zero Override if there is none.
func OverrideIn(m *ring.Map, name string) Override {
	s, _ := m.Setting(OverridePrefix + name)
	text, value, _ := strings.Cut(s.Value, ":")
	epoch, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return Override{}
	}
	return Override{value, epoch}
}

// OverrideChanges returns the changes that add values to the map as overrides.
func OverrideChanges(s *State, values map[string]string) (changes []ring.Change, err error) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		flags, _ := s.distinctFlags(name)
		own := strings.Join(flags, "\n")
		set := ring.Setting{
			Name: OverridePrefix + name, Value: fmt.Sprintf("%d:%s", s.Map.Epoch+1, values[name]),
			Own: own[:min(len(own), ring.MaxSettingValue)],
		}
		if err := set.Validate(); err != nil {
			return nil, err
		}
		changes = append(changes, ring.SetSetting{Setting: set})
	}
	return changes, nil
}

// distinctFlags returns the sorted, distinct values of a flag on all nodes, and whether every node has reported.
func (s *State) distinctFlags(name string) (flags []string, complete bool) {
	for i := range s.Map.Nodes {
		id := s.Map.Nodes[i].ID
		if r := s.Nodes[id].Report; id == s.Self {
			flags = append(flags, s.NodeFlags[name])
		} else if r != nil {
			flags = append(flags, r.NodeFlags[name])
		}
	}
	complete = len(flags) == len(s.Map.Nodes)
	slices.Sort(flags)
	return slices.Compact(flags), complete
}

// endOverrides ends each override whose setting has the same new flag on all nodes.
func (s *State) endOverrides() (changes []ring.Change) {
	if s.Level < feature.SettingOverrides {
		return nil // older nodes do not report their flags
	}
	for _, set := range s.Map.Settings {
		name, isOverride := strings.CutPrefix(set.Name, OverridePrefix)
		if !isOverride || set.Value == "" {
			continue
		}
		flags, complete := s.distinctFlags(name)
		if complete && len(flags) == 1 && !slices.Contains(strings.Split(set.Own, "\n"), flags[0]) {
			changes = append(changes, ring.SetSetting{Setting: ring.Setting{Name: set.Name}})
		}
	}
	return changes
}
