package controller

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// The batch that restores slots also records what they may lack, so that no map has them without that record. It uses
// these entries of the map's settings, which no flag or command sets.
const (
	rollbackSetting = "rollback-epoch"    // see RollbackEpoch
	bypassSetting   = "bypass"            // see LastBypass
	bypassedSetting = "bypassed-journals" // incarnations in ascending order; see JournalSuperseded
)

// maxBypassed is how many incarnations fit into a setting. A full list also stands for all lower incarnations.
const maxBypassed = ring.MaxSettingValue / len("18446744073709551615 ")

// RollbackEpoch returns the last epoch that restored slots from journals which may lack acknowledged writes, or 0.
func RollbackEpoch(m *ring.Map) uint64 {
	set, _ := m.Setting(rollbackSetting)
	epoch, _ := strconv.ParseUint(set.Value, 10, 64)
	return epoch
}

// LastBypass describes the last restore that may have lost even synced writes, because it went on without a silent
// member, or with a damaged or outdated copy. It is zero if there was none.
func LastBypass(m *ring.Map) Loss {
	if n := settingNumbers(m, bypassSetting); len(n) >= 2 {
		return Loss{At: int64(n[0]), Slots: int(min(n[1], ring.Slots))}
	}
	return Loss{}
}

// JournalSuperseded reports whether a node that m admits may replace or delete the journal that these incarnations have
// used. Otherwise the cluster has gone on without that journal, which may have writes that no other copy has.
func JournalSuperseded(m *ring.Map, incarnations []uint64) bool {
	if _, found := m.Setting(AppendOnlySetting); !found {
		return false // the map is older than the journal, or that of another cluster
	}
	bypassed := settingNumbers(m, bypassedSetting)
	return !slices.ContainsFunc(incarnations, func(i uint64) bool {
		return slices.Contains(bypassed, i) || len(bypassed) >= maxBypassed && i < bypassed[0]
	})
}

// JournalBypassed reports whether m lists the journal of a running process as bypassed.
func JournalBypassed(m *ring.Map, incarnation uint64) bool {
	return slices.Contains(settingNumbers(m, bypassedSetting), incarnation)
}

// endBypasses unlists the running nodes that have set their journals aside, so that they do not repeat that at their
// next start. A full list stays, because it stands for more.
func (s *State) endBypasses() []ring.Change {
	bypassed := settingNumbers(s.Map, bypassedSetting)
	listed := len(bypassed)
	if listed == 0 || listed >= maxBypassed {
		return nil
	}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		if r := s.Nodes[n.ID].Report; r != nil && r.Journal.SetAside && s.StateOf(n).Serving() {
			bypassed = slices.DeleteFunc(bypassed, func(incarnation uint64) bool { return incarnation == n.Incarnation })
		}
	}
	if len(bypassed) == listed {
		return nil
	}
	return s.storeSettings(numbersSetting(bypassedSetting, bypassed...))
}

// recordRecovery returns the record of a recovery without a quorum. Slots that only restarted survivors have may lack
// writes that an abandoned member has. A survivor's stale journal may be the last copy of a lost slot.
func recordRecovery(m *ring.Map, nodes []RecoveryNode, wall int64) []ring.Change {
	if set, _ := m.Setting(AppendOnlySetting); set.Value == "" {
		return nil
	}
	abandoned := func(i ring.Index) bool { return !nodes[i].Answers }
	restoring := func(i ring.Index) bool { return nodes[i].Restoring }
	running := func(i ring.Index) bool { return nodes[i].Answers && !nodes[i].Empty && !nodes[i].Restoring }
	var buf [ring.MaxReplicas + 1]ring.Index
	var stale []ring.NodeID
	doubtful := 0
	for i := range m.Slots {
		slot := &m.Slots[i]
		switch set := members(slot, &buf); {
		case slot.Primary == ring.None, slices.ContainsFunc(set, running):
		case !slices.ContainsFunc(set, restoring):
			for _, r := range slot.Copies() {
				if restoring(r) && !slices.Contains(stale, m.ID(r)) {
					stale = append(stale, m.ID(r))
				}
			}
		case slices.ContainsFunc(set, abandoned):
			doubtful++
		}
	}
	if doubtful+len(stale) == 0 {
		return nil
	}
	s := State{Map: m, Level: feature.Journal, Wall: wall} // appendonly needs that level
	return RollbackChanges(&s, doubtful, stale...)
}

