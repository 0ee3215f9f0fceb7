package config

import (
	"log/slog"
	"strings"
)

// PolicySetting names the eviction policy.
const PolicySetting = "maxmemory-policy"

// Policy returns the eviction policy in effect. While older nodes are members, LRU stands in for a density policy.
func (c *Config) Policy() string {
	if keys, ok := strings.CutSuffix(c.MaxMemoryPolicy, "-density"); ok && c.DensityUnavailable {
		return keys + "-lru"
	}
	return c.MaxMemoryPolicy
}

// WantsDensity reports whether new-cluster-density applies to the configured policy.
func (c *Config) WantsDensity() bool {
	return c.NewClusterDensity == Yes && c.MaxMemoryPolicy == "allkeys-lru"
}

// SetDensityUnavailable records whether a member of the cluster lacks the density policies. If that changes the policy
// in effect, it returns a note to log.
func (st *Store) SetDensityUnavailable(unavailable bool) (note Note, changed bool) {
	if st.Load().DensityUnavailable == unavailable {
		return Note{}, false
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	old := st.cur.Load()
	now := *old
	now.DensityUnavailable, now.Notes = unavailable, nil
	st.publish(old, &now)
	note = Note{slog.LevelInfo, "evicting by " + now.Policy() + ", which all nodes now support"}
	if unavailable {
		note = Note{slog.LevelWarn, "evicting by " + now.Policy() + " instead of " + now.MaxMemoryPolicy + " until all nodes are upgraded"}
	}
	return note, now.Policy() != old.Policy()
}
