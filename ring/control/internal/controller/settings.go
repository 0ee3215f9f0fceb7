package controller

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/ring"
)

// A cluster-wide setting is a named string that defaults to "". Each node reports its flag (Config.Settings):
//   - While the map lacks the setting, each node uses its own flag, unless the other members must support its value.
//   - When all flags change to the same new value, the map stores that value.
//   - While the flags differ, the map keeps its value, or stores the default if it has none.
//   - SetSetting stores a value regardless of the flags.
//
// So a cluster that never uses a setting keeps a map that older versions can read. The flag appendonly differs (see
// appendonly.go), and so does preserve-downgrade.

// The names of two cluster-wide settings.
const ImportModeSetting, AppendOnlySetting = "import-mode", "appendonly"

// CompressionSetting is value-compression. The leader sets CompressionUsedSetting once that is on, and never clears it:
// from then on, the keys may not fit into a node that does not compress.
const CompressionSetting, CompressionUsedSetting = "value-compression", "value-compression-used"

// A value of PolicySetting with DensitySuffix needs feature.DensityEviction.
const PolicySetting, DensitySuffix = "maxmemory-policy", "-density"

// DataLevelSetting holds a protocol level in decimal; see datalevel.go.
const DataLevelSetting = "data-level"

// ParseDataLevel returns the level in a value of DataLevelSetting, or 0.
func ParseDataLevel(value string) int {
	if value == "" {
		return 0
	}
	level, _ := strconv.Atoi(value) // 0 after an error
	return level
}

// PreserveDowngradeSetting names the release whose protocol level the cluster keeps; see control/downgrade.go.
// One node's flag turns it on, because it must be in effect before the last node of a rolling upgrade has restarted.
// Flags turn it off only once every member has reported.
const PreserveDowngradeSetting = "preserve-downgrade"

// ImportLeasesSetting holds the leases of imports; see importlease.go.
const ImportLeasesSetting = "import-leases"

const appendFsyncSetting, defaultAppendFsync = "appendfsync", "everysec"

// journalSettings are stored as early as possible, because no node acts on its own flag for them.
var journalSettings = []string{appendFsyncSetting, AppendOnlySetting}

// FirstSettings returns the settings of a new cluster's first map, so that its first write is already durable.
func FirstSettings(flags, defaults map[string]string) (changes []ring.Change) {
	for _, name := range slices.Sorted(maps.Keys(defaults)) {
		set := ring.Setting{Name: name, Value: defaults[name]} // without Own, it outlasts the absence of a flag
		if name == AppendOnlySetting {
			set.Own = set.Value // an absent flag abstains anyway, and Own lets flags turn it off
		}
		if flags[name] == "" {
			changes = append(changes, ring.SetSetting{Setting: set})
		}
	}
	for _, name := range journalSettings {
		if flag := flags[name]; flag != "" {
			changes = append(changes, ring.SetSetting{Setting: ring.Setting{Name: name, Value: flag, Own: flag}})
		}
	}
	return changes
}

