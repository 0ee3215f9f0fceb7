package clustertest

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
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

// buildRelease returns the path of cached as it was at a revision. The program stays in the user's cache directory,
// under its commit, toolchain and platform, so that later runs and other clones need not build it.
//
// Wait for the status of such a node before sending it commands: 0.2.0 and 0.3.0 can reset a connection as they start.
func buildRelease(t testing.TB, revision string) string {
	t.Helper()
	if _, isTest := t.(*testing.T); isTest {
		testenv.CheckOnly(t, "it builds and runs real processes")
	}
	root := moduleRoot(t)
	out, err := testenv.Command(testenv.Tool(t, "git"), "-C", root, "rev-parse", "--verify", revision+"^{commit}").Output()
	if err != nil {
		testenv.Missing(t, "a clone with the commit "+revision)
	}
	commit := strings.TrimSpace(string(out))
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	toolchain := runtime.Version() + "-" + runtime.GOOS + "-" + runtime.GOARCH
	program := filepath.Join(cache, "ringcache", "releases", toolchain, "cached-"+commit)

	buildingRelease.Lock()
	defer buildingRelease.Unlock()
	if _, err := os.Stat(program); err != nil {
		buildCommit(t, root, commit, program)
	}
	return program
}

// buildCommit builds cached from a commit of the repository at root. The program appears atomically, because other test
// processes share the cache, and this one may be killed.
func buildCommit(t testing.TB, root, commit, program string) {
	t.Helper()
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	partial := fmt.Sprintf("%s.%d.partial", program, os.Getpid())
	defer os.Remove(partial)
	const noInlining = "-gcflags=./...=-dwarf=false -l" // saves a quarter of the time
	for _, args := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-x", "-f", archive, "-C", source},
		{"go", "build", "-C", source, "-pgo=off", "-trimpath", noInlining, "-ldflags=-s -w", "-o", partial, "./cmd/cached"},
	} {
		if out, err := testenv.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	if err := os.Rename(partial, program); err != nil {
		t.Fatal(err)
	}
}
