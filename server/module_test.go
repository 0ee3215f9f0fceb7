package server_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestOtherModule checks that all imports of testdata/embedder resolve in a module of its own, from the module cache
// alone, and runs the program. It compiles the program in this module: as a dependency, ringcache has a version, for
// which the build cache holds none of its packages.
func TestOtherModule(t *testing.T) {
	testenv.CheckOnly(t, "builds a program")
	testenv.SkipUnderRace(t, "the nodes run in another program, which is built without the race detector")
	const module = "github.com/ringcache/ringcache"
	root, err := filepath.Abs("..")
	must(t, err)
	dir := t.TempDir()
	for _, path := range []string{"../go.mod", "../go.sum", "testdata/embedder/main.go"} {
		text, err := os.ReadFile(path)
		must(t, err)
		if path == "../go.mod" { // keep the requirements, so that the go command has nothing to look up
			text = bytes.Replace(text, []byte("module "+module), []byte("module example.com/embedder"), 1)
			text = fmt.Appendf(text, "\nrequire %s v0.0.0\n\nreplace %[1]s => %q\n", module, root)
		}
		must(t, os.WriteFile(filepath.Join(dir, filepath.Base(path)), text, 0o600))
	}

	for _, args := range [][]string{
		{"list", "-C", dir, "-buildvcs=false", "-deps", "."},
		{"build", "-buildvcs=false", "-ldflags=-s -w", "-o", dir, "./testdata/embedder"},
	} {
		cmd := testenv.Command("go", args...)
		cmd.Env = append(cmd.Environ(), "GOPROXY=off", "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %s: %v\n%s", args[0], err, out)
		}
	}
	var log bytes.Buffer
	run := testenv.Command(filepath.Join(dir, "embedder"))
	run.Stderr = &log
	got, err := run.Output()
	const want = "plain client: 4950\ncluster client: 5050\nafter a shutdown: 5050\n"
	if err != nil || string(got) != want {
		t.Errorf("got %q and error %v, want %q; the log:\n%s", got, err, want, &log)
	}
}
