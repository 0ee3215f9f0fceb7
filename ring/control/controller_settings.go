package control

import (
	"fmt"
	"maps"
	"slices"
	"strings"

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

const importModeSetting, appendOnlySetting = "import-mode", "appendonly"

const appendFsyncSetting, defaultAppendFsync = "appendfsync", "everysec"

// journalSettings are stored as early as possible, because no node acts on its own flag for them.
var journalSettings = []string{appendFsyncSetting, appendOnlySetting}

// firstSettings returns the settings of a new cluster's first map, so that its first write is already durable.
func firstSettings(flags map[string]string) (changes []ring.Change) {
	for _, name := range journalSettings {
		if flag := flags[name]; flag != "" {
			changes = append(changes, ring.SetSetting{Setting: ring.Setting{Name: name, Value: flag, Own: flag}})
		}
	}
	return changes
}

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
