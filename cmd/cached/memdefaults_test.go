package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

func TestMissingMaxMemoryWarns(t *testing.T) {
	for value, want := range map[string]int{"": 1, "0": 0, "1gb": 0} {
		values := map[string]string{}
		if value != "" {
			values["maxmemory"] = value
		}
		cfg, err := config.FromValues(values)
		if noteMissingMaxMemory(&cfg); err != nil || len(cfg.Notes) != want {
			t.Errorf("maxmemory %q: %v, %v", value, cfg.Notes, err)
		}
	}
}

func TestLocalWarnsOnceAboutMaxMemory(t *testing.T) {
	for flags, want := range map[string]bool{"--nodes 2": true, "--nodes 2 --maxmemory 100mb": false} {
		l, err := prepared(t, flags)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(l.welcome(), noLimitAdvice) != want || slices.Contains(l.nodes[1].args, "--maxmemory=0") != want {
			t.Errorf("%s: a node gets %q, and the welcome is:\n%s", flags, l.nodes[1].args, l.welcome())
		}
	}
}

func TestFitReplicaBuffer(t *testing.T) {
	for _, c := range []struct {
		memoryMB int64
		given    map[string]string
		wantMB   config.Size
	}{
		{0, nil, 256},
		{2048, nil, 256},
		{128, nil, 16},
		{32, nil, 8},
		{128, map[string]string{"replica-buffer": "256mb"}, 256},
	} {
		cfg, err := config.FromValues(c.given)
		if err != nil {
			t.Fatal(err)
		}
		fitReplicaBuffer(&cfg, c.memoryMB<<20)
		if got := cfg.ReplicaBuffer >> 20; got != c.wantMB || (len(cfg.Notes) == 1) != (got < 256) {
			t.Errorf("%+v: %d MB, notes %v", c, got, cfg.Notes)
		}
	}
}
