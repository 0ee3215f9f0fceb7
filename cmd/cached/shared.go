package main

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server"
	"github.com/ringcache/ringcache/server/command"
)

// shared is the settings of a node as clients read and change them. Some belong to the whole cluster: the number of copies, and those
// that package config calls shared.
type shared struct {
	*config.Store
	ctl *control.Node
}

// shareTimeout bounds how long CONFIG SET waits for the cluster to agree.
const shareTimeout = 5 * time.Second

// Get is CONFIG GET, one pattern.
func (s shared) Get(pattern string) [][2]string {
	pairs := s.Store.Get(pattern)
	for i := range pairs {
		if pairs[i][0] == command.ReplicasSetting {
			pairs[i][1] = strconv.Itoa(s.ctl.Replicas())
		}
	}
	return pairs
}

// Set is CONFIG SET. If a value is wrong, it changes nothing.
func (s shared) Set(pairs [][2]string) error {
	now, err := s.Check(pairs)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), shareTimeout)
	defer cancel()
	var own [][2]string
	for _, pair := range pairs {
		name := strings.ToLower(pair[0])
		switch {
		case config.IsShared(name):
			err = s.ctl.SetSetting(ctx, name, now.Shared()[name]) // the store gets it from the map: see follow
		case name == command.ReplicasSetting:
			err = s.ctl.SetReplicas(ctx, now.Replicas)
			fallthrough
		default:
			own = append(own, pair)
		}
		if err != nil {
			return fmt.Errorf("ERR CONFIG SET failed (possibly related to argument '%s') - %s", name, strings.TrimPrefix(err.Error(), "control: "))
		}
	}
	return s.Store.Set(own)
}

// sharedFlags returns what a node was started with of the settings of the whole cluster, without defaults.
func sharedFlags(c *config.Config) map[string]string {
	flags := c.Shared()
	maps.DeleteFunc(flags, func(_, value string) bool { return value == "" })
	return flags
}

// follow has the store take the values that the cluster has agreed on. Call it before the server is made, so that they count before the server gets the same map.
func (s shared) follow(log *slog.Logger) {
	flags := s.Load().Shared()
	taken := maps.Clone(flags)
	s.ctl.Subscribe(func(*ring.Map) {
		for name, flag := range flags {
			value := s.ctl.Setting(name)
			if value == taken[name] {
				continue
			}
			taken[name] = value
			switch err := s.Store.Set([][2]string{{name, value}}); {
			case err != nil:
				log.Error("this node can't use a setting of the cluster", "setting", name, "value", value, "err", err)
			case flag != "" && flag != value:
				log.Warn("a setting of the cluster differs from the flag of this node; the flag counts when all nodes have it anew, and CONFIG SET changes it for all",
					"setting", name, "value", value, "flag", flag)
			default:
				log.Info("a setting of the cluster has changed", "setting", name, "value", value)
			}
		}
	})
}

// notifyAsSet has a server publish the keyspace events that the settings ask for, now and after each change.
func notifyAsSet(s *server.Server, settings *config.Store) {
	var mu sync.Mutex // the newest value is set last
	apply := func(_, _ *config.Config) {
		mu.Lock()
		defer mu.Unlock()
		s.SetNotifications(string(settings.Load().Notify))
	}
	settings.OnSet(apply)
	apply(nil, nil)
}
