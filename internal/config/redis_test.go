package config

import (
	"maps"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// differentFromRedis lists where CONFIG SET differs on purpose: the first three are fixed at startup, and dbfilename
// is protected only against a change.
var differentFromRedis = []string{"bind", "dir", "port", "dbfilename"}

// For every setting of redis-server, CONFIG SET with its current value succeeds or fails exactly as in Redis.
func TestRedisNames(t *testing.T) {
	c := redis.NewClient(&redis.Options{Addr: testenv.RedisServer(t)})
	defer c.Close()
	all, err := c.ConfigGet(t.Context(), "*").Result()
	if err != nil || len(all) < 150 {
		t.Fatalf("%d settings, %v", len(all), err)
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		theirs, ours := "", ""
		if err := c.ConfigSet(t.Context(), name, all[name]).Err(); err != nil {
			theirs = err.Error()
		}
		st := NewStore(Default())
		if err := st.Set([][2]string{{name, all[name]}}); err != nil {
			ours = err.Error()
		}
		if ours != theirs && !slices.Contains(differentFromRedis, name) {
			t.Errorf("CONFIG SET %s %q\n here  %s\n Redis %s", name, all[name], ours, theirs)
		}
		if got := st.Get(name); ours == "" && (len(got) != 1 || got[0][1] != all[name]) {
			t.Errorf("%s is %q after it was set to %q", name, got, all[name])
		}
	}
}
