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
