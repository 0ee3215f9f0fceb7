package boot

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// Package takeover decides what a start loads. This file gathers its facts and prepares the directory,
// takeover_check.go reads the file once without loading it, and takeover_load.go imports it through an in-process
// connection. Until the keys are loaded and in the journal, clients get LOADING, no other node can join, and maxmemory
// does not apply. A record in the data directory makes the next start repeat an unfinished takeover.

var errTakingOver = errors.New("that node is loading Redis's files, and admits other nodes afterwards")

// fileLoad is the state of one start.
type fileLoad struct {
	log    *slog.Logger
	cfg    *config.Config // at the start
	dir    string
	disk   journal.FS
	files  takeover.Files
	record takeover.Record // as an earlier start has left it
	facts  takeover.Facts
	plan   takeover.Plan

	besideRedis bool // a running server has the append-only files open, so its files say nothing about the journal

	source   rewindingSource // nil until the file is checked
	unloaded []string        // the files that it has warned of, by absolute path

	active   atomic.Bool
	applying sync.Mutex // orders changes of the server's settings
}

func redisNames(cfg *config.Config) takeover.Names {
	return takeover.Names{DBFilename: cfg.DBFilename, AppendDirname: cfg.AppendDirname, AppendFilename: cfg.AppendFilename}
}

// planLoad changes nothing. The caller must close the result.
func planLoad(log *slog.Logger, cfg *config.Config, disk journal.FS) (_ *fileLoad, err error) {
	dir := cfg.DataDir()
	t := &fileLoad{log: log, cfg: cfg, dir: dir, disk: disk, files: takeover.Find(dir, redisNames(cfg))}
	t.besideRedis = t.files.AOFInUse()
	if t.record, err = takeover.ReadRecord(dir); err != nil {
		return nil, err
	}
	past, err := control.HistoryOf(dir)
	if err != nil {
		return nil, err
	}
	hasJournal, err := journal.Exists(disk)
	if err != nil {
		return nil, fmt.Errorf("cannot open %s: %w", journalPath(dir), err)
	}
	hasRun := past.HasRun || hasJournal
	watched := past.WatchedFiles == redisNames(cfg).Joined() && !t.besideRedis
	if !watched {
		t.record = t.record.Unwatched()
	}
	handedBack, sameAOF := takeover.HandedBack(dir, t.files)
	t.facts = takeover.Facts{
		Joins: len(cfg.Join) > 0, ChoseAOF: cfg.ChoseAOF, DeclinedAOF: cfg.DeclinedAOF, HasRules: cfg.Save != "", NoSave: cfg.NoSave,
		RDB: t.record.Standing(t.files, takeover.RDB), AOF: t.record.Standing(t.files, takeover.AOF),
		HasRun: hasRun, HasPeers: past.HasPeers, HasJournal: hasJournal, Watched: watched, HandedBack: handedBack,
		Unfinished: hasRun && t.record.Unfinished && past.BeganTakeover, // else an older version has run since
	}
	// A handback writes both kinds of files, and Redis may have kept only the RDB file current.
	redisUsesAOF := t.besideRedis || cfg.ChoseAOF && t.record.Origin.AppendOnly
	if sameAOF && !redisUsesAOF && t.files.AOF != "" && t.files.RDB != "" {
		t.facts.AOF = takeover.Older
	}
	t.plan = takeover.Decide(t.facts)
	return t, nil
}

func (t *fileLoad) path() string { return t.files.Path(t.plan.File) }

func (t *fileLoad) displacesJournal() bool {
	return t.plan.Action == takeover.Adopt && t.facts.HasJournal
}

