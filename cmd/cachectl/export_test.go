package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server"
)

// A node's Raft store is damaged, and later its journal too. The advice in each error gets the keys back.
func TestExportFromDamagedDirectory(t *testing.T) {
	testenv.SkipUnderRace(t, "an export is sequential")
	testenv.CheckOnly(t, "it starts three nodes")
	cfg := server.Config{Port: server.FreePort, Dir: testenv.FastDir(t), Settings: map[string]string{"appendonly": "yes"}}
	n, err := server.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	realServer{t, n.Addr()}.do("MSET", "a", "1", "b", "2")
	if err := errors.Join(n.Shutdown(t.Context()), os.Truncate(filepath.Join(cfg.Dir, "raft.db"), int64(3*os.Getpagesize()))); err != nil {
		t.Fatal(err)
	}
	if _, err = server.Start(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "raft.db") || !strings.Contains(err.Error(), "cachectl export") {
		t.Fatalf("the start returns %v", err)
	}

	target, path := startTarget(t), olderBackup(t)
	export := "export " + path + " "
	target.runs(export+t.TempDir(), "has no journal", "exit 1")
	holdsOnly(t, path, "older")
	target.runs(export+cfg.Dir, "Exported 2 keys", "exit 0")
	if err := os.Remove(filepath.Join(cfg.Dir, "journal", "MANIFEST")); err != nil {
		t.Fatal(err)
	}
	target.runs(export+cfg.Dir, "MANIFEST is missing", "--skip-damaged", "exit 1")
	target.runs(export+cfg.Dir+" --skip-damaged", "Exported 2 keys", "exit 0")
	target.runs("restore "+path, "exit 0")
	if got := target.do("INCR", "b").Int; got != 3 {
		t.Errorf("b is %d after an increment", got)
	}
}