// recordRollback returns the record of the waiting slots that this pass restores.
func (p *pass) recordRollback() []ring.Change {
	if set, _ := p.Map.Setting(AppendOnlySetting); set.Value == "" || p.restore.blocked {
		return nil
	}
	var buf [ring.MaxReplicas + 1]ring.Index
	restored, doubtful, lost := 0, 0, 0
	for k := range p.restore.waiting {
		w := &p.restore.waiting[k]
		bypasses := slices.ContainsFunc(members(&p.Map.Slots[w.slot], &buf), func(m ring.Index) bool { return p.restore.silent[m] })
		switch {
		case w.verdict == verdictAwait:
		case w.verdict == verdictLost:
			lost++ // View.Loss reports it
		case w.verdict == verdictSalvaged, bypasses:
			doubtful++
		default:
			restored++
		}
	}
	if doubtful+lost > 0 {
		return RollbackChanges(p.State, doubtful)
	}
	if fsync, _ := p.Map.Setting(appendFsyncSetting); restored > 0 && fsync.Value != "always" {
		return p.storeSettings(numbersSetting(rollbackSetting, p.Map.Epoch+1))
	}
	return nil
}

// withEmptiedRecorded adds a record to failovers that empty slots because their members have lost their journals. The
// journals of the out-of-sync replicas that they drop are then the last copies.
func (p *pass) withEmptiedRecorded(failovers []ring.Change) []ring.Change {
	var dropped []ring.NodeID
	for _, c := range failovers {
		if set, ok := c.(ring.SetSlots); ok && set.Force {
			dropped = append(dropped, set.Drop...)
		}
	}
	if set, _ := p.Map.Setting(AppendOnlySetting); set.Value == "" || len(dropped) == 0 {
		return failovers
	}
	return append(failovers, RollbackChanges(p.State, 0, dropped...)...)
}

// RollbackChanges records that so many slots may lack writes, and that the cluster goes on without the journals of the
// nodes that are down, and of the dropped ones that are restoring or have yet to report.
func RollbackChanges(s *State, slots int, dropped ...ring.NodeID) []ring.Change {
	// A silent member whose level is not known lowers s.Level. It can read settings if the map already has some.
	if s.Level < feature.ClusterSettings && len(s.Map.Settings) == 0 {
		return nil
	}
	bypassed := settingNumbers(s.Map, bypassedSetting)
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		onDisk := s.restoring(n) || s.Nodes[n.ID].Report == nil
		if s.StateOf(n) == StateDown || onDisk && slices.Contains(dropped, n.ID) {
			bypassed = append(bypassed, n.Incarnation)
		}
	}
	slices.Sort(bypassed)
	bypassed = slices.Compact(bypassed)
	record := []ring.Setting{
		numbersSetting(rollbackSetting, s.Map.Epoch+1),
		numbersSetting(bypassedSetting, bypassed[max(0, len(bypassed)-maxBypassed):]...),
	}
	if slots > 0 {
		record = append(record, numbersSetting(bypassSetting, uint64(s.Wall), uint64(slots)))
	}
	return s.storeSettings(record...)
}

func numbersSetting(name string, numbers ...uint64) ring.Setting {
	words := make([]string, len(numbers))
	for i, n := range numbers {
		words[i] = strconv.FormatUint(n, 10)
	}
	return ring.Setting{Name: name, Value: strings.Join(words, " ")}
}

func settingNumbers(m *ring.Map, name string) (numbers []uint64) {
	set, _ := m.Setting(name)
	for word := range strings.FieldsSeq(set.Value) {
		if n, err := strconv.ParseUint(word, 10, 64); err == nil {
			numbers = append(numbers, n)
		}
	}
	return numbers
}
