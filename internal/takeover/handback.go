package takeover

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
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

// handbackMark has short hashes of the state after a handback.
type handbackMark struct {
	Journal string `json:"journal"` // of its manifest, which changes whenever a node opens it
	AOF     string `json:"aof"`
}

func markOf(dir string, f Files) handbackMark {
	const digits = 32 // so that readReceipt reads all
	sum := sha256.New()
	if manifest, err := os.Open(filepath.Join(dir, "journal", "MANIFEST")); err == nil {
		_, _ = io.CopyN(sum, manifest, maxManifestBytes)
		_ = manifest.Close()
	}
	return handbackMark{hex.EncodeToString(sum.Sum(nil))[:digits], f.fingerprint(AOF)[:digits]}
}

// MarkHandback makes the next start load the files, as the first one does. It must follow the last of them.
func MarkHandback(dir string, n Names) error {
	text, _ := json.Marshal(markOf(dir, Find(dir, n))) // strings cannot fail
	return errors.Join(ClearHandback(dir), writeReadable(filepath.Join(dir, handbackName), string(text)))
}

// HandedBack reports whether no node has opened the journal since MarkHandback, and if so, whether the append-only
// files are still as they were then.
func HandedBack(dir string, f Files) (handedBack, sameAOF bool) {
	var then handbackMark
	if json.Unmarshal(readReceipt(dir, handbackName), &then) != nil {
		return false, false
	}
	now := markOf(dir, f)
	return then.Journal == now.Journal, then == now
}

// ClearHandback removes the mark.
func ClearHandback(dir string) error {
	if err := os.Remove(filepath.Join(dir, handbackName)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
