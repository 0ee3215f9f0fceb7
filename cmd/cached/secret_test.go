package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// TestLocalHidesSecrets: the nodes of a local cluster get secrets in the environment, which other users of the machine
// do not see.
func TestLocalHidesSecrets(t *testing.T) {
	l := &local{cfg: localConfig{Nodes: 2, Port: 7000, nodeArgs: []string{"--requirepass", "hunter2", "--zone", "a", "--cluster-secret=hunter3"}}, dir: t.TempDir()}
	if err := l.prepare(); err != nil {
		t.Fatal(err)
	}
	for _, n := range l.nodes {
		if strings.Contains(strings.Join(n.args, " "), "hunter") || !slices.Contains(n.args, "--zone") {
			t.Errorf("arguments: %q", n.args)
		}
		want := []string{"RINGCACHE_REQUIREPASS=hunter2", "RINGCACHE_REQUIREPASS_FILE=", "RINGCACHE_CLUSTER_SECRET=hunter3", "RINGCACHE_CLUSTER_SECRET_FILE="}
		if !slices.Equal(n.env, want) {
			t.Errorf("variables: %q, want %q", n.env, want)
		}
		if n.settings.RequirePass != "hunter2" {
			t.Errorf("the password is %q", n.settings.RequirePass)
		}
	}
}

// A secret from a pipe, as in --requirepass-file <(...), reaches all nodes. A piped config file is rejected.
func TestLocalReadsPipesOnce(t *testing.T) {
	pipe := func(text string) string {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { r.Close() })
		if _, err := w.WriteString(text); err != nil {
			t.Fatal(err)
		}
		w.Close()
		return fmt.Sprint("/dev/fd/", r.Fd())
	}
	for _, variable := range []bool{false, true} {
		args, path := []string{"--zone=a"}, pipe("hunter2\n")
		if variable {
			t.Setenv("RINGCACHE_REQUIREPASS_FILE", path)
		} else {
			args = append(args, "--requirepass-file", path)
		}
		l := &local{cfg: localConfig{Nodes: 3, Port: 7000, nodeArgs: args}, dir: t.TempDir()}
		if err := l.prepare(); err != nil {
			t.Fatal(err)
		}
		for _, n := range l.nodes {
			if n.settings.RequirePass != "hunter2" || !slices.Contains(n.env, "RINGCACHE_REQUIREPASS=hunter2") || !slices.Contains(n.env, "RINGCACHE_REQUIREPASS_FILE=") {
				t.Errorf("node %s: the password is %q, its variables %q", n.port, n.settings.RequirePass, n.env)
			}
			if strings.Contains(strings.Join(n.args, " "), path) {
				t.Errorf("node %s reads the pipe again: %q", n.port, n.args)
			}
		}
	}
	t.Setenv("RINGCACHE_REQUIREPASS_FILE", "")
	l := &local{cfg: localConfig{Nodes: 2, Port: 7000, nodeArgs: []string{"--config", pipe("maxmemory 1gb\n")}}, dir: t.TempDir()}
	if err := l.prepare(); err == nil || !strings.Contains(err.Error(), "is a pipe") {
		t.Errorf("a config file that can be read once: %v", err)
	}
	l = &local{cfg: localConfig{Nodes: 2, Port: 7000, nodeArgs: []string{"--config", os.DevNull}}, dir: t.TempDir()}
	if err := l.prepare(); err != nil {
		t.Errorf("a config file with nothing, for all who read it: %v", err)
	}
}
