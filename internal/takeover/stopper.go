package takeover

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/durable"
)

// Without its append-only files, a Redis with appendonly yes would start empty. A stopper makes it exit instead: it is
// an append-only file with an unknown command, which Redis shows in its log. A backup job must fail rather than copy
// it, so it has the layout that the replaced server has not used:
//
//   - After Redis 7, it is the file appendfilename. Redis takes that for the file of an earlier version, and first
//     moves it into a new appenddirname.
//   - After Redis 6, it lies in appenddirname, with a manifest. A dangling link takes the name appendfilename, so
//     that Redis 6 cannot open that. A directory would swallow a backup that is copied to that name.
const stopperCommand = "ringcache has newer keys: run cachectl handback on this directory"

const stopperLink = stopperCommand + "/nothing"

var stopperText = fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", len(stopperCommand), stopperCommand)

// ErrInUse means that a server is still writing the append-only files.
var ErrInUse = errors.New("another process has them open for writing")

// Supersede is [SetAOFAside], but leaves a stopper, even if there were no files.
func Supersede(dir string, n Names) (renamed []string, err error) {
	former := Find(dir, n).AOF
	if renamed, err = SetAOFAside(dir, n); err != nil {
		return renamed, err
	}
	single, folder := filepath.Join(dir, n.AppendFilename), filepath.Join(dir, n.AppendDirname)
	if former != single {
		return renamed, writeReadable(single, stopperText)
	}
	return renamed, errors.Join(
		os.Symlink(stopperLink, single),
		os.MkdirAll(folder, 0o755),
		writeReadable(filepath.Join(folder, n.AppendFilename), stopperText),
		writeReadable(n.manifest(dir), fmt.Sprintf("file %q seq 1 type b\n", n.AppendFilename)),
		durable.SyncDir(dir),
	)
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
	if target, _ := os.Readlink(single); target == stopperLink || IsStopper(single) {
		err = errors.Join(err, os.Remove(single))
	}
	return err
}
