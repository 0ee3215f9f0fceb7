package takeover

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// A handback has put the journal's keys into Redis's files, so those are never older, whichever version has run last.
// Its mark is a file of its own, because root may write it, and the node must still be able to read its other files.
const handbackName = "handback.json"

// maxManifestBytes is the journal's own limit.
const maxManifestBytes = 16 << 20

// handbackMark identifies the journal. Its manifest changes whenever a node opens it.
func handbackMark(dir string) string {
	sum := sha256.New()
	if manifest, err := os.Open(filepath.Join(dir, "journal", "MANIFEST")); err == nil {
		_, _ = io.CopyN(sum, manifest, maxManifestBytes)
		_ = manifest.Close()
	}
	return fmt.Sprintf(`{"journal":"%x"}`, sum.Sum(nil))
}

// MarkHandback makes all files count as new at the next start. It must follow the last of them.
func MarkHandback(dir string) error {
	return errors.Join(ClearHandback(dir), writeReadable(filepath.Join(dir, handbackName), handbackMark(dir)))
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
