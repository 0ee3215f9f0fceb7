package boot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/aof"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
)

type rewindingSource interface {
	transfer.Source
	io.Closer
	Rewind() error
}

// errDiskTooSmall is not the fault of the files.
var errDiskTooSmall = errors.New("the disk is too small")

// checkFirst makes the checks that must precede any change of the directory. Otherwise the file is checked while
// clients get LOADING, because health checks expect an open port.
func (t *fileLoad) checkFirst(ctx context.Context) error {
	if t.plan.File == takeover.AOF && t.besideRedis {
		return fmt.Errorf("cannot take over %s, because a running server still writes to it: stop that one first, or choose another --dir", t.path())
	}
	if err := t.checkNotShard(); err != nil || !t.displacesJournal() {
		return err
	}
	if _, err := t.check(ctx, t.dir); err != nil {
		return fmt.Errorf("cannot load %s, which is newer than this node's last write: %w. "+
			"Nothing has changed: to go on with the keys of the journal, move that file away", t.path(), err)
	}
	return nil
}

func (t *fileLoad) checkNotShard() error {
	takesOver := t.plan.Action == takeover.Adopt || !t.facts.HasRun && t.isAlone()
	if !takesOver || t.cfg.DeclinedCluster {
		return nil
	}
	path := t.cfg.ClusterConfigFile
	if !filepath.IsAbs(path) {
		path = filepath.Join(t.dir, path)
	}
	return takeover.CheckNotShard(path)
}

// fileReport is the result of a check.
type fileReport struct {
	transfer.Counts
	needed, free int64 // bytes of the disk; needed is 0 without a journal
}

// check opens t.source, and makes sure that the node can hold all its keys. It cannot look into a pipe.
func (t *fileLoad) check(ctx context.Context, spoolDir string) (r fileReport, err error) {
	if t.source, err = t.open(ctx, spoolDir); err != nil || !isRegular(t.path()) {
		return r, err
	}
	sizer := new(persistence.Sizer)
	im := &transfer.Import{SpoolDir: spoolDir, Inspector: sizer}
	if err := im.Run(ctx, t.source); err != nil {
		return r, err
	}
	r.Counts = im.Counts()
	if t.startsJournal() {
		free, total := journal.Dir(t.dir).Space()
		r.free, r.needed = free, persistence.SpaceNeeded(sizer.Size(), total)
		if total > 0 && r.needed > free+t.partialBytes() {
			return r, fmt.Errorf("%w: the journal of these keys needs %s free in %s, which has %s; enlarge it, or import the keys "+
				"into a node with more space", errDiskTooSmall, humanize.Bytes(r.needed), absolute(t.dir), humanize.Bytes(free))
		}
	}
	return r, t.source.Rewind()
}

// partialBytes returns the size of an unfinished start's journal, which the next compaction frees.
func (t *fileLoad) partialBytes() (bytes int64) {
	if t.plan.Action != takeover.Repeat {
		return 0
	}
	segments, _ := filepath.Glob(filepath.Join(journalPath(t.dir), "*.segment"))
	for _, path := range segments {
		if info, err := os.Stat(path); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// startsJournal reports whether the takeover turns the journal on. Redis saves unless it is told not to.
func (t *fileLoad) startsJournal() bool {
	declined := t.cfg.NoSave && t.cfg.AppendOnly != config.Yes
	return t.plan.Action != takeover.Restore && t.plan.File != takeover.NoFile && !declined
}

func (t *fileLoad) open(ctx context.Context, spoolDir string) (rewindingSource, error) {
	if t.plan.File == takeover.RDB {
		file, err := transfer.OpenFile(t.path())
		if err != nil {
			return nil, err
		}
		return file, nil
	}
	paths, err := t.files.AppendOnlyFiles()
	if err != nil {
		return nil, err
	}
	var renames []aof.Rename // Redis writes a renamed command under its new name
	for _, r := range t.cfg.Renames {
		renames = append(renames, aof.Rename(r))
	}
	source, err := aof.Open(ctx, t.path(), paths, spoolDir, renames...)
	switch {
	case err != nil:
		return nil, err
	case source.TornTail == nil:
	case t.cfg.AOFLoadTruncated != config.Yes:
		return nil, errors.Join(fmt.Errorf("%w, and aof-load-truncated is no", source.TornTail), source.Close())
	default:
		t.log.Warn("loading the writes before a truncated end, because aof-load-truncated is yes", "err", source.TornTail)
	}
	return source, nil
}

// close frees the source, and may be repeated.
func (t *fileLoad) close() {
	if t.source != nil {
		_ = t.source.Close() // it was only read
		t.source = nil
	}
}

// dryRun says what a start would load, and which settings would mean something else than to Redis. It fails if the
// takeover would. It changes nothing in the data directory, so Redis may be running there.
func dryRun(ctx context.Context, cfg *config.Config, out io.Writer) error {
	t, err := planLoad(slog.New(slog.DiscardHandler), cfg, journal.Dir(journalPath(cfg.DataDir())))
	if err != nil {
		return err
	}
	defer t.close()
	for _, note := range cfg.Notes {
		if note.Level >= slog.LevelWarn {
			fmt.Fprintln(out, "warning:", note.Text)
		} else {
			fmt.Fprintln(out, "note:", note.Text)
		}
	}
	if text := cfg.SaveWarning(cfg.AppendOnly == config.Yes || t.facts.HasJournal); text != "" {
		fmt.Fprintln(out, "warning:", text)
	}
	for _, path := range t.foreign() {
		fmt.Fprintf(out, "warning: %q would not be loaded, because %s\n", absolute(path), t.plan.Reason)
	}
	if _, err := newCommandTable(cfg); err != nil {
		return err
	}
	if err := t.checkNotShard(); err != nil {
		return err
	}
	if t.plan.File == takeover.NoFile {
		fmt.Fprintf(out, "a start would load no file of Redis from %q\n", absolute(t.dir))
		return nil
	}
	r, err := t.check(ctx, "")
	if err != nil && t.plan.Action == takeover.Restore {
		fmt.Fprintf(out, "warning: the node would start empty, because it cannot read %q: %v\n", absolute(t.path()), err)
		return nil
	} else if err != nil {
		return fmt.Errorf("a start could not load %s: %w", absolute(t.path()), err)
	}
	t.describe(out, &r)
	return nil
}

func (t *fileLoad) describe(out io.Writer, r *fileReport) {
	if limit := int64(t.cfg.MaxMemory); limit > 0 && r.Memory > limit {
		fmt.Fprintf(out, "warning: the keys exceed maxmemory, which is %s, so the node would evict some or refuse writes\n", humanize.Bytes(limit))
	}
	if len(r.Modules) > 0 {
		fmt.Fprintf(out, "warning: the metadata of these modules would be left out: %q\n", r.Modules)
	}
	fmt.Fprintf(out, "a start would load %d keys from %q, in about %s of memory\n", r.Keys, absolute(t.path()), humanize.Bytes(r.Memory))
	if t.displacesJournal() {
		fmt.Fprintln(out, "it would set the journal aside, and no longer serve that journal's keys")
	}
	if r.needed > 0 {
		fmt.Fprintf(out, "its journal needs %s of the disk, and %s are free\n", humanize.Bytes(r.needed), humanize.Bytes(r.free))
	}
	if t.files.AOF != "" && t.startsJournal() {
		fmt.Fprintln(out, "it would rename the append-only files, so a backup job that copies them must change")
	}
}
