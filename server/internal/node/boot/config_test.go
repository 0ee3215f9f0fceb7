package boot

import (
	"log/slog"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring"
)

// TestFollowOverrides checks the precedence of a node's flag, the cluster's override, and a change at the shard port.
func TestFollowOverrides(t *testing.T) {
	cfg := config.Default()
	cfg.MaxMemoryPolicy = "allkeys-lru"
	store := config.NewStore(cfg)
	follow := followOverrides(store, slog.New(slog.DiscardHandler))
	for _, step := range []struct{ name, local, stored, want string }{
		{"no override", "", "", "allkeys-lru"},
		{"an override with the default", "", "5:noeviction", "noeviction"},
		{"a local change outlasts other maps", "volatile-ttl", "5:noeviction", "volatile-ttl"},
		{"the same value again", "", "7:noeviction", "noeviction"},
		{"a value of a newer version", "", "8:allkeys-new", "noeviction"},
		{"the override has ended", "", "", "allkeys-lru"},
	} {
		if step.local != "" {
			if err := store.Set([][2]string{{"maxmemory-policy", step.local}}); err != nil {
				t.Fatal(err)
			}
		}
		follow(&ring.Map{Settings: []ring.Setting{{Name: "override:maxmemory-policy", Value: step.stored}}})
		if got := store.Load().MaxMemoryPolicy; got != step.want {
			t.Errorf("%s: the policy is %s, want %s", step.name, got, step.want)
		}
	}
}

// TestNewClusterDensity checks that the setting replaces only the flag allkeys-lru, and only in a new cluster.
func TestNewClusterDensity(t *testing.T) {
	created := ring.Setting{Name: "created-with-density", Value: "yes"}
	for _, c := range []struct {
		flag, want string
		stored     []ring.Setting
	}{
		{"allkeys-lru", "allkeys-lru", nil},
		{"allkeys-lru", "allkeys-density", []ring.Setting{created}},
		{"noeviction", "noeviction", []ring.Setting{created}},
		{"allkeys-lru", "allkeys-lru", []ring.Setting{created, {Name: "override:maxmemory-policy", Value: "5:allkeys-lru"}}},
	} {
		cfg := config.Default()
		cfg.MaxMemoryPolicy, cfg.NewClusterDensity = c.flag, config.Yes
		store := config.NewStore(cfg)
		followOverrides(store, slog.New(slog.DiscardHandler))(&ring.Map{Settings: c.stored})
		if got := store.Load().Policy(); got != c.want {
			t.Errorf("%s with %v: the policy is %s, want %s", c.flag, c.stored, got, c.want)
		}
	}
}
