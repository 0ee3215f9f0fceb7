package boot

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	takeoverLogInterval = 5 * time.Second
	journalPollInterval = 10 * time.Millisecond
)

var errTakeoverStopped = errors.New("the node was stopped while it was loading Redis's files")

// takeoverHost holds the parts of the node that a takeover uses.
type takeoverHost struct {
	server   *node.Server
	control  *control.Plane
	disk     *persistence.Manager
	keyspace *store.Keyspace
	settings *config.Store
	shutdown <-chan struct{} // signalled by SHUTDOWN
}

// run loads the planned file, if any. After an error, the node must stop.
func (t *fileLoad) run(signalled context.Context, h takeoverHost) error {
	if !t.active.Load() {
		return nil
	}
	ctx, cancel := context.WithCancelCause(signalled)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-h.shutdown:
			cancel(errTakeoverStopped)
		case <-h.control.Failed():
			cancel(h.control.Err())
		case <-ctx.Done():
		}
	})
	err := t.loadAll(ctx, h)
	t.close()
	cancel(err)
	watcher.Wait()
	switch {
	case signalled.Err() != nil, errors.Is(context.Cause(ctx), errTakeoverStopped):
		t.log.Warn("stopping before Redis's files are served; the next start continues")
		return errTakeoverStopped
	case errors.Is(err, errDiskTooSmall):
		return fmt.Errorf("cannot take over Redis's files, which are unchanged: %w", err)
	case err != nil:
		return fmt.Errorf("cannot take over Redis's files, which are unchanged: %w. Remove the cause and start again, or move "+
			"them out of %s to start empty; `cachectl import` can then leave keys out", context.Cause(ctx), t.dir)
	}
	t.active.Store(false)
	t.apply(h.server, h.settings.Load)
	return nil
}

