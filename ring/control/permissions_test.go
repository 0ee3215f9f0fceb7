package control

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// modes calls see for everything inside the node's data directory.
func modes(t *testing.T, x *testNode, see func(path string, info fs.FileInfo)) {
	t.Helper()
	err := filepath.Walk(x.dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && path != x.dir {
			see(path, info)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestDirIsPrivate checks that other users cannot read the node's files, even those left by an older version in a
// world-readable directory.
func TestDirIsPrivate(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x := newTestNode(t)
		x.mustStart()
		ready(t, x)
		private := func(when string) {
			t.Helper()
			state := false
			modes(t, x, func(path string, info fs.FileInfo) {
				if info.Mode().Perm()&0o077 != 0 {
					t.Errorf("%s: %s is %s", when, path, info.Mode())
				}
				state = state || strings.HasSuffix(path, "state.bin")
			})
			if !state {
				t.Errorf("%s: there is no snapshot", when)
			}
		}
		if err := x.node.cons.Load().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		private("a new snapshot")

		x.stop()
		modes(t, x, func(path string, info fs.FileInfo) {
			mode := fs.FileMode(0o644)
			if info.IsDir() {
				mode = 0o755
			}
			if err := os.Chmod(path, mode); err != nil {
				t.Fatal(err)
			}
		})
		if err := os.Chmod(x.dir, 0o755); err != nil {
			t.Fatal(err)
		}
		x.mustStart()
		ready(t, x)
		private("a start on files that others could read")
		if info, err := os.Stat(x.dir); err != nil || info.Mode().Perm() != 0o755 {
			t.Errorf("the directory itself, which others may need, is %v, %v", info.Mode(), err)
		}
	})
}
