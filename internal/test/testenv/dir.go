package testenv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
)

// memoryDisk is where Linux mounts a tmpfs.
const memoryDisk = "/dev/shm"

// dirPrefix is the format of a test directory's name prefix; %d is the PID of its creator.
const dirPrefix = "ringcache-test-%d-"

// removeOrphans frees the memory that killed test processes have left.
var removeOrphans = sync.OnceFunc(func() {
	entries, _ := os.ReadDir(memoryDisk) // there may be no such directory
	for _, e := range entries {
		var pid int
		if _, err := fmt.Sscanf(e.Name(), dirPrefix, &pid); err == nil && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			_ = os.RemoveAll(filepath.Join(memoryDisk, e.Name())) // another process may do the same
		}
	}
})

// FastDir is t.TempDir for the data directories of nodes, in memory where the system allows it. While the go command
// links test binaries, an fsync on the same disk can take seconds, and a node whose Raft log waits that long is
// deposed.
func FastDir(t testing.TB) string {
	t.Helper()
	removeOrphans()
	dir, err := os.MkdirTemp(memoryDisk, fmt.Sprintf(dirPrefix, os.Getpid()))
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
