package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

const (
	// A backup does not replace one with over shrinkFactor times its data.
	shrinkFactor = 10
	// rejectedSuffix names the last such backup. A schedule that nobody watches thus still saves the current keys.
	rejectedSuffix = ".rejected"
)

// replacePolicy says what happens to an older file of a backup's name.
type replacePolicy struct {
	keep        int // generations; 0 neither adds nor deletes any
	allowShrink bool
}

// save writes the backup that r describes, and sets r.Bytes.
func (p replacePolicy) save(e *env, out backupFile, b io.WriterTo, r *backupReport) error {
	content := func(w io.Writer) (err error) {
		r.Bytes, err = b.WriteTo(contextWriter{e.ctx, w})
		return err
	}
	if out.stream != nil {
		if r.Keys == 0 && !p.allowShrink {
			r.warner(e)(errors.New("the backup has no keys"))
		}
		return out.stream(content)
	}
	partial, err := writePartial(out.path, content)
	if err != nil {
		return err
	}
	defer os.Remove(partial)
	if err := p.checkShrink(e.ctx, out.path, r); err != nil {
		if rejected := out.path + rejectedSuffix; p.keep > 0 && r.Keys > 0 && renameDurably(partial, rejected) == nil {
			return fmt.Errorf("%w; the new backup is in %s", err, rejected)
		}
		return err
	}
	if p.keep == 0 {
		return renameDurably(partial, out.path)
	}
	if err := addGeneration(out.path, os.Link); err != nil {
		return fmt.Errorf("keep the previous backup: %w", err)
	}
	if err := renameDurably(partial, out.path); err != nil {
		return err
	}
	_ = os.Remove(out.path + rejectedSuffix) // there is usually none
	if err := pruneGenerations(out.path, p.keep, r.Bytes, r.warner(e)); err != nil {
		return fmt.Errorf("the backup is complete, but older ones could not be deleted: %w", err)
	}
	return nil
}

// checkShrink fails if the new backup r suggests that the cluster has lost the data in the file at path. Keys that have
// expired since do not count.
func (p replacePolicy) checkShrink(ctx context.Context, path string, r *backupReport) error {
	isDrop := func(from int64) bool { return from > 0 && r.Keys == 0 || from > shrinkFactor*r.Bytes }
	info, err := os.Stat(path)
	switch {
	case p.allowShrink, errors.Is(err, fs.ErrNotExist):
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
		return fmt.Errorf("%s was not replaced, because it has %s (%s) and the new backup only %s; "+
			"restore it if data was lost, or else add --allow-shrink", path, counted(int(keys), "key"), bytesText(info.Size()), r.contents())
	case err != nil && !errors.Is(err, rdbfile.ErrNotRDB) && !errors.Is(err, rdbfile.ErrTruncated):
		return fmt.Errorf("%s was not replaced, because it may have far more data than the new backup (see --allow-shrink): %w", path, err)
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
