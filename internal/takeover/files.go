package takeover

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ringcache/ringcache/internal/durable"
	"github.com/ringcache/ringcache/internal/transfer/aof"
)

// Names holds the settings that name Redis's files.
type Names struct {
	DBFilename     string `json:"dbfilename"`
	AppendDirname  string `json:"appenddirname"`
	AppendFilename string `json:"appendfilename"`
}

// Joined returns the names as one text, for control.Dir.WatchFiles.
func (n Names) Joined() string { return n.DBFilename + " " + n.AppendDirname + "/" + n.AppendFilename }

func (n Names) manifest(dir string) string {
	return filepath.Join(dir, n.AppendDirname, n.AppendFilename+aof.ManifestSuffix)
}

// Files holds the paths of the files that Redis would load from a directory. "" means that there is none.
type Files struct {
	RDB string
	AOF string // a manifest, or the single file of Redis 6
}

// Find looks for Redis's files in dir.
func Find(dir string, n Names) (f Files) {
	existing := func(elems ...string) string {
		path := filepath.Join(dir, filepath.Join(elems...))
		if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && info.IsDir() || IsStopper(path) {
			return ""
		}
		return path // if it is unreadable, the loading says so
	}
	f.RDB = existing(n.DBFilename)
	if f.AOF = existing(n.AppendDirname, n.AppendFilename+aof.ManifestSuffix); f.AOF == "" {
		f.AOF = existing(n.AppendFilename)
	}
	return f
}

// Path returns the path of one of the files, or "".
func (f Files) Path(which File) string { return [...]string{NoFile: "", RDB: f.RDB, AOF: f.AOF}[which] }

// HasManifest reports whether the append-only files have the layout of Redis 7 and later.
func (f Files) HasManifest() bool { return filepath.Ext(f.AOF) == aof.ManifestSuffix }

// AppendOnlyFiles returns the files that f.AOF stands for.
func (f Files) AppendOnlyFiles() ([]string, error) {
	if f.HasManifest() {
		return aof.ReadManifest(f.AOF)
	}
	return []string{f.AOF}, nil
}

// AOFInUse reports whether a running server has the append-only files open. It is false if the system does not say.
func (f Files) AOFInUse() bool {
	paths, _ := f.AppendOnlyFiles()
	return f.AOF != "" && slices.ContainsFunc(paths, hasWriter)
}

// fingerprint identifies the contents of one of the files, also after a copy, without reading much. An RDB file has its
// time at the start and its checksum at the end, and an append-only file grows.
func (f Files) fingerprint(which File) string {
	const sampleBytes = 4096
	paths, sum := []string{f.Path(which)}, sha256.New()
	if which == AOF {
		listed, _ := f.AppendOnlyFiles() // a damaged manifest still has a fingerprint
		paths = append(paths, listed...)
	}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		if file, err := os.Open(path); err == nil {
			fmt.Fprintln(sum, info.Size())
			_, _ = io.Copy(sum, io.NewSectionReader(file, 0, sampleBytes))
			_, _ = io.Copy(sum, io.NewSectionReader(file, max(0, info.Size()-sampleBytes), sampleBytes))
			_ = file.Close()
		}
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// SameRDB reports whether two paths have the same RDB file, or copies of one.
func SameRDB(a, b string) bool {
	return Files{RDB: a}.fingerprint(RDB) == Files{RDB: b}.fingerprint(RDB)
}

// supersededInfix is in the name of each file or directory that SetAside has renamed.
const supersededInfix = ".superseded-"

// SetAside durably renames a file or directory, so that neither Redis nor a backup job takes it for current. The new
// name has the time of its last change.
func SetAside(path string) (renamed string, err error) { return renameAside(path, path) }

func renameAside(path, stem string) (renamed string, err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return "", err
	}
	base := stem + supersededInfix + info.ModTime().UTC().Format("20060102T150405Z")
	renamed = base
	for n := 2; exists(renamed); n++ {
		renamed = fmt.Sprint(base, "-", n)
	}
	if err := os.Rename(path, renamed); err != nil {
		return "", err
	}
	return renamed, durable.SyncDir(filepath.Dir(path))
}

// WriteAside durably stores data under the name that SetAside would give to path.
func WriteAside(path string, data []byte) (string, error) {
	if err := durable.WriteFile(path+".tmp", data); err != nil {
		return "", err
	}
	return renameAside(path+".tmp", path)
}

// SetAOFAside applies SetAside to the append-only files in dir, in both layouts, and returns their new paths. It
// removes a stopper, and fails with [ErrInUse] rather than take the files from a running server.
func SetAOFAside(dir string, n Names) (renamed []string, _ error) {
	for f := Find(dir, n); f.AOF != ""; f = Find(dir, n) {
		if f.AOFInUse() {
			return renamed, ErrInUse
		}
		to, err := "", fs.ErrInvalid
		if folder := filepath.Dir(f.AOF); f.HasManifest() && folder != filepath.Clean(dir) {
			to, err = SetAside(folder)
		}
		if err != nil { // a mount point cannot be renamed, but without its manifest it holds no data set either
			to, err = SetAside(f.AOF)
		}
		if err != nil {
			return renamed, err
		}
		renamed = append(renamed, to)
	}
	return renamed, removeStoppers(dir, n)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// writeReadable durably creates a file that all may read, because Redis and the node may run as different users.
func writeReadable(path, text string) error {
	if err := durable.WriteFile(path, []byte(text)); err != nil {
		return err
	}
	return errors.Join(os.Chmod(path, 0o644), durable.SyncDir(filepath.Dir(path)))
}
