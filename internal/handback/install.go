package handback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/ringcache/ringcache/internal/durable"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer/aof"
)

const (
	// The new files have these names until all are complete. The second is a directory, or the single file of Redis 6.
	stagedRDB = ".ringcache-handback-rdb"
	stagedAOF = ".ringcache-handback-aof"
	// copyFactor is the free space, in sizes of the RDB file, from which the base of the append-only files is a copy of
	// that file. It leaves Redis the space for a save and a rewrite.
	copyFactor = 3
)

func (j *job) removeStaged() {
	_ = os.Remove(j.path(stagedRDB))
	_ = os.RemoveAll(j.path(stagedAOF))
}

// stage writes the new files under hidden names.
func (j *job) stage(ctx context.Context, withAOF bool) error {
	j.removeStaged() // of a run that was killed
	access := j.chooseAccess()
	err := access.create(j.path(stagedRDB), func(w io.Writer) error { return j.writeRDB(ctx, w) })
	switch {
	case err != nil, !withAOF, j.NoAppendOnly:
	case j.target.hasManifest():
		err = j.stageDirectory(access)
	default: // Redis appends to this file, so it cannot be a link
		err = access.copy(j.path(stagedRDB), j.path(stagedAOF))
	}
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("%w; nothing was changed: enlarge the disk, or move files named *.kept-* and *.superseded-* to another one", err)
	}
	if err == nil && access.denied {
		j.Warn(fmt.Errorf("could not give the new files to user %d: make sure that Redis can read and write them", access.uid))
	}
	return cmp.Or(err, ctx.Err(), j.step(nil))
}

// directoryFiles returns the names in a new append-only directory, with the manifest last.
func (t target) directoryFiles() (base, incr, manifest string) {
	name := t.names.AppendFilename
	return name + ".1.base.rdb", name + ".1.incr.aof", name + aof.ManifestSuffix
}

func (j *job) stageDirectory(access *access) error {
	base, incr, manifest := j.target.directoryFiles()
	text := fmt.Sprintf("file %s seq 1 type b\nfile %s seq 1 type i\n", manifestWord(base), manifestWord(incr))
	if err := access.mkdir(j.path(stagedAOF)); err != nil {
		return err
	}
	return cmp.Or(
		access.create(j.path(stagedAOF, incr), func(io.Writer) error { return nil }),
		access.create(j.path(stagedAOF, manifest), func(w io.Writer) error { _, err := io.WriteString(w, text); return err }),
		j.stageBase(access, j.path(stagedAOF, base)),
		durable.SyncDir(j.path(stagedAOF)),
	)
}

func manifestWord(name string) string {
	if quoted := strconv.Quote(name); quoted != `"`+name+`"` || strings.ContainsAny(name, " '") {
		return quoted
	}
	return name
}

// stageBase links the base to the RDB file only if space is short. Redis never writes into either file, but an operator
// who copies a backup over dump.rdb does, and would change both.
func (j *job) stageBase(access *access, path string) error {
	free := freeBytes
	if j.freeBytes != nil {
		free = j.freeBytes
	}
	if free(j.Dir) >= copyFactor*j.Bytes || os.Link(j.path(stagedRDB), path) != nil {
		return access.copy(j.path(stagedRDB), path)
	}
	j.Warn(fmt.Errorf("the disk has under %s free, so the base of the append-only files is a hard link to %s: "+
		"until Redis has saved, delete that file before you copy another one to its name", humanize.Bytes(copyFactor*j.Bytes), j.target.names.DBFilename))
	return nil
}

// freeBytes returns 0 if the file system does not say.
func freeBytes(dir string) int64 {
	var s syscall.Statfs_t
	_ = syscall.Statfs(dir, &s)
	return int64(s.Bavail) * int64(s.Bsize) //nolint:unconvert // the types differ between systems
}

// install gives the staged files their names. The outdated append-only files go first, because Redis prefers them.
func (j *job) install(withRDB, withAOF bool) error {
	if withAOF {
		renamed, err := takeover.SetAOFAside(j.Dir, j.target.names)
		j.SetAside = append(j.SetAside, renamed...)
		if err = j.step(err); err == nil && !j.NoAppendOnly {
			err = j.installAOF()
		}
		if err != nil {
			return err
		}
	}
	if !withRDB {
		return nil
	}
	path := j.path(j.target.names.DBFilename)
	hasAllOfLastSave := j.node.HasJournal && j.UnsupportedCount == 0 && !j.SkipDamaged
	if isRegular(path) && (!hasAllOfLastSave || !takeover.IsLastSave(path)) {
		if err := j.setAside(path); err != nil {
			return err
		}
	}
	return j.rename(j.path(stagedRDB), path)
}

func (j *job) installAOF() error {
	if !j.target.hasManifest() {
		return j.rename(j.path(stagedAOF), j.path(j.target.names.AppendFilename))
	}
	dir := j.path(j.target.names.AppendDirname)
	if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return j.rename(j.path(stagedAOF), dir)
	}
	// The directory is a mount point, or had no manifest. Redis would overwrite the files that remain in it.
	for _, path := range list(dir) {
		if name := filepath.Base(path); name == formerName(path) && strings.HasPrefix(name, j.target.names.AppendFilename+".") {
			if err := j.setAside(path); err != nil {
				return err
			}
		}
	}
	access, partial := j.chooseAccess(), filepath.Join(dir, stagedAOF)
	defer os.Remove(partial)
	base, incr, manifest := j.target.directoryFiles()
	for _, name := range []string{base, incr, manifest} {
		from, to := j.path(stagedAOF, name), filepath.Join(dir, name)
		err := j.rename(from, to)
		if errors.Is(err, syscall.EXDEV) {
			_ = os.Remove(partial) // of a run that was killed
			if err = access.copy(from, partial); err == nil {
				err = j.rename(partial, to)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (j *job) setAside(path string) error {
	renamed, err := takeover.SetAside(path)
	if renamed != "" {
		j.SetAside = append(j.SetAside, renamed)
	}
	if path == j.Source {
		j.Source = cmp.Or(renamed, path)
	}
	return j.step(err)
}

func (j *job) rename(from, to string) error { return j.step(durable.Rename(from, to)) }

// step ends a change of the directory whose result is err.
func (j *job) step(err error) error {
	if err == nil && j.afterStep != nil {
		return j.afterStep()
	}
	return err
}
