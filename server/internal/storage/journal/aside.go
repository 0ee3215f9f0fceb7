package journal

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/durable"
)

const (
	// A journal that is set aside gets a subdirectory with this prefix, the time of its last write, and the reason.
	asidePrefix, asideTimeFormat = "aside-", "20060102T150405.000Z"
	// asideTemp is that subdirectory until it is complete. Its files are all still in the journal.
	asideTemp = "aside.new"
)

// SetAside implements FS with hard links, which take no time and no space. That is safe because later records go to
// a new segment. The path depends only on the files, so a crash loop sets them aside once.
func (d Dir) SetAside(names []string, why Reason) (path string, err error) {
	var written time.Time
	for _, name := range names {
		info, err := os.Stat(d.path(name))
		if err != nil {
			return "", err
		}
		if isSegment(name) && info.ModTime().After(written) {
			written = info.ModTime()
		}
	}
	path = d.path(asidePrefix + written.UTC().Format(asideTimeFormat) + "-" + string(why))
	for ; exists(path); path += "+" {
		if Dir(path).hasSegmentsOf(d, names) {
			return path, d.Sync()
		}
	}
	temp := Dir(d.path(asideTemp))
	if err := errors.Join(os.RemoveAll(string(temp)), os.Mkdir(string(temp), 0o700)); err != nil {
		return "", err
	}
	for _, name := range names {
		if os.Link(d.path(name), temp.path(name)) == nil {
			continue
		}
		if err := d.copyTo(temp, name); err != nil { // some network file systems have no links
			return "", errors.Join(err, os.RemoveAll(string(temp)))
		}
	}
	if err := temp.Sync(); err != nil {
		return "", err
	}
	return path, durable.Rename(string(temp), path)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// hasSegmentsOf reports whether d has the segments among names with the same sizes as other.
func (d Dir) hasSegmentsOf(other Dir, names []string) bool {
	for _, name := range names {
		ours, err := os.Stat(d.path(name))
		theirs, otherErr := os.Stat(other.path(name))
		if isSegment(name) && (errors.Join(err, otherErr) != nil || ours.Size() != theirs.Size()) {
			return false
		}
	}
	return true
}

func (d Dir) copyTo(to Dir, name string) error {
	in, err := os.Open(d.path(name))
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to.path(name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) // never truncate a link
	if err != nil {
		return err
	}
	return durable.Fill(out, func(w io.Writer) error {
		_, err := io.Copy(w, in)
		return err
	})
}

// ListAside returns the paths of the journals that were set aside, oldest first, and their total size. It omits what it
// cannot read.
func (d Dir) ListAside() (paths []string, bytes int64) {
	names, _ := d.List()
	for _, name := range names {
		if !strings.HasPrefix(name, asidePrefix) {
			continue
		}
		path, err := filepath.Abs(d.path(name))
		if err != nil {
			continue
		}
		paths = append(paths, path)
		entries, _ := os.ReadDir(path)
		for _, e := range entries {
			if info, err := e.Info(); err == nil {
				bytes += info.Size()
			}
		}
	}
	return paths, bytes
}
