package config

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestArgumentForms(t *testing.T) {
	for _, test := range []struct {
		args []string
		want string // the lines, sorted
	}{
		{[]string{"--port", "1", "--zone=a b"}, "port 1|zone a b"},
		{[]string{"-port", "1", "-zone=a", "--HOLD", "1s", "--"}, "hold 1s|port 1|zone a"},
		{[]string{"--list-max-ziplist-size", "-2"}, "list-max-listpack-size -2"},
		{[]string{"--requirepass", "--x", "--zone", "-port"}, "requirepass --x|zone -port"},
		{[]string{"--requirepass", "--save me", "--masterauth", "--PORT"}, "masterauth --PORT|requirepass --save me"},
		{[]string{"--port", "x", "--hold=1s", "--port", "2\n"}, "hold 1s|port 2"},
		{[]string{"--bind", "127.0.0.1", "-::1", "--save", "900", "1", "--save", "60", "5"}, "bind 127.0.0.1 -::1|save 900 1 60 5"},
		{[]string{"--save", "900 1", "--save", ""}, "save "},
		{[]string{"--save 900", "1", "--save", "--appendonly no"}, "appendonly no|save "},
		{[]string{"--save"}, "save "},
		{[]string{`--save ""`, `--requirepass "a=b c"`, "--primaryauth x"}, "masterauth x|requirepass a=b c|save "},
		{[]string{"--user", "a", "on", "-save", "-config", "--user=b off"}, "user user a on -save -config\nuser b off"},
		{[]string{"--replicaof", "NO", "ONE", "--loadmodule", "a.so", "x", "--lookahead", "8"}, "lookahead 8|replicaof "},
		{[]string{"/etc/redis/main", "--zone", "-"}, "config /etc/redis/main|zone -"},
		{[]string{"a.conf", "--config", "b"}, "config b"},
	} {
		cl, err := readArgs(test.args)
		if err != nil {
			t.Errorf("%q: %v", test.args, err)
			continue
		}
		var lines []string
		for _, name := range slices.Sorted(maps.Keys(cl.values)) {
			lines = append(lines, name+" "+cl.values[name])
		}
		if got := strings.Join(lines, "|"); got != test.want || cl.stdin {
			t.Errorf("%q: %q, want %q", test.args, got, test.want)
		}
	}
}

func TestRefusedArguments(t *testing.T) {
	for want, args := range map[string][]string{
		"--requirepass: takes one value": {"--requirepass x --appendonly yes"},
		"--requirepass: needs a value":   {"--requirepass ", "--appendonly yes"},
		"--dir: needs a value":           {"--dir", "--requirepass x"},
		"--loadmodule: give each flag":   {"--loadmodule a.so --requirepass x"},
		"--bind: give each flag":         {"--bind ::1 --requirepass=x"},
		"unexpected argument >...":       {"--user=a", ">x"},
		"argument user a on >...":        {"user a on >x"},
		"--zone: unbalanced quotes":      {`--zone "a`},
		"--rename-command: expected":     {"--rename-command", "FLUSHALL"},
		"failover is built in":           {"--sentinel"},
		"--include: open none":           {"--include", "none"},
		"unexpected argument b.conf":     {"--port", "1", "b.conf"},
		"unexpected argument --port":     {"--", "--port", "1"},
		"at most 10000 arguments":        make([]string, maxFileLines+1),
	} {
		if _, err := load(args, environment{}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %s", args, err, want)
		}
	}
}

// The order is that of redis-server: the file, standard input, and then the flags with the files that they include.
func TestOrderOfSources(t *testing.T) {
	dir := t.TempDir()
	write(t, dir+"/main", "port 1\nhz 1\nmaxclients 1\nzone a\nuser a on")
	write(t, dir+"/more", "maxclients 3\nzone c")
	args := []string{dir + "/main", "--maxclients 4", "--include", dir + "/more", "--zone", "d", "--user", "b", "on", "-"}
	c, err := load(args, environment{}, strings.NewReader("hz 2\nmaxclients 2"))
	if got := fmt.Sprintf("%d %d %d %s %q", c.Port, c.Hz, c.MaxClients, c.Zone, c.UserLines); err != nil || got != `1 2 3 d "user a on\nuser b on"` {
		t.Errorf("%s: %v", got, err)
	}
	if c := parse(t, "--requirepass", "old", "--user", "default on >new ~* &* +@all"); c.UserLines == "" {
		t.Error("requirepass outranks the flag for the default user")
	}
}

// Whatever the arguments, the options cover each of them once, and an error never shows a password.
func FuzzArgs(f *testing.F) {
	for _, seed := range []string{"--port\x001", "--save\x00--user a on >p\x00-", "--maxmemory\x001\x00mb", "-zone='\x00--", "--user=\x00--bind"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(strings.ToLower(text), include) || strings.Contains(text, "hunter2") {
			t.Skip("it would read a file, or has the password elsewhere")
		}
		args, next := append([]string{"--requirepass hunter2"}, strings.Split(text, "\x00")...), 0
		for _, o := range scanArgs(args) {
			if o.from != next || o.to <= o.from {
				t.Fatalf("option %+v after %d", o, next)
			}
			next = o.to
		}
		if _, err := readArgs(args); next != len(args) || err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%d of %d arguments: %v", next, len(args), err)
		}
	})
}

