package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

func TestLocalForwardsAnEmptyPassword(t *testing.T) {
	for flags, want := range map[string]bool{"--nodes 2": false, "--nodes 2 --requirepass=": true} {
		l, err := prepared(t, flags)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range l.nodes {
			if slices.Contains(n.args, "--requirepass=") != want {
				t.Errorf("%s: a node gets %q", flags, n.args)
			}
		}
	}
}

func TestLocalSettingsAndWelcome(t *testing.T) {
	l, err := prepared(t, "--maxmemory 100mb --nodes 2 --bind 127.0.0.2 --requirepass=hunter2 -- --weight 3")
	if err != nil {
		t.Fatal(err)
	}
	if s := l.nodes[1].settings; len(l.nodes) != 2 || s.MaxMemory != 100<<20 || s.Weight != 3 || s.RequirePass != "hunter2" {
		t.Errorf("%d nodes with %v", len(l.nodes), s.LogValue())
	}
	for _, want := range []string{"REDISCLI_AUTH=", "RINGCACHE_REQUIREPASS=", "redis-cli -h 127.0.0.2 -p 7001 get", "cachectl --addr 127.0.0.2:7000 status"} {
		if got := l.welcome(); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("want %q and no password in:\n%s", want, got)
		}
	}
	if _, _, err := parseLocal([]string{"--requirepass", "my", "hunter2"}, io.Discard); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("an unquoted password: %v", err)
	}
}

func TestLocalLogFollowsWelcome(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		var out strings.Builder
		merged := &prefixLog{w: &out, quiet: true, holding: true}
		log := newLogger(config.Config{LogFormat: format}, &lineWriter{prefix: "7000", log: merged})
		log.Info("routine")
		log.Warn("early level=INFO warning")
		out.WriteString("welcome\n")
		merged.release()
		merged.stopping.Store(true)
		log.Warn("a peer is gone")
		log.Error("late")
		if lines := strings.Split(out.String(), "\n"); len(lines) != 4 || lines[0] != "welcome" || !strings.Contains(lines[1], "early") || !strings.Contains(lines[2], "late") {
			t.Errorf("%s: %s", format, &out)
		}
	}
}

func TestLocalHeldLogIsBounded(t *testing.T) {
	var out strings.Builder
	(&prefixLog{w: &out, holding: true}).line("7000", strings.Repeat("x", maxHeldLog))
	if out.Len() < maxHeldLog {
		t.Errorf("only %d bytes were written", out.Len())
	}
}
