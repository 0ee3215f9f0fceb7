package durable

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantFile(t *testing.T, path, content string, mode fs.FileMode) {
	t.Helper()
	got, err := os.ReadFile(path)
	must(t, err)
	info, err := os.Lstat(path)
	must(t, err)
	if string(got) != content || info.Mode() != mode {
		t.Errorf("%s has %q and the mode %v, want %q and %v", path, got, info.Mode(), content, mode)
	}
}

func wantEntries(t *testing.T, dir string, n int) {
	t.Helper()
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != n {
		t.Errorf("the directory has %v (%v), want %d entries", entries, err, n)
	}
}

func TestReplace(t *testing.T) {
	dir := t.TempDir()
	path, link := filepath.Join(dir, "file"), filepath.Join(dir, "link")
	must(t, Replace(path, []byte("the first")))
	must(t, os.Chmod(path, 0o644))
	must(t, Replace(path, []byte("second")))
	must(t, os.Symlink(path, link))
	must(t, Replace(link, []byte("third")))
	wantFile(t, path, "second", 0o600)
	wantFile(t, link, "third", 0o600)
	wantEntries(t, dir, 2)
}

func TestFailedReplaceLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "directory")
	must(t, os.Mkdir(path, 0o700))
	if Replace(path, []byte("text")) == nil {
		t.Error("a file has replaced a directory")
	}
	wantEntries(t, dir, 1)
}

func TestWriteFileAndRename(t *testing.T) {
	from, to := filepath.Join(t.TempDir(), "from"), filepath.Join(t.TempDir(), "to")
	must(t, WriteFile(from, []byte("the first")))
	must(t, WriteFile(from, []byte("second")))
	must(t, Rename(from, to))
	wantFile(t, to, "second", 0o600)
	for _, err := range []error{Rename(from, to), SyncDir(from), WriteFile(filepath.Join(from, "x"), nil)} {
		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("got %v for a missing path", err)
		}
	}
}

func TestFillClosesAfterError(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	must(t, err)
	err = Fill(f, func(io.Writer) error { return io.ErrShortWrite })
	if closeErr := f.Close(); err != io.ErrShortWrite || !errors.Is(closeErr, fs.ErrClosed) {
		t.Errorf("Fill returned %v, and a later Close %v", err, closeErr)
	}
}
