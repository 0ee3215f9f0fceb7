package server_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server"
)

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %s", err, text)
	}
}

// The file of ACL SAVE loads and restricts, even if it names every command and category of its server.
func TestACLFilesOfServers(t *testing.T) {
	testenv.CheckOnly(t, "it starts eight servers")
	testenv.SkipUnderRace(t, "its requests are sequential")
	for _, source := range []testenv.Server{testenv.Redis7, testenv.Redis72, testenv.Redis8, testenv.Valkey9} {
		t.Run(string(source), func(t *testing.T) {
			ctx, file := t.Context(), filepath.Join(t.TempDir(), "users.acl")
			must(t, os.WriteFile(file, nil, 0o600))
			theirs := redis.NewClient(&redis.Options{Addr: source.Start(t, "--aclfile", file)})
			defer theirs.Close()
			commands, err := theirs.CommandList(ctx, nil).Result()
			must(t, err)
			categories, err := theirs.ACLCat(ctx).Result()
			must(t, err)
			for _, category := range categories {
				commands = append(commands, "@"+category)
			}
			for _, name := range commands {
				must(t, theirs.ACLSetUser(ctx, "no-"+name, "on", "nopass", "~*", "+@all", "-"+name).Err())
			}
			must(t, theirs.ACLSetUser(ctx, "app", "on", ">p", "~app:*", "+@read", "(+set ~x)").Err())
			must(t, theirs.Do(ctx, "acl", "save").Err())

			ours := connect(t, start(t, server.Config{Port: server.FreePort, Settings: map[string]string{"aclfile": file}}), "")
			calls := [][]any{{"app", "set", "x", 1}, {"app", "set", "app:1", 1}, {"app", "get", "app:1"}}
			for _, name := range commands {
				calls = append(calls, []any{"no-" + name, "get", "k"})
			}
			for _, call := range calls {
				call = slices.Concat([]any{"acl", "dryrun"}, call)
				if got, want := ours.Do(ctx, call...).Val(), theirs.Do(ctx, call...).Val(); got == nil || (got == "OK") != (want == "OK") {
					t.Errorf("%v: %v, want %v", call, got, want)
				}
			}
		})
	}
}

func TestForeignACLRules(t *testing.T) {
	ctx, rdb := t.Context(), connect(t, start(t, server.Config{Port: server.FreePort}), "")
	must(t, rdb.ACLSetUser(ctx, "a", "alldbs", "+@all", "-@json", "-JSON.SET", "-vadd").Err())
	// Older nodes would reject alldbs, and take -@json for -@all.
	if got := rdb.ACLList(ctx).Val()[0]; got != "user a off sanitize-payload resetchannels +@all -json.* -json.set -vadd" {
		t.Error(got)
	}
	for _, rule := range []string{"db=0,1", "resetdbs", "(db=1 +get)"} {
		wantError(t, rdb.ACLSetUser(ctx, "a", rule).Err(), "cannot restrict a user to some databases")
	}
	wantError(t, rdb.ACLSetUser(ctx, "a", "-flushal").Err(), "Unknown command")
}

func TestSelectNamesTheLimit(t *testing.T) {
	rdb := connect(t, start(t, server.Config{Port: server.FreePort, Settings: map[string]string{"databases": "32"}}), "")
	wantError(t, rdb.Do(t.Context(), "select", 31).Err(), "only the databases 0 to 15")
	if err := rdb.Do(t.Context(), "select", 32).Err(); err == nil || err.Error() != "ERR DB index is out of range" {
		t.Error(err)
	}
}

// Users need no cluster secret on a single node, which then admits no other. A member of a cluster still needs one.
func TestUsersWithoutClusterSecret(t *testing.T) {
	testenv.CheckOnly(t, "it starts five nodes")
	file := filepath.Join(t.TempDir(), "users.acl")
	must(t, os.WriteFile(file, []byte("user app on >p ~* +@all\n"), 0o600))
	withUsers := func(dir string) server.Config {
		return server.Config{
			Port: server.FreePort, Dir: dir, Bind: []string{"LOCALHOST"}, // loopback that counts as exposed
			Settings: map[string]string{"aclfile": file, "protected-mode": "no", "cluster-announce-ip": "127.0.0.1"},
		}
	}
	single := withUsers(t.TempDir())
	for range 2 {
		node := start(t, single)
		rdb := connect(t, node, "")
		must(t, rdb.Do(t.Context(), "auth", "app", "p").Err())
		must(t, rdb.ACLSetUser(t.Context(), "other").Err())
		wantText(t, rdb.ConfigGet(t.Context(), "cluster-secret").Val()["cluster-secret"], "(hidden)")
		must(t, node.Shutdown(t.Context()))
	}

	// A node that joins has recorded its peers when it is ready. The first node does so in the background.
	dir, first := t.TempDir(), start(t, server.Config{Port: server.FreePort})
	must(t, start(t, server.Config{Port: server.FreePort, Dir: dir, Join: []string{first.Addr()}}).Close())
	node, err := server.Start(t.Context(), withUsers(dir))
	if wantError(t, err, "need a cluster secret"); err == nil {
		must(t, node.Close())
	}
}

func TestDropInKeepsProtectedMode(t *testing.T) {
	ctx, rdb := t.Context(), connect(t, start(t, server.Config{
		Port: server.FreePort, Password: "p", Bind: []string{"LOCALHOST"}, // loopback that counts as exposed
		Settings: map[string]string{"drop-in": "yes", "cluster-announce-ip": "127.0.0.1"},
	}), "p")
	wantError(t, rdb.ConfigSet(ctx, "requirepass", "").Err(), "without a password")
	must(t, rdb.Do(ctx, "config", "set", "protected-mode", "no", "requirepass", "").Err())
	wantError(t, rdb.ConfigSet(ctx, "protected-mode", "yes").Err(), "without a password")
	must(t, rdb.Do(ctx, "config", "set", "protected-mode", "yes", "requirepass", "p").Err())
}
