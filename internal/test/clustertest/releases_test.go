package clustertest

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// The commits that nodes must be able to upgrade from.
const (
	release010 = "36bd10875f8f42feade4f6c41cd836b9a4eeb10a"
	release020 = "12e384e5a6aedcd8c84a45b5ba92b89f4d9d8641"
	release030 = "62c9a11da4ce47e34dda6209114f79c7446c33bd"
	release040 = "39d8e07a1275ff4d6616de65b4c0931a398bbab7" // calls itself 0.3.0
)

// buildingRelease is held during a build, so that tests that need the same release wait for it.
var buildingRelease sync.Mutex

// buildRelease returns the path of cached as it was at a commit. It builds each commit once per test binary.
//
// Wait for the status of such a node before sending it commands: 0.2.0 and 0.3.0 can reset a connection as they start.
func buildRelease(t testing.TB, commit string) string {
	t.Helper()
	program := Tool(t, "cached-"+commit)
	buildingRelease.Lock()
	defer buildingRelease.Unlock()
	if _, err := os.Stat(program); err == nil {
		return program
	}
	root := moduleRoot(t)
	if testenv.Command(testenv.Tool(t, "git"), "-C", root, "cat-file", "-e", commit+"^{commit}").Run() != nil {
		testenv.Missing(t, "a clone with the commit "+commit)
	}
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	const noInlining = "-gcflags=./...=-dwarf=false -l" // saves a quarter of the time
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-x", "-f", archive, "-C", source},
		{"go", "build", "-C", source, "-pgo=off", "-trimpath", noInlining, "-ldflags=-s -w", "-o", program, "./cmd/cached"},
	} {
		if out, err := testenv.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	return program
}
