package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

func TestCutOwnName(t *testing.T) {
	for given, want := range map[string]string{
		"": "", "cached": "", "/usr/local/bin/cached local": "local", "cached --port 1": "--port 1", "--dir cached": "--dir cached",
	} {
		if got := cutOwnName(strings.Fields("program " + given))[1:]; strings.Join(got, " ") != want {
			t.Errorf("%q became %q, want %q", given, got, want)
		}
	}
}

func TestForeignVariables(t *testing.T) {
	for _, c := range []struct {
		name, value string
		cfg         config.Config
		warns       bool
	}{
		{"REDIS_PASSWORD", "s3cret", config.Config{}, true},
		{"REDIS_PASSWORD", "s3cret", config.Config{RequirePass: "other"}, true},
		{"REDIS_PASSWORD", "s3cret", config.Config{RequirePass: "s3cret"}, false},
		{"REDIS_PASSWORD", "s3cret", config.Config{ACLFile: "users.acl"}, false},
		{"REDIS_PASSWORD", "", config.Config{RequirePass: "other"}, false},
		{"VALKEY_PASSWORD_FILE", "/run/s3cret", config.Config{}, true},
		{"REDIS_ARGS", "--requirepass s3cret", config.Config{}, true},
		{"REDIS_ARGS", "--save 60 1", config.Config{}, false},
		{"VALKEY_EXTRA_FLAGS", "--requirepass s3cret", config.Config{RequirePass: "s3cret"}, false},
		{"REDIS_TLS_ENABLED", "yes", config.Config{}, true},
		{"REDIS_TLS_ENABLED", "no", config.Config{}, false},
	} {
		noteForeignVariables(&c.cfg, func(name string) string { return map[string]string{c.name: c.value}[name] })
		if (len(c.cfg.Notes) > 0) != c.warns {
			t.Errorf("%s=%s with the password %q: got %v", c.name, c.value, c.cfg.RequirePass, c.cfg.Notes)
		}
		for _, n := range c.cfg.Notes {
			if !strings.Contains(n.Text, c.name) || strings.Contains(n.Text, "s3cret") {
				t.Errorf("%s: the warning is %q", c.name, n.Text)
			}
		}
	}
}

func TestConfigFileDoesNotAbandonImageDir(t *testing.T) {
	used, other, empty := t.TempDir(), t.TempDir(), t.TempDir()
	for _, dir := range []string{used, other} {
		state := `{"cluster_id":"` + strings.Repeat("a", 32) + `","phase":"member"}`
		if err := os.WriteFile(filepath.Join(dir, "cluster.json"), []byte(state), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for i, c := range []struct {
		usual, dir, flag, variable string
		ignored                    bool
	}{
		{usual: used, dir: empty, ignored: true},
		{usual: used, dir: empty, flag: "--dir"},
		{usual: used, dir: empty, variable: empty},
		{usual: used, dir: used},
		{usual: used, dir: other},
		{usual: empty, dir: empty},
		{dir: empty},
	} {
		env := map[string]string{"RINGCACHE_DEFAULT_DIR": c.usual, "RINGCACHE_DIR": c.variable}
		cfg, want := config.Config{File: "a.conf", Dir: c.dir}, c.dir
		if c.ignored {
			want = c.usual
		}
		keepImageDir(&cfg, []string{c.flag}, func(name string) string { return env[name] })
		if cfg.Dir != want || (len(cfg.Notes) > 0) != c.ignored {
			t.Errorf("case %d: dir %s, notes %v", i, cfg.Dir, cfg.Notes)
		}
	}
}
