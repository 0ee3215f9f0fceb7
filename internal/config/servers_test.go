package config

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// What real servers show in CONFIG GET and write with CONFIG REWRITE is accepted, and means the same.
func TestSettingsOfServers(t *testing.T) {
	for _, server := range []testenv.Server{testenv.Redis7, testenv.Redis72, testenv.Redis8, testenv.Valkey9} {
		t.Run(string(server), func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "rewritten")
			write(t, file, "")
			c := redis.NewClient(&redis.Options{Addr: server.Start(t, file)})
			defer c.Close()
			all, err := c.ConfigGet(t.Context(), "*").Result()
			if err != nil || len(all) < 150 {
				t.Fatalf("%d settings, %v", len(all), err)
			}
			for name, value := range all {
				for _, args := range [][]string{{"--" + name, value}, {"--" + name + " " + strconv.Quote(value)}, {"-"}} {
					if _, err := load(args, environment{}, strings.NewReader(name+" "+strconv.Quote(value))); err != nil {
						t.Errorf("%s %q as %q: %v", name, value, args, err)
					}
				}
			}
			for _, command := range [][]any{
				{"config", "set", "maxmemory", "50mb", "save", "60 5 900 1", "notify-keyspace-events", "KEA", "requirepass", `a "b"`},
				{"acl", "setuser", "app", "on", ">p", "~app:*", "+@read", "(+set ~x)"},
				{"config", "rewrite"},
			} {
				if err := c.Do(t.Context(), command...).Err(); err != nil {
					t.Fatal(command, err)
				}
			}
			got := parse(t, file)
			values := []string{strconv.Itoa(int(got.MaxMemory)), got.Save, got.Notify.String(), got.RequirePass}
			if !slices.Equal(values, []string{"52428800", "60 5 900 1", "AKE", `a "b"`}) || !strings.Contains(got.UserLines, "user app on") {
				t.Errorf("%q, users %q", values, got.UserLines)
			}
		})
	}
}
