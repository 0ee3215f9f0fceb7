package config

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// explicitConf sets everything whose default is another one than in Redis.
const explicitConf = "bind 127.0.0.1\nport 7000\ndir data\nclient-mode cluster\n"

func TestOmittedSettingsWarn(t *testing.T) {
	image := map[string]string{"bind": "*", "port": "6379", "dir": "/data", "client-mode": "standalone", "protected-mode": "no"}
	for _, c := range []struct {
		text, args string
		defaults   map[string]string
		want       []string
	}{
		{text: "timeout 0", want: []string{"bind", "port", "dir", "cluster-enabled"}},
		{text: "timeout 0", args: "--http-port 80 --port 7001 --dir d", want: []string{"bind", "cluster-enabled"}},
		{text: "port 0\nunixsocket s\ndir d\nclient-mode standalone"},
		{text: explicitConf},
		{text: "replicas 2"},
		{text: "timeout 0", defaults: image},
		{text: "client-mode cluster", defaults: map[string]string{"bind": "*", "dir": "/data", "protected-mode": "no"}, want: []string{"port"}},
	} {
		cfg, err := load(append([]string{"-"}, strings.Fields(c.args)...), environment{defaults: c.defaults}, strings.NewReader(c.text))
		var got []string
		for line := range strings.Lines(warnings(&cfg)) {
			got = append(got, strings.Fields(strings.TrimPrefix(line, "the config file has no "))[0])
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%q %s: %v, warnings of %q, want %q", c.text, c.args, err, got, c.want)
		}
		if c.defaults == nil && cfg.reachable() {
			t.Errorf("%q listens on %v", c.text, cfg.Bind)
		}
	}
}

// A setting without effect warns exactly if its value would matter in Redis.
func TestIgnoredSettingsWarn(t *testing.T) {
	for text, want := range map[string]string{
		"cluster-enabled YES":                             "separate clusters",
		"cluster-enabled no":                              "set client-mode standalone",
		"cluster-enabled no\nclient-mode standalone":      "",
		"cluster-node-timeout 15000":                      "node-timeout, which is 1s",
		"cluster-require-full-coverage yes":               "still served",
		"cluster-require-full-coverage no":                "",
		"stop-writes-on-bgsave-error no":                  "a failed journal",
		"stop-writes-on-bgsave-error yes\nhz 100":         "",
		"min-replicas-max-lag 0":                          "",
		"min-replicas-max-lag 0\nmin-replicas-to-write 1": "does not turn",
		"databases 1":                                     "up to 15",
		"databases 16":                                    "",
		"rdma-port 6379":                                  "RDMA",
		"rdma-port 0":                                     "",
		"search-workers 4":                                "setting of a module",
		"json.max-document-size 1":                        "setting of a module",
	} {
		c, err := parseText(t, explicitConf+text)
		if got := warnings(&c); err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: %v, warnings %q, want %q", text, err, got, want)
		}
	}
	c, err := parseText(t, explicitConf+"bind *", "--cluster-secret", "a long enough secret")
	if err != nil || !strings.Contains(warnings(&c), "would refuse remote clients") {
		t.Errorf("protected mode without a password: %v, %q", err, warnings(&c))
	}
	for name := range newerWarnings {
		if !slices.Contains(newerIgnored, name) {
			t.Errorf("%s has a warning, but is unknown", name)
		}
	}
}

func TestTyposAreNoModuleSettings(t *testing.T) {
	for _, line := range []string{"ts-port 6380", "maxmemory.policy noeviction", "require.pass x", "serch-workers 4", "search-workers"} {
		if _, err := parseText(t, line); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
	if c := parse(t, "--search-workers", "4", "--port", "7001"); c.Port != 7001 || !strings.Contains(warnings(&c), "--search-workers") {
		t.Errorf("as a flag: port %d, warnings %q", c.Port, warnings(&c))
	}
}

func TestRenameLines(t *testing.T) {
	c, err := parseText(t, "rename-command KEYS ''\nrename-command CONFIG 'my config'",
		"--rename-command", "FLUSHALL", "", "--rename-command DEL rm", `--rename-command=SAVE ""`)
	want := []Rename{{"KEYS", ""}, {"CONFIG", "my config"}, {"FLUSHALL", ""}, {"DEL", "rm"}, {"SAVE", ""}}
	if err != nil || !slices.Equal(c.Renames, want) {
		t.Errorf("%q, %v", c.Renames, err)
	}
}

func TestDirIsShownAbsolute(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	st, want := NewStore(parse(t, "--dir", "./data")), filepath.Join(dir, "data")
	for _, same := range []string{want, "data"} {
		if err := st.Set(pairs("dir", same)); err != nil || st.Get("dir")[0][1] != want || st.Get("di?")[0][1] != want {
			t.Errorf("after CONFIG SET dir %s: %v, %q", same, err, st.Get("dir"))
		}
	}
	if err := st.Set(pairs("dir", dir)); err == nil {
		t.Error("CONFIG SET accepts another directory")
	}
}
