package control

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

func TestSyncParents(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	path := filepath.Join(root, "new", "node")
	if err := errors.Join(err, os.MkdirAll(path, 0o700)); err != nil {
		t.Fatal(err)
	}
	var synced []string
	err = syncParents(path, func(dir string) error {
		synced = append(synced, dir)
		return syscall.EACCES
	})
	if err != nil || !slices.Contains(synced, filepath.Dir(path)) || !slices.Contains(synced, root) {
		t.Errorf("synced %q: %v", synced, err)
	}
	if err := syncParents(path, func(string) error { return syscall.EIO }); !errors.Is(err, syscall.EIO) {
		t.Errorf("a failed sync returns %v", err)
	}
}
