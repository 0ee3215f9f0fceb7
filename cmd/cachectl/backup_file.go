package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/ringcache/ringcache/internal/durable"
	"github.com/ringcache/ringcache/internal/transfer"
)

const (
	partialPattern = ".ringcache-backup-*.partial"
	// abandonedAfter is how long after its last write a partial file counts as that of a killed backup.
	abandonedAfter = time.Hour
)

// backupFile is where a backup goes: a regular file, or else a stream.
type backupFile struct {
	path, dir string
	stream    func(content func(io.Writer) error) error
}

// findBackupFile checks the destination before the cluster does any work.
func findBackupFile(path string, stdout io.Writer) (backupFile, error) {
	if path == transfer.Stdin {
		return backupFile{stream: func(content func(io.Writer) error) error { return content(stdout) }}, nil
	}
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return backupFile{}, err
	case info.IsDir():
		return backupFile{}, fmt.Errorf("%s is a directory: name a file", path)
	case !info.Mode().IsRegular(): // a pipe or a device must not be replaced
		return backupFile{stream: func(content func(io.Writer) error) error { return writeInPlace(path, content) }}, nil
	default:
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return backupFile{}, err
		}
	}
	removeAbandoned(filepath.Dir(path))
	probe, err := createPartial(path)
	if err != nil {
		return backupFile{}, err
	}
	return backupFile{path: path, dir: filepath.Dir(path)}, cmp.Or(probe.Close(), os.Remove(probe.Name()))
}

// removeAbandoned deletes the partial files of killed backups, as far as it may.
func removeAbandoned(dir string) {
	names, _ := fs.Glob(os.DirFS(dir), partialPattern) // the pattern is valid
	for _, name := range names {
		path := filepath.Join(dir, name)
		if info, err := os.Lstat(path); err == nil && time.Since(info.ModTime()) > abandonedAfter {
			_ = os.Remove(path)
		}
	}
}

// isOpenAs reports whether path names the pipe or device behind stdout.
func isOpenAs(path string, stdout io.Writer) bool {
	if o, ok := stdout.(*output); ok {
		stdout = o.w
	}
	f, _ := stdout.(*os.File)
	open, openErr := f.Stat() // fails for nil
	named, err := os.Stat(path)
	return cmp.Or(openErr, err) == nil && !named.Mode().IsRegular() && os.SameFile(open, named)
}

func writeInPlace(path string, content func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return cmp.Or(content(f), f.Close())
}

// createPartial creates a file with mode 0600 in the directory of path.
func createPartial(path string) (*os.File, error) {
	f, err := os.CreateTemp(filepath.Dir(path), partialPattern)
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("cannot write %s: %w", path, failure.Err)
	}
	return f, err
}

// writePartial returns the name of a complete and synced file that can replace path.
func writePartial(path string, content func(io.Writer) error) (string, error) {
	f, err := createPartial(path)
	if err != nil {
		return "", err
	}
	if err = durable.Fill(f, content); err != nil {
		_ = os.Remove(f.Name())
	}
	return f.Name(), err
}

// writeAtomically replaces path once the content is complete and synced.
func writeAtomically(path string, content func(io.Writer) error) error {
	partial, err := writePartial(path, content)
	if err != nil {
		return err
	}
	defer os.Remove(partial)
	return durable.Rename(partial, path)
}
