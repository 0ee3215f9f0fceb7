package clustertest

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

var built struct {
	sync.Mutex // guards what follows
	dir        string
	failed     string
}

// Binary returns the path of cached. It builds cached and cachectl once per test binary, with the race detector if the
// test uses it. [Main] removes them. Below the check tier it skips a test, but not a benchmark.
func Binary(t testing.TB) string {
	t.Helper()
	if _, isTest := t.(*testing.T); isTest {
		testenv.CheckOnly(t, "it builds and runs real processes")
	}
	built.Lock()
	defer built.Unlock()
	if built.failed != "" {
		t.Fatal(built.failed)
	}
	if built.dir != "" {
		return filepath.Join(built.dir, "cached")
	}
	statSources(t)
	dir, err := os.MkdirTemp("", "ringcache-test-")
	if err != nil {
		t.Fatal(err)
	}
	// Profile-guided optimization is off, because it would recompile every package.
	args := []string{"build", "-pgo=off", "-ldflags=-s -w", "-o", dir}
	if testenv.Race {
		args = append(args, "-race")
	}
	out, err := testenv.Command("go", append(args, "github.com/ringcache/ringcache/cmd/cached", "github.com/ringcache/ringcache/cmd/cachectl")...).CombinedOutput()
	if err != nil {
		built.failed = "go build: " + err.Error() + "\n" + string(out)
		os.RemoveAll(dir)
		t.Fatal(built.failed)
	}
	built.dir = dir
	return filepath.Join(dir, "cached")
}

// statSources stats every source file, so that a change to the server invalidates cached test results. go test tracks
// only the packages that a test imports and the files that it accesses.
func statSources(t testing.TB) {
	t.Helper()
	err := filepath.WalkDir(moduleRoot(t), func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "bin" || strings.HasPrefix(d.Name(), ".")):
			return fs.SkipDir
		case slices.Contains([]string{".go", ".s", ".mod", ".pgo"}, filepath.Ext(path)):
			_, err = os.Stat(path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// moduleRoot returns the directory of go.mod.
func moduleRoot(t testing.TB) string {
	t.Helper()
	out, err := testenv.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	return strings.TrimSpace(string(out))
}

// Tool returns the path of another program that [Binary] builds, such as cachectl.
func Tool(t testing.TB, name string) string {
	t.Helper()
	return filepath.Join(filepath.Dir(Binary(t)), name)
}

// Main runs a package's tests and removes what Binary has built: call it from TestMain.
func Main(m *testing.M) { Exit(m.Run()) }

// Exit removes what Binary has built and ends the test process. It is for a TestMain that cannot call [Main].
func Exit(code int) {
	built.Lock()
	os.RemoveAll(built.dir)
	built.Unlock()
	os.Exit(code)
}