// A value means the same as a flag, a variable and a file line, even if it starts with "-" or is a list.
func TestSameEverywhere(t *testing.T) {
	testenv.SkipUnderRace(t, "it takes many seconds there")
	dir := t.TempDir()
	for _, test := range []struct{ name, value string }{
		{"list-max-listpack-size", "-2"},
		{"list-max-ziplist-size", "-3"},
		{"list-max-listpack-size", "-6"},
		{"requirepass", "-hunter2"},
		{"requirepass", "--hunter2"},
		{"zone", "-"},
		{"bind", "-::1 127.0.0.1"},
		{"client-output-buffer-limit", "normal 1mb 0 0 replica 2mb 0 0"},
		{"save", "900 1"},
		{"min-slaves-to-write", "2"},
		{"slowlog-log-slower-than", "-1"},
		{"maxmemory-clients", "5%"},
		{"supervised", "auto"},
	} {
		t.Run(test.name+" "+test.value, func(t *testing.T) {
			flags := parse(t, "--"+test.name, test.value)
			flags.Notes = nil
			write(t, dir+"/node.conf", test.name+" "+test.value)
			file := parse(t, "--config", dir+"/node.conf")
			file.Notes, file.File, file.OmitsSave, file.DeclinedCluster = nil, "", false, false
			t.Setenv(envName(test.name), test.value)
			env := parse(t)
			env.Notes = nil
			if diff := cmp.Diff(flags, file); diff != "" {
				t.Errorf("file:\n%s", diff)
			}
			if diff := cmp.Diff(flags, env); diff != "" {
				t.Errorf("environment:\n%s", diff)
			}
			if cmp.Equal(flags, Default()) && test.value != "-2" {
				t.Error("nothing is set")
			}
		})
	}
}

// Misspelled variables cause a warning, and those of Kubernetes and cachectl do not.
func TestVariables(t *testing.T) {
	for name, value := range map[string]string{
		"RINGCACHE_MAXMEMROY": "1gb", "RINGCACHE_MAXCLIENT": "5", "RINGCACHE_QQQQ": "1", "RINGCACHE_ADDR": "127.0.0.1:7000",
		"RINGCACHE_PORT": "tcp://10.96.0.7:7000", "RINGCACHE_SERVICE_HOST": "10.96.0.7", "RINGCACHE_PORT_7000_TCP_ADDR": "10.96.0.7",
		"RINGCACHE_CLUSTER_PORT": "tcp://10.96.0.8:7000", "RINGCACHE_SHARD_PORT": "tcp://10.96.0.9:7000", "RINGCACHE_TLS_PORT": "udp://10.96.0.9:7000",
		"RINGCACHE_0_PORT": "tcp://10.96.0.8:7000", "RINGCACHE_CLUSTER_SERVICE_HOST": "10.96.0.8", "RINGCACHE_CLUSTER_SERVICE_PORT": "7000",
		"RINGCACHE_CLUSTER_PORT_7000_TCP": "tcp://10.96.0.8:7000", "RINGCACHE_CLUSTER_SERVICE_PORT_REDIS": "7000",
	} {
		t.Setenv(name, value)
	}
	var told []string
	c := parse(t)
	for _, n := range c.Notes {
		told = append(told, n.Text)
	}
	if c.Port != 7000 || c.ShardPort != "auto" {
		t.Errorf("port %d, shard port %s", c.Port, c.ShardPort)
	}
	want := []string{
		"ignoring variables that Kubernetes sets to service addresses: RINGCACHE_PORT, RINGCACHE_SHARD_PORT, RINGCACHE_TLS_PORT, RINGCACHE_CLUSTER_PORT",
		"the variable RINGCACHE_MAXCLIENT is not a setting and is ignored; did you mean RINGCACHE_MAXCLIENTS?",
		"the variable RINGCACHE_MAXMEMROY is not a setting and is ignored; did you mean RINGCACHE_MAXMEMORY?",
		"the variable RINGCACHE_QQQQ is not a setting and is ignored",
	}
	if diff := cmp.Diff(want, told); diff != "" {
		t.Error(diff)
	}
}

func TestSuggestNames(t *testing.T) {
	for name, want := range map[string]string{
		"maxmemroy": "maxmemory", "max-memory": "maxmemory", "maxmemorypolicy": "maxmemory-policy", "time-out": "timeout", "prot": "port",
		"require_pass": "requirepass", "MaxClient": "maxclients", "qqqq": "", "x": "", strings.Repeat("port", 100): "",
	} {
		if got := strings.Join(suggestNames(name), " "); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestBind(t *testing.T) {
	for args, want := range map[string]string{
		"--bind 127.0.0.1 -127.0.0.2": "127.0.0.1 127.0.0.2",
		// an address for documentation: no machine has it
		"--bind 127.0.0.1 -192.0.2.1 --protected-mode no": "127.0.0.1",
		"--bind * -::* --protected-mode no":               "*",
		"--bind -::* --protected-mode no":                 "::",
		"--bind 0.0.0.0 :: --protected-mode no":           "0.0.0.0",
		"--bind -192.0.2.1 --protected-mode no":           "",
		"--bind ::1 --cluster-announce-ip 2001:db8::1":    "::1",
	} {
		c, _, err := Parse(strings.Fields(args), "", "", &bytes.Buffer{})
		if got := c.Bind.String(); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v", args, got, err)
		}
	}
	for _, args := range []string{"--bind 127.0.0.1:7000", "--bind [::1]", "--cluster-announce-ip 10.0.0.1:7000", "--cluster-announce-ip [2001:db8::1]"} {
		if _, _, err := Parse(strings.Fields(args), "", "", &bytes.Buffer{}); !errors.Is(err, errNotBareHost) {
			t.Errorf("%s: %v", args, err)
		}
	}
}
