package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseFile(t *testing.T) {
	text := "# comment\n\n  Port 7001  \nbind 127.0.0.1 ::1\r\nrequirepass \"a \\\"b\\\" \\x41\"\nzone 'it\\'s'\nsave \"\"\nclient-output-buffer-limit normal 1mb 0 0"
	got, _, err := ParseFile(text)
	if err != nil {
		t.Fatal(err)
	}
	want := []Line{
		{3, "port", "7001"},
		{4, "bind", "127.0.0.1 ::1"},
		{5, "requirepass", `a "b" A`},
		{6, "zone", "it's"},
		{7, "save", ""},
		{8, "client-output-buffer-limit", "normal 1mb 0 0"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestParseFileErrors(t *testing.T) {
	for text, want := range map[string]string{
		"port 7000\nslaveof a 1":                 "line 2: replicaof: argument must be '': " + lookup("replicaof").onlyWhy,
		"port 7000\nnosuch a 1":                  "line 2: unknown setting 'nosuch'",
		"appendonly maybe":                       "line 1: appendonly: argument must be 'yes' or 'no'",
		"user bob '~a +@all'":                    "line 1: " + errUserSpace.Error(),
		"rename-command FLUSHALL":                "line 1: " + errRenameArgs.Error(),
		"rename-command GET \"a\\nb\"":           "line 1: " + errRenameName.Error(),
		"port":                                   "line 1: port has no value",
		"port x":                                 "line 1: port: argument couldn't be parsed into an integer: use a whole number, such as 7000",
		"\n\nzone \"a":                           "line 3: unbalanced quotes",
		"zone \"a\"b":                            "line 1: unbalanced quotes",
		"config other.conf":                      "line 1: config is not allowed in a config file",
		"save 3600":                              "line 1: save: argument has an invalid format",
		"zone \"a\\nb\"":                         "line 1: zone: argument must be one line of text",
		strings.Repeat("\n", maxFileLines) + "x": "line 10001: a config file may have at most 10000 lines",
	} {
		if _, _, err := ParseFile(text); err == nil || err.Error() != want {
			t.Errorf("%.40q\n got  %v\n want %s", text, err, want)
		}
	}
	var many strings.Builder
	for range maxFileErrors + 5 {
		many.WriteString("nosuch 1\n")
	}
	if _, _, err := ParseFile(many.String()); err == nil || !strings.HasSuffix(err.Error(), "line 20: unknown setting 'nosuch'; and 5 more errors") {
		t.Errorf("many errors: %v", err)
	}
	for _, suggest := range []bool{true, false} { // suggestions are slow, so they can be turned off
		if _, _, err := parseLine("maxmemroy 1gb", lineContext{suggest: suggest}); err == nil || strings.HasSuffix(err.Error(), "did you mean maxmemory?") != suggest {
			t.Errorf("suggest %v: %v", suggest, err)
		}
	}
	big := filepath.Join(t.TempDir(), "big.conf")
	if err := os.WriteFile(big, make([]byte, maxFileBytes+1), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := readConfig(big, nil); err == nil || !strings.Contains(err.Error(), "at most 1048576 bytes") {
		t.Errorf("a file over the limit: %v", err)
	}
}

// Whatever the input, every returned line is a known setting with a valid value.
func FuzzParseFile(f *testing.F) {
	for _, seed := range []string{
		"", "port 7000\n", "bind 127.0.0.1 ::1\nsave \"\"", "zone \"\\x41\\n\\", "zone 'a\\'b'", "client-output-buffer-limit normal 1mb 0 0 pubsub 1 2 3",
		"# x\n\tmaxmemory 1gb\r\n", "hold 1h\nnode-timeout 1s", "\x00 \xff", "timeout 1m",
		"\xff\xfep\x00o\x00r\x00t\x00 \x007\x00", "include a*.conf", "prot=1", "dir /data # x", "save 900 1",
		"user default on >p ~* &* +@all", "databases 50\nprimaryauth x\nlookahead 1\nnotify-keyspace-events KEo",
		"rename-command KEYS ''\nrename-command get 'a b'", "search-workers 4\njson.max-path-limit 1\nts-port 1",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if decoded, err := decode([]byte(text)); err == nil {
			text = decoded
		}
		lines, _, err := ParseFile(text)
		if err != nil && !strings.HasPrefix(err.Error(), "line ") {
			t.Errorf("an error without its line: %v", err)
		}
		for _, l := range lines {
			if l.Name == renameLine && len(renamesIn(l.Value)) != 1 {
				t.Errorf("line %+v is not one rename", l)
			}
			if l.Name == include || slices.Contains(listDirectives, l.Name) || slices.Contains(newerIgnored, l.Name) {
				continue
			}
			s := lookup(l.Name)
			if s == nil || l.Number < 1 {
				t.Fatalf("line %+v", l)
			}
			if _, err := s.parse(s.fieldOf(defaults()), l.Value); err != nil {
				t.Errorf("line %+v: %v", l, err)
			}
		}
	})
}

// FuzzSet feeds CONFIG SET any name and value: what it accepts must come back from CONFIG GET and be accepted again.
func FuzzSet(f *testing.F) {
	f.Add("maxmemory", "64mb")
	f.Add("maxmemory", "75%")
	f.Add("hz", "-1")
	f.Add("client-output-buffer-limit", "normal 1 2 3")
	f.Add("requirepass", "x")
	f.Fuzz(func(t *testing.T, name, value string) {
		st := NewStore(Default())
		if err := st.Set([][2]string{{name, value}}); err != nil {
			if strings.ContainsAny(err.Error(), "\r\n") {
				t.Errorf("an error of several lines: %q", err)
			}
			return
		}
		shown := st.Get(strings.ToLower(name))
		if len(shown) != 1 {
			t.Fatalf("%q was set and is not shown", name)
		}
		if err := st.Set([][2]string{{name, shown[0][1]}}); err != nil {
			t.Errorf("%s shows %q and does not accept it: %v", name, shown[0][1], err)
		}
	})
}
