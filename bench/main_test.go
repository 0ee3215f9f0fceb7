package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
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

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantText(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("%q is missing in:\n%v", part, got)
		}
	}
}

// cells parses the Markdown table whose header contains head.
func cells(t *testing.T, text, head string) (rows [][]string) {
	t.Helper()
	_, after, found := strings.Cut(text, head)
	lines := strings.Split(after, "\n")
	if !found || len(lines) < 3 {
		t.Fatalf("no table headed %q in\n%s", head, text)
	}
	for _, line := range lines[2:] {
		if !strings.HasPrefix(line, "|") {
			break
		}
		rows = append(rows, strings.Split(strings.Trim(line, "| "), " | "))
	}
	return rows
}
