package controller

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// Turning appendonly off deletes the journals, so its flag has rules of its own. A node without the flag abstains:
//   - One yes turns it on, unless a member says no. Members that are long gone have no say.
//   - It turns off only if flags have turned it on, and every member now says no.
//
// Setting.Own is "yes" once the flags have had their effect, so that CONFIG SET outlasts them. It is never "no": a
// leader below feature.PartialFailures would take that for a changed flag, and turn appendonly off.

// appendOnlyOwnSetting holds the Own of appendonly while that is on, and no member has an explicit yes. Version 0.3.0
// ignores save rules, and takes an omitted flag for no. After a downgrade, it would see that the flags differ from Own,
// and delete the journals. Without an Own, it takes the setting for the result of CONFIG SET, and keeps it.
//
// This setting has an Own and no flag, so an older leader clears it, and it cannot be outdated after another upgrade.
// With an explicit yes, Own stays in place. An older leader would take that flag for a new one, and undo a CONFIG SET.
const appendOnlyOwnSetting = "appendonly-own"

// appendOnlyIn returns the setting appendonly, with its Own.
func appendOnlyIn(m *ring.Map) (set ring.Setting, found bool) {
	set, found = m.Setting(AppendOnlySetting)
	moved, _ := m.Setting(appendOnlyOwnSetting)
	set.Own = cmp.Or(set.Own, moved.Own)
	return set, found
}

// reconcileAppendOnly returns the settings that must be stored for appendonly.
func (s *State) reconcileAppendOnly() []ring.Setting {
	set, change := s.nextAppendOnly()
	if !change {
		set, _ = appendOnlyIn(s.Map)
	}
	if set.Name == "" {
		return nil
	}
	moved := ring.Setting{Name: appendOnlyOwnSetting}
	if v := s.appendOnlyVotes(); set.Value != "" && v.yes == v.byRules {
		moved.Own, set.Own = set.Own, ""
	}
	var changed []ring.Setting
	if was, _ := s.Map.Setting(AppendOnlySetting); was != set {
		changed = append(changed, set)
	}
	if was, _ := s.Map.Setting(appendOnlyOwnSetting); was.Own != moved.Own {
		changed = append(changed, moved)
	}
	return changed
}

// appendOnlyVotes counts the members by their --appendonly. byRules is the part of yes that save rules imply.
type appendOnlyVotes struct{ yes, byRules, no, abstain, unheard int }

func (s *State) appendOnlyVotes() (v appendOnlyVotes) {
	var heard []*Report
	heard, v.unheard = s.flagReports()
	for _, r := range heard {
		switch {
		case r.Settings[AppendOnlySetting] != "":
			if v.yes++; r.AppendOnlyByRules {
				v.byRules++
			}
		case r.NoAppendOnly:
			v.no++
		default:
			v.abstain++
		}
	}
	return v
}

// needsUpgrade reports whether a yes must wait for older members, which have no journal or cannot report a no.
func (v appendOnlyVotes) needsUpgrade(level int) bool {
	return level < feature.Journal || level < feature.PartialFailures && v.abstain > 0
}

// nextAppendOnly is nextSetting for appendonly.
func (s *State) nextAppendOnly() (next ring.Setting, change bool) {
	was, found := appendOnlyIn(s.Map)
	v, off := s.appendOnlyVotes(), ring.Setting{Name: AppendOnlySetting}
	switch {
	case found && (v.unheard > 0 || s.anyRestoring()):
		return was, false
	case v.yes > 0 && v.no == 0 && !v.needsUpgrade(s.Level):
		return ring.Setting{Name: AppendOnlySetting, Value: "yes", Own: "yes"}, was.Own == ""
	case !found:
		return off, v.yes > 0 && v.no+v.abstain > 0
	case was.Value == "":
		return off, was.Own != "" && v.yes == 0 // a later yes is a new flag
	}
	return off, was.Own != "" && v.no == len(s.Map.Nodes)
}

// PendingPersistence returns View.PersistencePending and View.PersistenceRollout.
func PendingPersistence(s *State) (why string, rollout bool) {
	set, _ := appendOnlyIn(s.Map)
	requests := func(n ring.Node) bool {
		r := s.Nodes[n.ID].Report
		return r != nil && r.Settings[AppendOnlySetting] != "" && !r.Journal.WasOn && s.StateOf(&n) != StateDown
	}
	if set.Value != "" || !slices.ContainsFunc(s.Map.Nodes, requests) {
		return "", false
	}
	awaitsUpgrade := func(n ring.Node) bool { return !s.longGone(&n) && s.LastView[n.ID].Level < feature.PartialFailures }
	const prefix = "appendonly yes is not in effect: "
	switch v := s.appendOnlyVotes(); {
	case set.Own != "":
		return prefix + "CONFIG SET has turned it off (run `CONFIG SET appendonly yes`, or remove the flag)", false
	case v.needsUpgrade(s.Level) && slices.ContainsFunc(s.Map.Nodes, awaitsUpgrade):
		return prefix + "some nodes run an older version (upgrade them)", true
	case v.needsUpgrade(s.Level):
		return prefix + "a dead node has an older version (run `cachectl remove` for it)", false
	case v.no > 0:
		return prefix + "some nodes have appendonly no (restart them with yes, or run `CONFIG SET appendonly yes`)", true
	}
	return prefix + "not all nodes have reported their flags (run `CONFIG SET appendonly yes`)", false
}
