package dumpfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/durable"
	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer/backup"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

const (
	// partialName is the file that becomes the RDB file. No setting can have this name.
	partialName = ".ringcache-save.partial"
	// newFileMode is that of Redis's files, less the umask, because backup jobs often run as another user.
	newFileMode = 0o644
	// syncEvery is how many bytes are written between two syncs, so that the journal's syncs do not wait for more.
	syncEvery = 8 << 20
	// keptInfix is in the name of each old file that a save has kept.
	keptInfix = ".kept-"
	// maxKeptFiles limits those files in a directory. Any of them may be a last copy, so a further save fails instead
	// of deleting the oldest.
	maxKeptFiles = 5
)

// oldFile describes the file that a save replaces.
type oldFile struct {
	fs.FileInfo      // nil if there is none
	own         bool // see takeover.IsLastSave
	isKept      bool // an earlier save has kept a copy, as when one backup is restored again and again
}

// inspect fails for a file that is no RDB file, because something else may need it.
func inspect(path string) (old oldFile, err error) {
	switch old.FileInfo, err = os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return oldFile{}, nil
	case err != nil:
		return oldFile{}, err
	case !old.Mode().IsRegular():
		return oldFile{}, fmt.Errorf("%s is not a regular file: move it away, or change dbfilename", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return oldFile{}, err
	}
	defer f.Close()
	if old.Size() > 0 && !rdbfile.HasMagic(f) {
		return oldFile{}, fmt.Errorf("%s is not an RDB file: move it away, or change dbfilename", path)
	}
	old.own = takeover.IsLastSave(path)
	old.isKept = slices.ContainsFunc(keptFiles(filepath.Dir(path)), func(kept string) bool { return kept != path && takeover.SameRDB(kept, path) })
	return old, nil
}

func (old oldFile) size() int64 {
	if old.FileInfo == nil {
		return 0
	}
	return old.Size()
}

func (old oldFile) hasUniqueData() bool { return old.size() > 0 && !old.isKept }

// replacedBytes returns the disk space that a save frees, which is none if it keeps the old file.
func (old oldFile) replacedBytes(keep bool) int64 {
	if keep {
		return 0
	}
	return old.size()
}

// mayBeLastCopy reports whether the old file must outlive a new one. A process's first file is far smaller if the node
// has restarted without its keys.
func (old oldFile) mayBeLastCopy(first bool, size, keys int64) bool {
	if !old.hasUniqueData() {
		return false
	}
	shrinks := size < old.Size()/2 || keys == 0 && size < old.Size()
	return !old.own || first && shrinks
}

// write replaces the file atomically with a new snapshot. first says that this process has written none yet.
func (s *Saver) write(ctx context.Context, c *Config, first bool) error {
	old, err := inspect(c.path()) // before the cluster does any work
	if err == nil && old.hasUniqueData() && !old.own {
		err = checkMayKeep(c.Dir)
	}
	if err != nil {
		return err
	}
	if s.opt.Journal != nil {
		var release func()
		ctx, release = s.opt.Journal.Borrow(ctx, cmp.Or(old.size(), s.lastSize), old.replacedBytes(!old.own))
		defer release()
	}
	if err = s.replace(ctx, c, first); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// replace is write, once it has its disk space.
func (s *Saver) replace(ctx context.Context, c *Config, first bool) error {
	b, result, err := s.capture(ctx, c.Dir, false, true)
	if err != nil {
		return err
	}
	defer s.discard(b)
	partial, size := filepath.Join(c.Dir, partialName), b.Size()
	s.lastSize = size
	defer os.Remove(partial)
	if err := s.writePartial(ctx, partial, b); err != nil {
		return err
	}
	b.Close() // the temporary files must not count against the new one
	if err := s.record(c); err != nil {
		return err
	}
	err = takeover.CommitSave(partial, c.path(), func() error {
		old, err := inspect(c.path())
		if err != nil {
			return err
		}
		if old.FileInfo != nil {
			_ = os.Chmod(partial, old.Mode().Perm()) // some file systems have no modes
		}
		keep := old.mayBeLastCopy(first, size, result.Keys)
		if freed := old.replacedBytes(keep); size > freed { // the difference is never returned to the journal
			if err := s.checkSpace(c.Dir, -freed, false); err != nil {
				return err
			}
		}
		if keep {
			return s.replaceAndKeep(partial, c.path(), old.ModTime())
		}
		return os.Rename(partial, c.path())
	})
	if err != nil {
		return err
	}
	s.opt.Logger.Info("wrote the RDB file", "file", c.path(), "keys", result.Keys, "bytes", size)
	return s.record(c)
}

func (s *Saver) writePartial(ctx context.Context, path string, b *backup.Backup) error {
	_ = os.Remove(path) // otherwise OpenFile fails
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, newFileMode)
	if err != nil {
		return err
	}
	check := func(bytes int64) error { return cmp.Or(ctx.Err(), b.CheckSpace(bytes)) }
	return durable.Fill(f, func(io.Writer) error {
		_, err := b.WriteTo(&syncingWriter{file: f, check: check})
		return err
	})
}

type syncingWriter struct {
	file     *os.File
	check    func(bytes int64) error
	unsynced int
}

func (w *syncingWriter) Write(p []byte) (n int, err error) {
	if err = w.check(int64(len(p))); err != nil {
		return 0, err
	}
	n, err = w.file.Write(p)
	if w.unsynced += n; err == nil && w.unsynced >= syncEvery {
		w.unsynced, err = 0, w.file.Sync()
	}
	return n, err
}

// keptFiles returns the paths of those in dir, of every dbfilename, which a client may change.
func keptFiles(dir string) (paths []string) {
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		if strings.Contains(f.Name(), keptInfix) {
			paths = append(paths, filepath.Join(dir, f.Name()))
		}
	}
	return paths
}

// checkMayKeep fails if dir has maxKeptFiles.
func checkMayKeep(dir string) error {
	if n := len(keptFiles(dir)); n >= maxKeptFiles {
		return fmt.Errorf("the existing file may be the last copy of its keys, and %d older ones are kept already: move or delete %s",
			n, filepath.Join(dir, "*"+keptInfix+"*"))
	}
	return nil
}

// replaceAndKeep renames partial to path, and gives the old file a name with the time of its last write.
func (s *Saver) replaceAndKeep(partial, path string, written time.Time) error {
	if err := checkMayKeep(filepath.Dir(path)); err != nil {
		return err
	}
	base := path + keptInfix + written.UTC().Format("20060102T150405Z")
	kept := base
	for n := 2; exists(kept); n++ {
		kept = fmt.Sprint(base, "-", n)
	}
	undo := func() { _ = os.Remove(kept) }
	if os.Link(path, kept) != nil { // without a hard link, path is missing for a moment
		if err := os.Rename(path, kept); err != nil {
			return err
		}
		undo = func() { _ = os.Rename(kept, path) }
	}
	err := durable.SyncDir(filepath.Dir(path))
	if err == nil {
		err = os.Rename(partial, path)
	}
	if err != nil {
		undo()
		return err
	}
	s.opt.Logger.Warn("kept the old RDB file under another name; "+
		"if the cluster lacks its keys, load it with cachectl import, and otherwise delete it", "file", kept)
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
