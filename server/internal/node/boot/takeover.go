package boot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/humanize"
	redisdir "github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/aof"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A new node that starts alone takes over the files that Redis has left in its directory: it imports them through an
// in-process connection. Until the keys are loaded and in the journal, clients get LOADING, no other node can join, and
// maxmemory does not apply. A record in the data directory makes the next start repeat an unfinished takeover.

const (
	takeoverLogInterval = 5 * time.Second
	journalPollInterval = 10 * time.Millisecond
)

var (
	errTakeoverStopped = errors.New("the node was stopped while it was loading Redis's files")
	errTakingOver      = errors.New("that node is loading Redis's files, and admits other nodes afterwards")
)

// takeover is the state of one start.
type takeover struct {
	log    *slog.Logger
	cfg    *config.Config // at the start
	dir    string
	files  redisFiles
	record takeoverRecord // as an earlier start has left it
	source string         // the file to load, or ""

	unloaded []string // the files that it has warned of, by absolute path
	inMemory bool     // no journal and no other node has the keys of an earlier start

	active   atomic.Bool
	applying sync.Mutex // orders changes of the server's settings
}

// takeoverHost holds the parts of the node that a takeover uses.
type takeoverHost struct {
	server   *node.Server
	control  *control.Plane
	disk     *persistence.Manager
	keyspace *store.Keyspace
	settings *config.Store
	shutdown <-chan struct{} // signalled by SHUTDOWN
}

// planTakeover decides whether to load Redis's files, and warns of those that it leaves. It must precede the first
// write of cluster state, so that a killed takeover is never mistaken for a finished one.
func planTakeover(log *slog.Logger, cfg *config.Config, dir *control.Dir) (_ *takeover, err error) {
	t := &takeover{log: log, cfg: cfg, dir: dir.Path(), files: findRedisFiles(cfg, dir.Path())}
	if t.record, err = readTakeoverRecord(t.dir); err != nil {
		return nil, err
	}
	journals, _ := os.ReadDir(journalPath(t.dir))
	hasState := dir.ClusterID() != "" || dir.FormerNodeID() != "" || len(journals) > 0
	resumes := hasState && t.record.Unfinished && dir.BeganTakeover()
	switch source := t.files.choose(cfg); {
	case resumes, !hasState && len(cfg.Join) == 0 && source != "":
		t.source = source
		t.active.Store(true)
		if err = dir.BeginTakeover(); err == nil {
			err = takeoverRecord{Unfinished: true}.write(t.dir)
		}
	case t.record.Unfinished: // an older version may have served clients since, so the keys must stay
		err = takeoverRecord{}.write(t.dir)
	}
	switch alone := len(cfg.Join) == 0 && !dir.HasPeers(); {
	case t.active.Load(), !hasState && alone:
		t.warnUnloaded(t.others(), "appendonly is not set to yes")
	case !hasState:
		t.warnUnloaded(t.files, "this node joins a cluster")
	case alone && len(journals) == 0:
		t.inMemory = true
		t.warnUnloaded(t.files, "this node has run before, and without appendonly yes it restarts empty")
	default:
		t.warnUnloaded(t.files, "this node has run before")
	}
	if cfg.Dir == "" {
		t.warnUnloaded(findRedisFiles(cfg, "."), "--dir does not name the current directory")
	}
	return t, err
}

// others returns the files that the source does not supersede.
func (t *takeover) others() redisFiles {
	if t.source == t.files.aof && t.source != "" {
		return redisFiles{}
	}
	return redisFiles{aof: t.files.aof}
}

// warnUnloaded names the files, except those whose keys the cluster has had, and has kept across this start.
func (t *takeover) warnUnloaded(f redisFiles, why string) {
	for _, path := range []string{f.aof, f.rdb} {
		if path == "" || !t.inMemory && t.hasHad(f, path) {
			continue
		}
		path = absolute(path)
		t.unloaded = append(t.unloaded, path)
		t.log.Warn("not loading a file of Redis, because "+why+"; import its keys with the command, or move the file away",
			"file", path, "command", "cachectl import --merge '"+strings.ReplaceAll(path, "'", `'\''`)+"'")
	}
}

// hasHad reports whether the node has loaded or written one of the files.
func (t *takeover) hasHad(f redisFiles, path string) bool {
	return slices.Contains(t.record.Loaded, f.fingerprint(path)) || redisdir.IsLastSave(path)
}

// rdbPath returns the absolute path at which SAVE replaces a file.
func (t *takeover) rdbPath() string { return absolute(filepath.Join(t.dir, t.cfg.DBFilename)) }

// rdbMayBeStale reports whether the RDB file is an earlier state of the node's keys. One that was loaded just now is
// current, and one that was never loaded is for the operator to import.
func (t *takeover) rdbMayBeStale() bool {
	return t.files.rdb != t.source && !slices.Contains(t.unloaded, t.rdbPath())
}

func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil {
		return full
	}
	return path
}

func (t *takeover) refuseJoin() error {
	if t.active.Load() {
		return errTakingOver
	}
	return nil
}

