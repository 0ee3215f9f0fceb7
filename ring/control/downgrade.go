package control

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// Downgrades.
//
// Some features store what an older release cannot read, so their first use keeps that release out for good. The
// setting preserve-downgrade prevents this: the leader announces at most the level of the named release, as if one
// member still ran it. Every check that protects a rolling upgrade thus protects the downgrade too.
//
// The setting has no effect on a cluster that needs a higher level already. Otherwise a forgotten flag would cut
// clients off from their JSON documents, for example.

var errTooOld = errors.New("the node's version is too old for this cluster: upgrade it")

// checkCanReadMap returns an error if a node at that protocol level could not decode the current map.
func (pl *Plane) checkCanReadMap(level int) error {
	switch why := needsNewerThan(pl.Map(), level); why {
	case "":
		return nil
	case needsCatalog:
		return fmt.Errorf("%w to 0.3.0 or later, because %s", errTooOld, why)
	default:
		return fmt.Errorf("%w, because %s", errTooOld, why)
	}
}

const needsCatalog = "the cluster has stored users, functions or newer streams"

// needsNewerThan says why a node at that protocol level cannot be a member, or returns "" if it can.
func needsNewerThan(m *ring.Map, level int) string {
	switch {
	case level < feature.ReplicaCount && m.Agreed != nil, level < feature.ClusterSettings && len(m.Settings) > 0:
		return "the cluster has stored settings"
	case level < feature.Catalog && m.Catalog.Used():
		return needsCatalog
	case level < dataLevelIn(m):
		return "the cluster has stored keys of a newer type, such as JSON, or compressed ones"
	}
	for _, s := range m.Settings {
		if level < controller.SettingLevel(s.Name, s.Value) {
			if name, ok := strings.CutPrefix(s.Name, controller.OverridePrefix); ok {
				s.Name, s.Value = name, OverrideIn(m, name).Value
			}
			return s.Name + " is set to " + s.Value
		}
	}
	return ""
}

// PreservedRelease returns the release that preserve-downgrade names, or "". If the cluster cannot return to that
// release, so that the setting has no effect, obstacle says why.
func (pl *Plane) PreservedRelease() (release, obstacle string) { return pl.preservedIn(pl.Map()) }

func (pl *Plane) preservedIn(m *ring.Map) (release, obstacle string) {
	stored, _ := m.Setting(controller.PreserveDowngradeSetting)
	release = stored.Value
	// The flag counts until the leader has stored it, or the level would rise for a moment.
	if flag := pl.cfg.Settings[controller.PreserveDowngradeSetting]; flag != "" && stored.Own == "" {
		release = flag
	}
	level := feature.OfRelease(release)
	if level == 0 { // a newer version may have stored the name of this one
		return "", ""
	}
	return release, needsNewerThan(m, level)
}

// LevelLimit returns the highest protocol level that preserve-downgrade allows. Unlike [Plane.Level], it is known
// without a lease.
func (pl *Plane) LevelLimit() int { return pl.levelLimitIn(pl.Map()) }

func (pl *Plane) levelLimitIn(m *ring.Map) int {
	if release, obstacle := pl.preservedIn(m); release != "" && obstacle == "" {
		return feature.OfRelease(release)
	}
	return feature.Current
}

// usableLevel returns the level that the members support and preserve-downgrade allows. It runs on the leader, and may
// be ahead of Plane.Level.
func (pl *Plane) usableLevel(m *ring.Map) int { return min(pl.levels.lowest(m), pl.levelLimitIn(m)) }

// checkDowngrade returns an error if a new value of a setting conflicts with preserve-downgrade.
//
// The data level is exempt. It records keys that exist already, such as one that was written just before the setting
// reached its node, and must end the promise of a downgrade.
func (pl *Plane) checkDowngrade(m *ring.Map, name, value string) error {
	if name == controller.PreserveDowngradeSetting && value != "" {
		if why := needsNewerThan(m, feature.OfRelease(value)); why != "" {
			return fmt.Errorf("the cluster cannot return to %s, because %s", value, why)
		}
	}
	if name != controller.DataLevelSetting && controller.SettingLevel(name, value) > pl.levelLimitIn(m) {
		release, _ := pl.preservedIn(m)
		return fmt.Errorf("this setting would prevent a downgrade to %s: run CONFIG SET preserve-downgrade no first", release)
	}
	return nil
}
