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

func TestFitBuffers(t *testing.T) {
	for _, c := range []struct {
		memoryMB int64
		given    map[string]string
		wantMB   [4]config.Size // input, output, output of subscribers, replica
	}{
		{0, nil, [4]config.Size{1024, 0, 32, 256}},
		{8192, nil, [4]config.Size{1024, 0, 32, 256}},
		{4096, nil, [4]config.Size{512, 512, 32, 256}},
		{128, nil, [4]config.Size{16, 16, 16, 16}},
		{32, nil, [4]config.Size{8, 8, 8, 8}},
		{128, map[string]string{"replica-buffer": "256mb", "client-output-buffer-limit": "normal 0 0 0"}, [4]config.Size{16, 0, 32, 256}},
	} {
		cfg, err := config.FromValues(c.given)
		if err != nil {
			t.Fatal(err)
		}
		fitBuffers(&cfg, c.memoryMB<<20)
		out := cfg.OutputLimits
		got := [4]config.Size{cfg.QueryBufferLimit >> 20, out[config.ClassNormal].Hard >> 20, out[config.ClassPubSub].Hard >> 20, cfg.ReplicaBuffer >> 20}
		if got != c.wantMB || (len(cfg.Notes) == 1) != (got[0] < 1024) {
			t.Errorf("%+v: %v, notes %v", c, got, cfg.Notes)
		}
	}
}
