package main

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/testenv"
)

func TestMain(m *testing.M) {
	newCommand = testenv.CommandContext
	// The tests check that the benchmarks work, not their results, so a stall of the machine must not depose a node.
	os.Setenv("RINGCACHE_NODE_TIMEOUT", "5s")
	os.Setenv("RINGCACHE_HOLD", "30s")

	shared, err := os.MkdirTemp("", "ringcache-test-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(shared)
	build := goBuild
	buildOnce := sync.OnceValue(func() error { return build(context.Background(), shared) })
	goBuild = func(_ context.Context, dir string) error {
		if err := buildOnce(); err != nil {
			return err
		}
		return os.Symlink(filepath.Join(shared, "cached"), filepath.Join(dir, "cached"))
	}
	m.Run()
}
