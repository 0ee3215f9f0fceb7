package main

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) {
	// The tests check that the benchmarks work, not their results, so a stall of the machine must not depose a node.
	os.Setenv("RINGCACHE_NODE_TIMEOUT", "5s")
	os.Setenv("RINGCACHE_HOLD", "30s")

	var err error
	if buildDir, err = os.MkdirTemp("", "ringcache-test-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(buildDir)
	m.Run()
}

// buildDir holds the cached that all tests share.
var buildDir string

var buildOnce = sync.OnceValue(func() error {
	return launcher{newCommand: testenv.CommandContext}.buildCached(context.Background(), buildDir, []string{subjectNode})
})

// testLauncher returns a launcher whose children end with the test process, and that builds cached only once.
func testLauncher() launcher {
	return launcher{newCommand: testenv.CommandContext, build: func(_ context.Context, dir string) error {
		if err := buildOnce(); err != nil {
			return err
		}
		return os.Symlink(filepath.Join(buildDir, "cached"), filepath.Join(dir, "cached"))
	}}
}
