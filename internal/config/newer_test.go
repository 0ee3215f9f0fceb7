package config

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func parseText(t *testing.T, text string, args ...string) (Config, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "node.conf")
	write(t, path, text)
	c, _, err := Parse(append([]string{path}, args...), "", "", io.Discard)
	return c, err
}

func warnings(c *Config) string {
	var text strings.Builder
	for _, n := range c.Notes {
		if n.Level == slog.LevelWarn {
			fmt.Fprintln(&text, n.Text)
		}
	}
	return text.String()
}

// A user line defines a user, unless it is the one from CONFIG REWRITE and only repeats requirepass.
func TestUserLine(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	withHash := "user default on sanitize-payload #" + passwordHash("s3cret") + " ~* &* +@all\n"
	for _, tc := range []struct {
		text string
		args []string
		want int // lines kept
	}{
		{"user default on nopass ~* +@all\n" + rewriteMarker, nil, 0},
		{"user default on nopass ~* &* +@all", nil, 0},
		{"user default on nopass sanitize-payload ~* &* alldbs +@all", nil, 0},
		{"requirepass s3cret\n" + withHash, nil, 0},
		{withHash + "requirepass s3cret", nil, 0},
		{"requirepass s3cret\nuser default on >s3cret allkeys allchannels allcommands", nil, 0},
		{"requirepass s3cret\n" + withHash, []string{"--requirepass", "newer"}, 0},
		{withHash, []string{"--requirepass", "s3cret"}, 0},

		{withHash, nil, 1},
		{"requirepass revoked\n" + withHash, nil, 1},
		{"requirepass s3cret\n" + withHash, []string{"--requirepass="}, 1},
		{"user default on >s3cret ~* &* +@all", nil, 1},
		{"user worker on nopass ~* &* +@all", nil, 1},
		{"user default off nopass ~* &* +@all", nil, 1},
		{"user default on ~* &* +@all", nil, 1},
		{"user default on nopass ~app:* &* +@all", nil, 1},
		{"user default on nopass ~* +@all", nil, 1},
		{"user default on nopass ~* resetchannels +@all", nil, 1},
		{"user default on nopass ~* &* +@all -flushall", nil, 1},
		{"user default on nopass ~* &* db=0 +@all", nil, 1},
		{"user default on nopass ~* &*", nil, 1},
		{"user a on '>my s3cret' '<my s3cret'\nuser b '(+get ~k)'\n" + withHash, nil, 3},
		{"user a on\nuser default on nopass ~* &* +@all", []string{"--requirepass", "s3cret"}, 1},
	} {
		c, err := parseText(t, tc.text, tc.args...)
		if err != nil || strings.Count(c.UserLines, "user ") != tc.want || strings.Contains(c.UserLines, "s3cret") {
			t.Errorf("%q %q: %q, %v; want %d lines", tc.text, tc.args, c.UserLines, err, tc.want)
		}
	}
	if _, err := parseText(t, "user a on\naclfile users.acl"); err == nil || err.Error() != errUserBoth.Error() {
		t.Errorf("user lines and an ACL file: %v", err)
	}
}

// TestNewerSettings: names and values of newer servers are translated, with a warning where clients can notice.
func TestNewerSettings(t *testing.T) {
	for _, tc := range []struct{ line, name, value, warning string }{
		{"server-cpulist 0", "server_cpulist", "0", "taskset"},
		{"primaryauth s3cret", "masterauth", masked, ""},
		{"commandlog-execution-slower-than 5", "slowlog-log-slower-than", "5", ""},
		{"lookahead 16\nlookahead 8", "port", "7000", ""},
		{"log-format legacy", "log-format", "text", ""},
		{`cluster-slot-stats-enabled "cpu net"`, "cluster-slot-stats-enabled", "yes", ""},
		{"shutdown-on-sigterm nosave failover", "shutdown-on-sigterm", "default", "graceful shutdown"},
		{"shutdown-on-sigterm failover", "shutdown-on-sigterm", "default", ""},
		{"databases 50", "databases", "16", "16 databases"},
		{"maxmemory-policy allkeys-lrm", "maxmemory-policy", "allkeys-lru", "allkeys-lru instead"},
		{"notify-keyspace-events xocE", "notify-keyspace-events", "xE", "not published"},
		{"hide-user-data-from-log yes", "port", "7000", "the log may show"},
	} {
		c, err := parseText(t, explicitConf+tc.line)
		if err != nil {
			t.Errorf("%s: %v", tc.line, err)
			continue
		}
		s, warned := lookup(tc.name), warnings(&c)
		if got := s.format(s.fieldOf(&c)); got != tc.value || !strings.Contains(warned, tc.warning) || tc.warning == "" && warned != "" {
			t.Errorf("%s: %s is %q, warnings %q", tc.line, tc.name, got, warned)
		}
	}
	for name, ours := range newerNames {
		if lookup(name) != nil || lookup(ours) == nil {
			t.Errorf("%s is a setting, or %s is none", name, ours)
		}
	}
	if i := slices.IndexFunc(newerIgnored, func(name string) bool { return lookup(name) != nil }); i >= 0 {
		t.Errorf("%s is a setting", newerIgnored[i])
	}
}

// TestSocketGroup: the permissions that a file gives to one group do not go to another.
func TestSocketGroup(t *testing.T) {
	const socket = "unixsocket /run/cache.sock\nunixsocketperm 770\n"
	if _, err := parseText(t, socket+"unixsocketgroup another-group"); err == nil || !strings.Contains(err.Error(), "unixsocketgroup") {
		t.Errorf("another group: %v", err)
	}
	accepted := []string{"unixsocketgroup another-group", socket + `unixsocketgroup ""`}
	if own, err := user.LookupGroupId(strconv.Itoa(os.Getegid())); err == nil {
		accepted = append(accepted, socket+"unixsocketgroup "+own.Name)
	}
	for _, text := range accepted {
		if _, err := parseText(t, text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// TestSocketOnly: with port 0, no TCP port gives access to the keys.
func TestSocketOnly(t *testing.T) {
	c, err := parseText(t, "port 0\nbind *\nunixsocket /run/cache.sock")
	if err != nil {
		t.Fatal(err)
	}
	if len(c.ListenAddrs()) > 0 || c.ShardPortFor(nil) != 0 || c.ClusterSecret == "" || c.Exposed() {
		t.Errorf("clients at %v, shard port %s, open %v", c.ListenAddrs(), c.ShardPort, c.Exposed())
	}
	if want := fmt.Sprint("127.0.0.1:", c.AnnouncePort+BusPortOffset); !slices.Equal(c.BusAddrs(), []string{want}) {
		t.Errorf("the bus is at %v, and is advertised at %s", c.BusAddrs(), want)
	}
}

// TestSecretWithWhiteSpace: the white space stays in the secret, as in released versions, and the log says so.
func TestSecretWithWhiteSpace(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("s3cret \r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(envName("cluster-secret"), "\ts3cret")
	c := parse(t, "--requirepass-file", file)
	warned := warnings(&c)
	if c.RequirePass != "s3cret " || strings.Count(warned, "white space") != 2 || strings.Contains(warned, "s3cret") {
		t.Errorf("%q, %q", c.RequirePass, warned)
	}
}