// prepare records the plan, and warns of the files that it leaves. It must precede the first write of cluster state, so
// that a killed takeover is never mistaken for a finished one. A journal that it displaces must have been checked.
func (t *fileLoad) prepare(dir *control.Dir) (err error) {
	hasSuccessor := t.plan.Action == takeover.Leave && t.facts.HasJournal || t.plan.Action == takeover.Adopt && t.facts.HandedBack
	if hasSuccessor && t.plan.File != takeover.AOF && (t.facts.AOF == takeover.Loaded || t.facts.AOF == takeover.Older) {
		t.supersedeAOF()
	}
	if t.displacesJournal() {
		if err := dir.WatchFiles(redisNames(t.cfg).Joined()); err != nil { // a handback's mark ends with the journal
			return err
		}
		path, err := journal.Displace(t.disk)
		if err != nil {
			return fmt.Errorf("cannot set the journal aside: %w", err)
		}
		t.log.Warn("a file is newer than this node's last write, so its keys replace those of the journal, which is set aside; "+
			"cachectl export reads them", "file", t.path(), "journal", path)
	}
	switch t.plan.Action {
	case takeover.Adopt, takeover.Repeat:
		if err = dir.BeginTakeover(); err == nil {
			err = takeover.Record{Unfinished: true, Origin: t.record.Origin}.Write(t.dir)
		}
	case takeover.Restore:
		err = dir.BeginTakeover()
		fallthrough
	case takeover.Leave:
		t.warnUnloaded(t.plan.Reason)
		t.record = t.record.Note(t.files, !t.facts.Watched)
		err = errors.Join(err, t.record.Write(t.dir))
	}
	if err = errors.Join(err, takeover.ClearHandback(t.dir)); err != nil {
		return err
	}
	if t.cfg.Dir == "" {
		here := takeover.Find(".", redisNames(t.cfg))
		t.warnOf(here.AOF, "--dir does not name the current directory")
		t.warnOf(here.RDB, "--dir does not name the current directory")
	}
	t.active.Store(t.plan.Action != takeover.Leave)
	if !t.isAlone() || t.besideRedis && t.plan.Action == takeover.Leave {
		return dir.WatchFiles("")
	}
	return dir.WatchFiles(redisNames(t.cfg).Joined())
}

// foreign returns the files whose keys the node has never had, and that it does not load.
func (t *fileLoad) foreign() (paths []string) {
	for _, f := range []struct {
		takeover.File
		takeover.Standing
	}{{takeover.AOF, t.facts.AOF}, {takeover.RDB, t.facts.RDB}} {
		restartsEmpty := t.plan.Action == takeover.Leave && t.isAlone() && !t.facts.HasJournal
		superseded := t.plan.File == f.File || t.plan.File == takeover.AOF
		if t.files.Path(f.File) != "" && !superseded && (f.IsForeign() || restartsEmpty) {
			paths = append(paths, t.files.Path(f.File))
		}
	}
	return paths
}

func (t *fileLoad) isAlone() bool { return !t.facts.Joins && !t.facts.HasPeers }

func (t *fileLoad) warnUnloaded(why string) {
	for _, path := range t.foreign() {
		t.warnOf(path, why)
		t.unloaded = append(t.unloaded, absolute(path))
	}
}

func (t *fileLoad) warnOf(path, why string) {
	if path != "" {
		t.log.Warn("not loading a file of Redis, because "+why+"; import its keys with the command, or move the file away",
			"file", absolute(path), "command", "cachectl import --merge '"+strings.ReplaceAll(absolute(path), "'", `'\''`)+"'")
	}
}

// supersedeAOF renames the append-only files, which no node keeps current, and returns their new paths.
func (t *fileLoad) supersedeAOF() []string {
	renamed, err := takeover.Supersede(t.dir, redisNames(t.cfg))
	for _, path := range renamed {
		t.log.Warn("renamed Redis's append-only files, because they get no further writes: back up with BGSAVE or cachectl backup instead, "+
			"and run cachectl handback before you return to Redis", "to", absolute(path))
	}
	if err != nil {
		t.log.Warn("this node does not write to Redis's append-only files, but cannot rename them: move them away once Redis has stopped", "file", t.files.AOF, "err", err)
		t.unloaded = append(t.unloaded, absolute(t.files.AOF))
	} else {
		t.files.AOF = ""
	}
	return renamed
}

// rdbPath returns the absolute path at which SAVE replaces a file.
func (t *fileLoad) rdbPath() string { return absolute(filepath.Join(t.dir, t.cfg.DBFilename)) }

// rdbMayBeStale reports whether the RDB file is an earlier state of the node's keys. One that was loaded just now is
// current, and one that was never loaded is for the operator to import.
func (t *fileLoad) rdbMayBeStale() bool {
	isForeign := t.plan.Action == takeover.Leave && t.facts.RDB.IsForeign()
	return t.plan.File != takeover.RDB && !isForeign
}

func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil {
		return full
	}
	return path
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func (t *fileLoad) refuseJoin() error {
	if t.active.Load() {
		return errTakingOver
	}
	return nil
}

// clientSettings lifts the limits that would refuse or evict keys during the takeover, as Redis does while it loads.
func (t *fileLoad) clientSettings(c *config.Config) node.Settings {
	set := clientSettings(c)
	if t.active.Load() {
		set.Loading, set.MaxMemory, set.MinReplicas = true, 0, 0
	}
	return set
}

// apply gives the server the settings that current returns.
func (t *fileLoad) apply(s *node.Server, current func() *config.Config) {
	t.applying.Lock()
	defer t.applying.Unlock()
	s.Apply(t.clientSettings(current()))
}
