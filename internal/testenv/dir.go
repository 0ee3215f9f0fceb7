package testenv

import (
	"os"
	"testing"
)

// memoryDisk is where Linux mounts a tmpfs.
const memoryDisk = "/dev/shm"

// FastDir is t.TempDir for the data directories of nodes, in memory where the system allows it. While the go command
// links test binaries, an fsync on the same disk can take seconds, and a node whose Raft log waits that long is deposed.
func FastDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp(memoryDisk, "ringcache-test-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}
