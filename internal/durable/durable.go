// Package durable writes and renames files so that the change survives a power failure.
//
// A file's content is durable once the file is synced, and its name once its directory is synced. Only [Replace] and
// [Rename] do the latter themselves. Errors are those of package os, so errors.Is finds an errno such as ENOSPC.
//
// The journal changes its files through its own interface instead, behind which tests simulate a disk.
package durable

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
)

// Replace atomically replaces the file at path, or creates it, with one that has data and that only its owner can read.
// It replaces a symbolic link instead of following it. A crash may leave a file named path.new-NUMBER behind. After an
// error, path has its old content, unless only the sync of the directory has failed.
func Replace(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".new-")
	if err != nil {
		return err
	}
	if err = fillWith(f, data); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		_ = os.Remove(f.Name())
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// Rename renames a file or directory, and syncs the directory of the new name. The content must already be synced.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(to))
}

// SyncDir makes the names in a directory durable: those that were created, renamed or removed.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return cmp.Or(dir.Sync(), dir.Close())
}

// WriteFile writes a file in place, and syncs its content. A new file has the mode 0600.
func WriteFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return fillWith(f, data)
}

// Fill lets content write to f, and syncs f if that succeeds. It always closes f, and returns the first error. It is
// for callers that choose a file's name, mode or owner themselves.
func Fill(f *os.File, content func(io.Writer) error) error {
	err := content(f)
	if err == nil {
		err = f.Sync()
	}
	return cmp.Or(err, f.Close())
}

func fillWith(f *os.File, data []byte) error {
	return Fill(f, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}