// clientSettings lifts the limits that would refuse or evict keys during the takeover, as Redis does while it loads.
func (t *takeover) clientSettings(c *config.Config) node.Settings {
	set := clientSettings(c)
	if t.active.Load() {
		set.Loading, set.MaxMemory, set.MinReplicas = true, 0, 0
	}
	return set
}

// apply gives the server the settings that current returns.
func (t *takeover) apply(s *node.Server, current func() *config.Config) {
	t.applying.Lock()
	defer t.applying.Unlock()
	s.Apply(t.clientSettings(current()))
}

// run does the planned takeover, if any. After an error, the node must stop.
func (t *takeover) run(signalled context.Context, h takeoverHost) error {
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
	cancel(err)
	watcher.Wait()
	switch {
	case signalled.Err() != nil, errors.Is(context.Cause(ctx), errTakeoverStopped):
		t.log.Warn("stopping before Redis's files are served; the next start continues")
		return errTakeoverStopped
	case err != nil:
		return fmt.Errorf("cannot take over Redis's files, which are unchanged: %w. Repair them and start again, or move "+
			"them out of %s to start empty; `cachectl import` can then leave keys out", context.Cause(ctx), t.dir)
	}
	t.active.Store(false)
	t.apply(h.server, h.settings.Load)
	return nil
}

func (t *takeover) loadAll(ctx context.Context, h takeoverHost) error {
	select {
	case <-h.control.Ready():
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if len(h.control.Map().Nodes) > 1 { // a cluster has invited this node, which has therefore never loaded anything
		t.warnUnloaded(t.files, "this node has joined a cluster")
		return takeoverRecord{}.write(t.dir)
	}
	target := transfer.NewTarget(node.InProcessAddr, h.server.InProcess(), new(client.Status))
	if t.record.Unfinished {
		t.log.Warn("an earlier start has not finished loading Redis's files; discarding what it has loaded")
		if err := target.Flush(ctx, transfer.Filter{}); err != nil {
			return err
		}
	}
	var done takeoverRecord
	if t.source != "" {
		for _, path := range slices.Compact([]string{t.source, t.files.rdb}) {
			if path != "" {
				done.Loaded = append(done.Loaded, t.files.fingerprint(path))
			}
		}
		if err := t.load(ctx, target); err != nil {
			return err
		}
		t.warnFull(h)
	}
	if err := t.persist(ctx, h); err != nil {
		return err
	}
	return done.write(t.dir)
}

type closingSource interface {
	transfer.Source
	io.Closer
}

func (t *takeover) open(ctx context.Context) (closingSource, error) {
	if t.source == t.files.rdb {
		return transfer.OpenFile(t.source)
	}
	paths, err := t.files.appendOnlyFiles()
	if err != nil {
		return nil, err
	}
	source, err := aof.Open(ctx, t.source, paths, t.dir)
	switch {
	case err != nil, source.TornTail == nil:
	case t.cfg.AOFLoadTruncated != config.Yes:
		return nil, errors.Join(fmt.Errorf("%w, and aof-load-truncated is no", source.TornTail), source.Close())
	default:
		t.log.Warn("loading the writes before a truncated end, because aof-load-truncated is yes", "err", source.TornTail)
	}
	return source, err
}

func (t *takeover) load(ctx context.Context, target *transfer.Target) error {
	began := time.Now()
	t.log.Info("loading Redis's keys; clients get LOADING until then", "file", t.source)
	source, err := t.open(ctx)
	if err != nil {
		return err
	}
	defer source.Close()
	im := &transfer.Import{Target: target, SpoolDir: t.dir}
	progress := clock.Every(takeoverLogInterval, func() {
		done, total := source.Progress()
		t.log.Info("still loading Redis's keys", "keys", im.Counts().Keys, "percent", 100*done/max(total, done, 1))
	})
	err = im.Run(ctx, source)
	if progress.Stop(); err != nil {
		return err
	}
	c := im.Counts()
	if len(c.Modules) > 0 {
		t.log.Warn("the metadata of modules was left out", "modules", strings.Join(c.Modules, ","))
	}
	t.log.Info("loaded Redis's keys", "file", t.source, "keys", c.Keys, "expired", c.Skipped.Expired, "libraries", c.Functions,
		"took", time.Since(began).Round(time.Millisecond))
	return nil
}

func (t *takeover) warnFull(h takeoverHost) {
	now := h.settings.Load()
	if limit := int64(now.MaxMemory); limit > 0 && h.keyspace.OverMemory(limit) {
		t.log.Warn("Redis's keys exceed maxmemory, so this node will now evict some or refuse writes; Redis's files keep all",
			"used", humanize.Bytes(h.keyspace.MemoryUsed()), "maxmemory", humanize.Bytes(limit), "policy", now.Policy())
	}
}

// persist returns when the keys are on disk, if they are to be. Redis saves unless it is told not to, and the files are
// loaded only once, so the journal takes their place.
func (t *takeover) persist(ctx context.Context, h takeoverHost) error {
	switch {
	case h.control.AppendOnly():
	case t.source == "":
		return nil
	case t.cfg.NoSave && t.cfg.AppendOnly != config.Yes:
		t.log.Warn(`the keys are only in memory because of save "", and a restart does not load Redis's files again; ` +
			"to keep the keys, run `CONFIG SET appendonly yes`")
		return nil
	default:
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