func (t *fileLoad) loadAll(ctx context.Context, h takeoverHost) error {
	select {
	case <-h.control.Ready():
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if len(h.control.Map().Nodes) > 1 { // a cluster has invited this node, which has therefore never loaded anything
		return t.loadNothing("this node has joined a cluster")
	}
	target := transfer.NewTarget(node.InProcessAddr, h.server.InProcess(), new(client.Status))
	if t.plan.Action == takeover.Restore {
		return t.restore(ctx, h, target)
	}
	if t.plan.Action == takeover.Repeat {
		t.log.Warn("an earlier start has not finished loading Redis's files; discarding what it has loaded")
	}
	if t.source == nil && t.plan.File != takeover.NoFile {
		if _, err := t.check(ctx, t.dir); err != nil {
			return err
		}
	}
	if t.facts.HasRun {
		if err := t.clear(ctx, h, target); err != nil {
			return err
		}
	}
	if t.source != nil {
		if err := t.load(ctx, h, target, t.source); err != nil {
			return err
		}
	}
	if err := t.persist(ctx, h); err != nil {
		return err
	}
	return t.finish(h.control.AppendOnly())
}

func (t *fileLoad) loadNothing(why string) error {
	t.plan, t.unloaded = takeover.Plan{}, nil
	t.warnUnloaded(why)
	return t.record.Note(t.files, true).Write(t.dir)
}

// restore loads the node's own file. The node has run without that file's keys before, so it also starts if the file is
// damaged. Its functions are newer than the file's.
func (t *fileLoad) restore(ctx context.Context, h takeoverHost, target *transfer.Target) error {
	if _, err := t.check(ctx, t.dir); ctx.Err() != nil {
		return context.Cause(ctx)
	} else if err != nil {
		return t.loadNothing(fmt.Sprintf("it cannot be read (%v)", err))
	}
	if h.control.AppendOnly() { // a journal with some of the keys must not pass for the newer copy
		if err := (takeover.Record{Unfinished: true, Origin: t.record.Origin}).Write(t.dir); err != nil {
			return err
		}
	}
	if err := t.load(ctx, h, target, keysOnly{t.source}); err != nil {
		return err
	}
	if err := t.persist(ctx, h); err != nil {
		return err
	}
	return t.record.Write(t.dir)
}

// keysOnly is a source without its functions.
type keysOnly struct{ transfer.Source }

func (s keysOnly) Next(ctx context.Context, p *transfer.Permit) (*transfer.Entry, error) {
	for {
		if e, err := s.Source.Next(ctx, p); err != nil || e.Kind != rdbfile.Function {
			return e, err
		}
	}
}

// clear deletes the keys of an unfinished start, and the node's functions. No journal has those, so it sets them aside.
func (t *fileLoad) clear(ctx context.Context, h takeoverHost, target *transfer.Target) error {
	const emptyDumpBytes = 10 // a version and a checksum
	c, err := client.Dial(ctx, node.InProcessAddr, h.server.InProcess())
	if err != nil {
		return err
	}
	defer c.Close()
	dump, err := c.Do(ctx, "FUNCTION", "DUMP")
	if err != nil {
		return err
	}
	if len(dump.Str) > emptyDumpBytes {
		path, err := takeover.WriteAside(filepath.Join(t.dir, "functions"), []byte(dump.Str))
		if err != nil {
			return err
		}
		t.log.Warn("the functions of Redis's files replace those of this node, which are set aside for FUNCTION RESTORE", "file", path)
	}
	return target.Flush(ctx, transfer.Filter{})
}

func (t *fileLoad) load(ctx context.Context, h takeoverHost, target *transfer.Target, source transfer.Source) error {
	began := time.Now()
	t.log.Info("loading Redis's keys; clients get LOADING until then", "file", t.path())
	im := &transfer.Import{Target: target, SpoolDir: t.dir}
	progress := clock.Every(takeoverLogInterval, func() {
		done, total := source.Progress()
		t.log.Info("still loading Redis's keys", "keys", im.Counts().Keys, "percent", 100*done/max(total, done, 1))
	})
	err := im.Run(ctx, source)
	if progress.Stop(); err != nil {
		return err
	}
	c := im.Counts()
	if len(c.Modules) > 0 {
		t.log.Warn("the metadata of modules was left out", "modules", strings.Join(c.Modules, ","))
	}
	t.log.Info("loaded Redis's keys", "file", t.path(), "keys", c.Keys, "expired", c.Skipped.Expired, "libraries", c.Functions,
		"took", time.Since(began).Round(time.Millisecond))
	now := h.settings.Load()
	if limit := int64(now.MaxMemory); limit > 0 && h.keyspace.OverMemory(limit) {
		t.log.Warn("Redis's keys exceed maxmemory, so this node will now evict some or refuse writes; Redis's files keep all",
			"used", humanize.Bytes(h.keyspace.MemoryUsed()), "maxmemory", humanize.Bytes(limit), "policy", now.Policy())
	}
	return nil
}

// persist returns when the keys are in the journal, if there is to be one.
func (t *fileLoad) persist(ctx context.Context, h takeoverHost) error {
	if t.startsJournal() && !h.control.AppendOnly() {
		t.log.Info("turning appendonly on, so that a restart keeps the keys; `CONFIG SET appendonly no` turns it off")
		if err := h.control.SetSetting(ctx, "appendonly", "yes"); err != nil {
			return fmt.Errorf("turn appendonly on: %w", err)
		}
	}
	for h.control.AppendOnly() && !h.disk.Journal().Sync(ctx) { // it fails until the first snapshot is complete
		if j := h.server.Journal(); j.State == client.JournalFailed {
			return fmt.Errorf("write the journal: %s", j.Problem)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(journalPollInterval):
		}
	}
	return nil
}

// finish records the loaded file before it renames the append-only files, so that a kill in between loses neither.
func (t *fileLoad) finish(hasJournal bool) error {
	if t.plan.File == takeover.NoFile {
		return t.loadNothing(t.plan.Reason)
	}
	origin := takeover.OriginOf(t.files, t.plan.File, redisNames(t.cfg), t.record.Origin)
	done, err := takeover.Finish(t.dir, redisNames(t.cfg), t.plan.File, origin)
	if err != nil {
		return err
	}
	paths := []string{t.files.AOF}
	if hasJournal && (t.files.AOF != "" || t.cfg.ChoseAOF) {
		paths = t.supersedeAOF()
	}
	for _, path := range paths {
		if t.plan.File != takeover.AOF {
			t.warnOf(path, t.plan.Reason)
		}
	}
	return done.Note(t.files, true).Write(t.dir) // they are new if they return
}
