package boot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/node/users"
)

// clusterConfig implements CONFIG GET and SET. The replica count, and the settings that package config calls shared or
// cluster-wide, go through the control plane.
type clusterConfig struct {
	*config.Store
	ctl    *control.Plane
	log    *slog.Logger
	users  *users.Service
	server func() *node.Server // nil only before there are clients
}

// shareTimeout bounds how long CONFIG SET waits for the cluster to agree, in addition to the longest node timeout.
const shareTimeout = 5 * time.Second

// Get implements CONFIG GET for one pattern.
func (c clusterConfig) Get(pattern string) [][2]string {
	pairs := c.Store.Get(pattern)
	for i := range pairs {
		if pairs[i][0] == config.ReplicasSetting {
			pairs[i][1] = strconv.Itoa(c.ctl.Replicas())
		}
		if pairs[i][0] == passwordSetting && c.users.DefinesDefault() {
			if pairs[i][1] = config.Masked; c.users.Users().Default().NoPass() {
				pairs[i][1] = ""
			}
		}
	}
	return pairs
}

// Set is CONFIG SET at the shard port. If a value is invalid, it changes nothing.
func (c clusterConfig) Set(pairs [][2]string) error {
	_, err := c.set(pairs, false)
	return err
}

// SetCluster is CONFIG SET at the client port: Set, with the cluster-wide settings changed on all nodes.
func (c clusterConfig) SetCluster(pairs [][2]string) (localOnly bool, err error) {
	return c.set(pairs, true)
}

// set changes the cluster first, because only that step can fail after the check. The store gets the cluster's values
// from the map, in the order in which all other nodes get them: see follow and followOverrides.
func (c clusterConfig) set(pairs [][2]string, allNodes bool) (localOnly bool, err error) {
	aclDefault := c.users.DefinesDefault()
	if aclDefault && !c.users.Users().Default().NoPass() { // Get shows a mask, even if the store has no password
		pairs = slices.DeleteFunc(slices.Clone(pairs), func(p [2]string) bool { return strings.EqualFold(p[0], passwordSetting) && p[1] == config.Masked })
	}
	now, err := c.Check(pairs)
	if err != nil {
		return false, err
	}
	if c.users.HasUsers() && now.BusExposed() && !c.Load().BusExposed() {
		return false, setFailed("cluster-secret-file", users.ErrNeedsSecret)
	}
	if err := c.keepsProtectedMode(now); err != nil {
		return false, setFailed("protected-mode", err)
	}
	if pairs, err = c.withSaveRules(pairs, now); err != nil {
		return false, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), shareTimeout+nodetimeout.InCluster(c.ctl.Map(), now.NodeTimeout.Std()).Longest)
	defer cancel()
	var own, wide [][2]string
	overrides := map[string]string{}
	for _, pair := range pairs {
		name := strings.ToLower(pair[0])
		switch current, clusterWide := config.ClusterWideName(name); {
		case clusterWide && allNodes:
			overrides[current], wide = now.ClusterWide()[current], append(wide, pair)
		case name == config.PolicySetting && now.Policy() != now.MaxMemoryPolicy:
			err = control.ErrNoDensity
		case name == passwordSetting && aclDefault:
			// The store needs it too, for a bus without a secret. The catalogue has its own timeout.
			err, own = c.users.SetDefaultPassword(context.WithoutCancel(ctx), now.RequirePass), append(own, pair)
		case config.IsShared(name):
			err = c.ctl.SetSetting(ctx, name, now.Shared()[name])
		case name == config.ReplicasSetting:
			err = c.ctl.SetReplicas(ctx, now.Replicas)
			fallthrough
		default:
			own = append(own, pair)
		}
		if err != nil {
			return false, setFailed(name, err)
		}
	}
	if len(wide) > 0 {
		err = c.ctl.SetOverrides(ctx, overrides)
		if localOnly = errors.Is(err, control.ErrNoOverrides); localOnly {
			c.log.Warn("CONFIG SET is not cluster-wide while some nodes run an older version; repeat it after the upgrade", "settings", overrides)
			own = append(own, wide...)
		} else if err != nil {
			return false, setFailed(wide[0][0], err)
		}
	}
	return localOnly, c.Store.Set(own)
}

// setFailed is the reply to a CONFIG SET that the cluster has not committed.
func setFailed(name string, err error) error {
	return fmt.Errorf("ERR CONFIG SET failed (possibly related to argument '%s') - %w", strings.ToLower(name), err)
}