// SettingLevel returns the protocol level that all members need while a setting has this value.
func SettingLevel(name, value string) int {
	if name == ImportModeSetting && value != "" {
		return feature.ImportMode
	}
	if name == OverridePrefix+PolicySetting && strings.HasSuffix(value, DensitySuffix) {
		return feature.DensityEviction
	}
	if value != "" && (name == CompressionSetting || name == CompressionUsedSetting) {
		return feature.ValueCompression
	}
	if name == nodetimeout.Setting {
		if timeouts, _ := nodetimeout.Parse(value); timeouts.Mixed() {
			return feature.MixedTimeouts
		}
	}
	if name == DataLevelSetting {
		return max(feature.ClusterSettings, ParseDataLevel(value))
	}
	if name == ImportLeasesSetting && value != "" {
		return feature.ImportLeases
	}
	if value != "" && (name == AppendOnlySetting || name == appendFsyncSetting && value != defaultAppendFsync) {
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

// flagsExpireAfter is how long a member must be silent before the flags of the others apply without it.
const flagsExpireAfter = 30 * time.Second

// longGone reports whether a member is down, and has been replaced or silent for flagsExpireAfter.
func (s *State) longGone(n *ring.Node) bool {
	silent := s.Now - max(s.Nodes[n.ID].LastRequest, s.LeaderSince)
	return s.StateOf(n) == StateDown && (s.LastView[n.ID].ReplacedBy != "" || silent > flagsExpireAfter)
}

// flagReports returns the reports of the members whose flags count, and how many of those have yet to report. Even the
// leader's flags count only with its report, which also says whether it has a journal to restore.
func (s *State) flagReports() (heard []*Report, unheard int) {
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		switch r := s.Nodes[n.ID].Report; {
		case s.longGone(n):
		case r == nil:
			unheard++
		default:
			heard = append(heard, r)
		}
	}
	return heard, unheard
}

// reconcileSettings returns the changes to stored settings that the nodes' flags require.
func (s *State) reconcileSettings() []ring.Change {
	heard, unheard := s.flagReports()
	if s.Level < feature.ClusterSettings || len(heard) == 0 {
		return nil
	}
	if hold := s.beginHold(heard); len(hold) > 0 {
		return hold // it lowers the level, on which the other flags depend
	}
	var names []string
	for _, r := range heard {
		names = slices.AppendSeq(names, maps.Keys(r.Settings))
	}
	for _, set := range s.Map.Settings {
		if !strings.HasPrefix(set.Name, OverridePrefix) {
			names = append(names, set.Name)
		}
	}
	slices.Sort(names)
	changed := s.reconcileAppendOnly()
	for _, name := range slices.Compact(names) {
		if next, change := s.nextSetting(name, heard, unheard); change {
			changed = append(changed, next)
		}
	}
	on, _ := s.Map.Setting(CompressionSetting)
	if _, found := s.Map.Setting(CompressionUsedSetting); on.Value != "" && !found {
		changed = append(changed, ring.Setting{Name: CompressionUsedSetting, Value: on.Value})
	}
	return s.storeSettings(changed...)
}

// beginHold returns the change that stores preserve-downgrade, if any node has that flag and none has had its effect.
func (s *State) beginHold(heard []*Report) []ring.Change {
	if was, _ := s.Map.Setting(PreserveDowngradeSetting); was.Own != "" {
		return nil
	}
	for _, r := range heard {
		if flag := r.Settings[PreserveDowngradeSetting]; flag != "" {
			return s.storeSettings(ring.Setting{Name: PreserveDowngradeSetting, Value: flag, Own: flag})
		}
	}
	return nil
}

// nextSetting reports whether the flags change a stored setting, and to what.
func (s *State) nextSetting(name string, heard []*Report, unheard int) (next ring.Setting, change bool) {
	if name == AppendOnlySetting || name == appendOnlyOwnSetting {
		return next, false // see reconcileAppendOnly
	}
	was, found := s.Map.Setting(name)
	flag := heard[0].Settings[name]
	if slices.ContainsFunc(heard, func(r *Report) bool { return r.Settings[name] != flag }) {
		return ring.Setting{Name: name}, !found
	}
	enough := unheard == 0 || !found && slices.Contains(journalSettings, name)
	if name == PreserveDowngradeSetting {
		enough = len(heard) == len(s.Map.Nodes) // a member that is long gone may be the only one with the flag
	}
	return ring.Setting{Name: name, Value: flag, Own: flag}, enough && flag != was.Own && s.Level >= SettingLevel(name, flag)
}

// storeSettings returns the changes that store settings, except for new ones that do not fit into the map.
func (s *State) storeSettings(settings ...ring.Setting) (changes []ring.Change) {
	capacity := ring.MaxSettings - len(s.Map.Settings)
	for _, set := range settings {
		if _, found := s.Map.Setting(set.Name); !found {
			if capacity == 0 {
				continue
			}
			capacity--
		}
		changes = append(changes, ring.SetSetting{Setting: set})
	}
	return changes
}
