package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/transfer"
)

// backupFile is where a backup goes.
type backupFile struct {
	dir   string // "" unless it is a regular file
	write func(content func(io.Writer) error) error
}

// findBackupFile checks the destination before the cluster does any work.
func findBackupFile(path string, stdout io.Writer) (backupFile, error) {
	if path == transfer.Stdin {
		return backupFile{write: func(content func(io.Writer) error) error { return content(stdout) }}, nil
	}
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return backupFile{}, err
	case info.IsDir():
		return backupFile{}, fmt.Errorf("%s is a directory: name a file", path)
	case !info.Mode().IsRegular(): // a pipe or a device must not be replaced
		return backupFile{write: func(content func(io.Writer) error) error { return writeInPlace(path, content) }}, nil
	default:
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return backupFile{}, err
		}
	}
	probe, err := createPartial(path)
	if err != nil {
		return backupFile{}, err
	}
	out := backupFile{dir: filepath.Dir(path), write: func(content func(io.Writer) error) error { return writeAtomically(path, content) }}
	return out, cmp.Or(probe.Close(), os.Remove(probe.Name()))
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

// createPartial creates a file with mode 0600 beside path.
func createPartial(path string) (*os.File, error) {
	f, err := os.CreateTemp(filepath.Dir(path), ".ringcache-backup-*.partial")
	if failure, ok := errors.AsType[*fs.PathError](err); ok {
		return nil, fmt.Errorf("cannot write %s: %w", path, failure.Err)
	}
	return f, err
}

// writeAtomically replaces path once the content is complete and synced.
func writeAtomically(path string, content func(io.Writer) error) error {
	f, err := createPartial(path)
	if err != nil {
		return err
	}
	if err = content(f); err == nil {
		err = f.Sync()
	}
	if err = cmp.Or(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return cmp.Or(dir.Sync(), dir.Close())
}
