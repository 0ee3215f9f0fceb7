package journal

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/ringcache/ringcache/internal/durable"
)

// FS is the directory of a journal. Tests use one that loses unsynced data.
type FS interface {
	// List returns the names of the files. A missing directory has none.
	List() ([]string, error)
	Open(name string) (File, error)
	// Create creates or truncates a file, and creates the directory if it is missing.
	Create(name string) (File, error)
	Rename(from, to string) error
	Remove(name string) error
	// SetAside durably keeps the named files elsewhere too, out of reach of the other methods, and returns where.
	SetAside(names []string, why Reason) (path string, err error)
	// ListAside returns where journals were set aside, and their total size.
	ListAside() (paths []string, bytes int64)
	// Space returns the free and total bytes of the disk, or zeros if they are unknown.
	Space() (free, total int64)
	// Sync makes the earlier calls of Create, Rename and Remove durable.
	Sync() error
}

// File is a file of an [FS]. Writes append.
type File interface {
	io.ReaderAt
	io.WriteCloser
	Size() (int64, error)
	// Preallocate appends n zeros, which the following writes overwrite.
	Preallocate(n int) error
	Sync() error
}

// DirName is the name of the journal's directory within a data directory.
const DirName = "journal"

// Dir is an [FS] in the operating system's file system. Only its owner can read it.
type Dir string

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// List implements FS.
func (d Dir) List() (names []string, err error) {
	entries, err := os.ReadDir(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}

// Open implements FS.
func (d Dir) Open(name string) (File, error) {
	f, err := os.Open(d.path(name))
	return osFile{f}, err
}

// Create implements FS.
func (d Dir) Create(name string) (File, error) {
	err := os.Mkdir(string(d), 0o700)
	if err == nil {
		err = Dir(filepath.Dir(string(d))).Sync()
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	f, err := os.OpenFile(d.path(name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	return osFile{f}, err
}

// Rename implements FS.
func (d Dir) Rename(from, to string) error { return os.Rename(d.path(from), d.path(to)) }

// Remove implements FS.
func (d Dir) Remove(name string) error { return os.Remove(d.path(name)) }

// Space implements FS.
func (d Dir) Space() (free, total int64) {
	var st syscall.Statfs_t
	if syscall.Statfs(string(d), &st) != nil {
		return 0, 0
	}
	const most = 1 << 60 // network file systems report up to 8 EB, which would overflow sums
	return int64(min(st.Bavail*uint64(st.Bsize), most)), int64(min(st.Blocks*uint64(st.Bsize), most))
}

// Sync implements FS.
func (d Dir) Sync() error { return durable.SyncDir(string(d)) }

type osFile struct{ *os.File }

// Preallocate writes zeros, because space from fallocate still needs a change of metadata at its first write. It writes
// single pages: Linux may cache a longer write as one unit, all of which each later sync would write again.
func (f osFile) Preallocate(n int) error {
	size, err := f.Size()
	zeros := make([]byte, os.Getpagesize())
	for at := 0; at < n && err == nil; at += len(zeros) {
		_, err = f.WriteAt(zeros[:min(len(zeros), n-at)], size+int64(at))
	}
	return err
}

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