// nodeFlags returns the cluster-wide settings that a node was started with, without defaults. The leader only compares
// them, so a value that is too long for a report is truncated.
func nodeFlags(c *config.Config) map[string]string {
	defaults, flags := new(config.Default()).ClusterWide(), map[string]string{}
	for name, value := range c.ClusterWide() {
		if value != defaults[name] && !c.IsDefaulted(name) {
			flags[name] = value[:min(len(value), ring.MaxSettingValue)]
		}
	}
	return flags
}

// sharedFlags returns the node's non-empty startup values of the settings tagged conf:"shared", which have a single
// value in the cluster.
func sharedFlags(c *config.Config) map[string]string {
	flags := c.Shared()
	maps.DeleteFunc(flags, func(name, value string) bool { return value == "" || c.IsDefaulted(name) })
	return flags
}

// sharedDefaults returns the values that sharedFlags omits because the operator has not chosen them.
func sharedDefaults(c *config.Config) map[string]string {
	defaults := c.Shared()
	maps.DeleteFunc(defaults, func(name, value string) bool { return value == "" || !c.IsDefaulted(name) })
	return defaults
}

// follow applies the cluster's agreed settings to the store. Call it before creating the server, so that the
// settings take effect before the server has a lease.
func (c clusterConfig) follow() {
	log := c.log
	follow := followOverrides(c.Store, log)
	c.ctl.Catalog().Subscribe(func(s control.Snapshot) {
		follow(c.ctl.Map())
		// The level is unknown until the first lease. A journal that is loaded before then must keep its counts.
		if note, changed := c.SetDensityUnavailable(s.Current && c.ctl.Level() < feature.DensityEviction); changed {
			log.Log(context.Background(), note.Level, note.Text)
		}
	})
	flags := c.Load().Shared()
	applied := maps.Clone(flags)
	c.ctl.Catalog().Subscribe(func(control.Snapshot) {
		for name, flag := range flags {
			value := c.ctl.Setting(name)
			if value == applied[name] || c.ctl.Map().Epoch == 0 && c.Load().IsDefaulted(name) { // no cluster yet
				continue
			}
			applied[name] = value
			value = cmp.Or(value, config.SharedDefault(name))
			switch err := c.Store.Set([][2]string{{name, value}}); {
			case err != nil:
				log.Error("this node cannot apply a cluster setting", "setting", name, "value", value, "err", err)
			case flag != "" && flag != value && !c.Load().IsDefaulted(name):
				log.Warn("a cluster setting differs from this node's flag; the flag applies once all nodes restart with a new value, and CONFIG SET changes it for all",
					"setting", name, "value", value, "flag", flag)
			default:
				log.Info("a cluster setting has changed", "setting", name, "value", value)
			}
		}
	})
}

// followOverrides returns a cluster map callback that applies each cluster-wide CONFIG SET to the store, and restores
// the node's flag when that override ends. It applies only changes, so a local CONFIG SET at the shard port lasts.
func followOverrides(store *config.Store, log *slog.Logger) func(*ring.Map) {
	flags, chosen := store.Load().ClusterWide(), nodeFlags(store.Load())
	applied, wantsDensity := map[string]control.Override{}, store.Load().WantsDensity()
	return func(m *ring.Map) {
		var pairs [][2]string
		for name, flag := range flags {
			o := control.OverrideIn(m, name)
			if name == config.PolicySetting && o.Epoch == 0 && wantsDensity && control.CreatedWithDensity(m) {
				o.Value = "allkeys-density"
			}
			if o == applied[name] {
				continue
			}
			applied[name] = o
			if o.Epoch == 0 {
				o.Value = cmp.Or(o.Value, flag)
			}
			pair := [2]string{name, o.Value}
			_, isChosen := chosen[name]
			switch _, err := store.Check([][2]string{pair}); {
			case err != nil: // the value may come from a node of a newer version
				log.Error("this node cannot apply a cluster setting", "setting", name, "value", o.Value, "err", err)
				continue
			case o.Value == store.Get(name)[0][1]:
			case o.Epoch != 0 && isChosen && flag != o.Value:
				log.Warn("CONFIG SET overrides a flag of this node, until all nodes have the same new flag", "setting", name, "value", o.Value, "flag", flag)
			default:
				log.Info("a cluster setting has changed", "setting", name, "value", o.Value)
			}
			pairs = append(pairs, pair)
		}
		if err := store.Set(pairs); err != nil {
			log.Error("this node cannot apply the cluster settings", "err", err)
		}
	}
}
