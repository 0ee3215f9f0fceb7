package takeover

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// A handback has put the journal's keys into Redis's files, so those are never older, whichever version has run last.
// Its mark is a file of its own, because root may write it, and the node must still be able to read its other files.
const handbackName = "handback.json"

// handbackMark identifies the journal. Its manifest changes whenever a node opens it.
func handbackMark(dir string) string {
	manifest, _ := os.ReadFile(filepath.Join(dir, "journal", "MANIFEST"))
	return fmt.Sprintf(`{"journal":"%x"}`, sha256.Sum256(manifest))
}

// MarkHandback makes all files count as new at the next start. It must follow the last of them.
func MarkHandback(dir string) error {
	path := filepath.Join(dir, handbackName)
	if err := errors.Join(ClearHandback(dir), writeSynced(path, []byte(handbackMark(dir)))); err != nil {
		return err
	}
	return errors.Join(os.Chmod(path, 0o644), syncDir(dir))
}

// HandedBack reports whether no node has opened the journal since MarkHandback.
func HandedBack(dir string) bool { return string(readReceipt(dir, handbackName)) == handbackMark(dir) }

// ClearHandback removes the mark.
func ClearHandback(dir string) error {
	if err := os.Remove(filepath.Join(dir, handbackName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
