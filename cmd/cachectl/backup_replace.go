package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/durable"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

const (
	// A backup does not delete one with over shrinkFactor times its data.
	shrinkFactor = 10
	// rejectedSuffix names the last backup that --keep has refused. A schedule that nobody watches thus still saves the
	// current keys.
	rejectedSuffix = ".rejected"
)

// shrinkFlags are those that backup and export share.
type shrinkFlags struct {
	Strict      bool `env:"RINGCACHE_STRICT" help:"Fail, and leave the older file in place, if the new one has no keys or under a tenth of its data."`
	AllowShrink bool `help:"Delete the older file even then. Takes precedence over --strict."`
}

// replacePolicy says what happens to an older file of a backup's name.
type replacePolicy struct {
	keep int // generations; 0 neither adds nor deletes any
	shrinkFlags
}

// save writes the backup that r describes, and sets r.Bytes.
func (p replacePolicy) save(e *env, out backupFile, b io.WriterTo, r *backupReport) error {
	content := func(w io.Writer) (err error) {
		r.Bytes, err = b.WriteTo(contextWriter{e.ctx, w})
		return err
	}
	if out.stream != nil {
		if r.Keys == 0 && !p.AllowShrink {
			r.warner(e)(errors.New("the backup has no keys"))
		}
		return out.stream(content)
	}
	partial, err := writePartial(out.path, content)
	if err != nil {
		return err
	}
	defer os.Remove(partial)
	switch shrink := p.checkShrink(e.ctx, out.path, r); {
	case e.ctx.Err() != nil:
		return e.ctx.Err()
	case shrink != nil && (p.Strict || p.keep > 0):
		return p.reject(partial, out.path, shrink, r)
	case shrink != nil:
		return replaceLarger(partial, out.path, shrink, r, r.warner(e))
	case p.keep == 0:
		return durable.Rename(partial, out.path)
	}
	if _, err := addGeneration(out.path, out.path, os.Link); err != nil {
		return fmt.Errorf("keep the previous backup: %w", err)
	}
	if err := durable.Rename(partial, out.path); err != nil {
		return err
	}
	_ = os.Remove(out.path + rejectedSuffix) // there is usually none
	if err := pruneGenerations(out.path, p.keep, r.Bytes, r.warner(e)); err != nil {
		return fmt.Errorf("the backup is complete, but older ones could not be deleted: %w", err)
	}
	return nil
}

// reject returns the error for a backup in partial that may not replace path, for the reason shrink.
func (p replacePolicy) reject(partial, path string, shrink error, r *backupReport) error {
	err := fmt.Errorf("%s was not replaced, because %w; restore it if data was lost, or else add --allow-shrink", path, shrink)
	if rejected := path + rejectedSuffix; p.keep > 0 && r.Keys > 0 && durable.Rename(partial, rejected) == nil {
		return fmt.Errorf("%w; the new backup is in %s", err, rejected)
	}
	return err
}

// replaceLarger renames partial to path, and keeps the older file, for the reason shrink.
func replaceLarger(partial, path string, shrink error, r *backupReport, warn func(error)) (err error) {
	if r.Displaced, err = displace(path); err != nil {
		return fmt.Errorf("keep the previous backup: %w", err)
	}
	warn(fmt.Errorf("the previous backup stays as %s, because %w; restore it if data was lost, or else delete it", r.Displaced, shrink))
	if err := durable.Rename(partial, path); err != nil {
		return err
	}
	if err := pruneDisplaced(path, warn); err != nil {
		warn(fmt.Errorf("older displaced backups could not be deleted: %w", err))
	}
	return nil
}

// checkShrink fails if the new backup r suggests that the cluster has lost the data in the file at path. Keys that have
// expired since do not count.
func (p replacePolicy) checkShrink(ctx context.Context, path string, r *backupReport) error {
	isDrop := func(from int64) bool { return from > 0 && r.Keys == 0 || from > shrinkFactor*r.Bytes }
	info, err := os.Stat(path)
	switch {
	case p.AllowShrink, errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil, !isDrop(info.Size()):
		return err
	}
	old, err := countFile(ctx, path)
	keys, bytes := old.Keys+old.Skipped.Unsupported, old.Bytes
	if old.Skipped.Unsupported > 0 { // their size is unknown
		bytes = info.Size()
	}
	switch {
	case isDrop(bytes):
		return fmt.Errorf("it has %s (%s) and the new backup only %s", counted(int(keys), "key"), bytesText(info.Size()), r.contents())
	case err != nil && !errors.Is(err, rdbfile.ErrNotRDB) && !errors.Is(err, rdbfile.ErrTruncated):
		return fmt.Errorf("it may have far more data than the new backup (%w)", err)
	}
	return nil
}

// countFile counts what a restore of path would load, up to the first error.
func countFile(ctx context.Context, path string) (transfer.Counts, error) {
	f, err := transfer.OpenFile(path)
	if err != nil {
		return transfer.Counts{}, err
	}
	defer f.Close()
	im := transfer.Import{SkipUnsupported: true, SpoolDir: filepath.Dir(path)}
	err = im.Run(ctx, f)
	return im.Counts(), err
}
