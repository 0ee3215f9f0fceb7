package takeover

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Without its append-only files, a Redis with appendonly yes would start empty. A stopper makes it exit instead:
// a file of the name appendfilename, with an unknown command that Redis shows in its log. Redis 7 takes it for the file
// of an earlier version, and first moves it into a new appenddirname.

const stopperCommand = "ringcache has newer keys: run cachectl handback on this directory"

var stopperText = fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", len(stopperCommand), stopperCommand)

// ErrInUse means that a server is still writing the append-only files.
var ErrInUse = errors.New("another process has them open for writing")

// Supersede is [SetAOFAside], but leaves a stopper in the place of the files.
func Supersede(dir string, n Names) (renamed []string, err error) {
	if renamed, err = SetAOFAside(dir, n); err != nil || len(renamed) == 0 {
		return renamed, err
	}
	path := filepath.Join(dir, n.AppendFilename)
	if err = writeSynced(path, []byte(stopperText)); err == nil {
		err = os.Chmod(path, 0o644) // Redis may run as another user
	}
	return renamed, errors.Join(err, syncDir(dir))
}

// IsStopper reports whether path is the file of a stopper, or a manifest that lists only such a file.
func IsStopper(path string) bool {
	if f := (Files{AOF: path}); f.HasManifest() {
		listed, _ := f.AppendOnlyFiles()
		if len(listed) != 1 {
			return false
		}
		path = listed[0]
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() != int64(len(stopperText)) {
		return false
	}
	text, _ := os.ReadFile(path)
	return string(text) == stopperText
}

func removeStoppers(dir string, n Names) (err error) {
	single, folder := filepath.Join(dir, n.AppendFilename), filepath.Join(dir, n.AppendDirname)
	if manifest := n.manifest(dir); IsStopper(manifest) {
		err = errors.Join(os.Remove(manifest), os.Remove(filepath.Join(folder, n.AppendFilename)))
		_ = os.Remove(folder) // unless it has other files, or is a mount point
	}
	if IsStopper(single) {
		err = errors.Join(err, os.Remove(single))
	}
	return err
}
