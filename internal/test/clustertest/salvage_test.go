package clustertest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A node's Raft store is damaged, and later its journal too. The advice in each error gets the keys back.
func TestExportFromDamagedDirectory(t *testing.T) {
	parallel(t)
	n := NewNode(t, "--appendonly", "yes")
	cachectl := func(succeeds bool, want string, args ...string) {
		t.Helper()
		out, err := testenv.CommandContext(t.Context(), Tool(t, "cachectl"), append(args, "--addr", n.Addr())...).CombinedOutput()
		if (err == nil) != succeeds || !strings.Contains(string(out), want) {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
	}
	n.Start()
	cachectl(true, "ready", "wait", "--timeout", readyTimeout.String())
	mustDo(t, n.Client(), "mset", "a", "1", "b", "2")
	n.Stop()
	damaged, file := n.Dir, filepath.Join(t.TempDir(), "keys.rdb")
	if err := os.Truncate(filepath.Join(damaged, "raft.db"), int64(3*os.Getpagesize())); err != nil {
		t.Fatal(err)
	}
	n.Start()
	Eventually(t, readyTimeout, "the node to end", func() bool { return !n.running() })
	if log := n.Log(); !strings.Contains(log, "raft.db") || !strings.Contains(log, "cachectl export") {
		t.Fatal("the error lacks the file or the advice")
	}

	cachectl(false, "has no journal", "export", file, t.TempDir())
	cachectl(true, "Exported 2 keys", "export", file, damaged)
	if err := os.Remove(filepath.Join(damaged, "journal", "MANIFEST")); err != nil {
		t.Fatal(err)
	}
	cachectl(false, "MANIFEST is missing; --skip-damaged", "export", file, damaged)
	cachectl(true, "Exported 2 keys", "export", file, damaged, "--skip-damaged")

	n.Dir = t.TempDir()
	n.Start()
	cachectl(true, "ready", "wait", "--timeout", readyTimeout.String())
	cachectl(true, "2 keys", "restore", file)
	if got := mustDo(t, n.Client(), "get", "b"); got != "2" {
		t.Errorf("b is %v", got)
	}
}
