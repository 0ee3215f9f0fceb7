package main

import (
	"fmt"
	"os"
	"testing"
)

func TestBackupToStdoutByName(t *testing.T) {
	cluster := startTarget(t)
	cluster.do("SET k v")
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	code := run(t.Context(), []string{"-a", cluster.addr, "backup", fmt.Sprint("/dev/fd/", w.Fd())}, w, t.Output(), false)
	if w.Close(); code != exitDone {
		t.Fatal("exit code", code)
	}
	cluster.imports(fmt.Sprint("--verify-only /dev/fd/", r.Fd()), "Verified 1 key", "exit 0")
}
