package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// SAVE, BGSAVE and BGREWRITEAOF all compact the journals, by a snapshot from memory. Unlike in Redis, an automatic
// compaction makes none of them fail: in a large cluster, one is nearly always running somewhere.
//
// On a node that uses an RDB file (rdbfile.go), SAVE also writes that. BGSAVE, LASTSAVE and the rdb_ fields of INFO are
// then about the file alone, as in Redis.

// SnapshotKind says which command requests a snapshot.
type SnapshotKind uint8

// The values of SnapshotKind. They are sent to other nodes.
const (
	SnapshotSave       SnapshotKind = iota // the caller waits for it
	SnapshotBackground                     // BGSAVE
	SnapshotRewrite                        // BGREWRITEAOF
)

// ErrNoPersistence is the reply to a request for a snapshot while appendonly is off.
const ErrNoPersistence = "ERR persistence is off: set 'appendonly yes' to keep keys on disk, or run 'cachectl backup FILE' to write an RDB file"

// Error replies, worded as in Redis.
const (
	errSaving    = "ERR Background save already in progress"
	errRewriting = "ERR Background append only file rewriting already in progress"
	errOtherJob  = "ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order to schedule a BGSAVE whenever possible."
)

func persistenceRows() []*command.Row {
	const flags = command.Admin | command.NoScript | command.NoAsyncLoading | command.Slow | command.AllNodes
	const note = "Needs `appendonly yes`, or an [RDB file](persistence.md#the-rdb-file), which has the whole cluster at either port."
	needs := command.Always(feature.Journal)
	peers := command.Fanout{QueriesPeersIf: func([][]byte, bool) bool { return true }}
	return []*command.Row{
		{
			Name: "save", Arity: 1, Flags: flags | command.NoMulti | command.Management, Needs: needs, Action: command.LoggedAs("save", 1),
			Group: "server", Since: "1.0.0", Complexity: "O(N) for N keys",
			Summary: "Writes the RDB file and compacts the journals, without blocking other clients.", Note: note,
			Route: command.Local, Fanout: peers, Fn: save,
		},
		{
			Name: "bgsave", Arity: -1, Flags: flags, Needs: needs, Action: command.LoggedAs("bgsave", 1),
			Group: "server", Since: "1.0.0", Complexity: "O(1)", Summary: "Writes the RDB file in the background, or else compacts the journals.", Note: note,
			History: [][2]string{{"3.2.2", "Accepts `SCHEDULE`."}},
			Params:  []command.Param{command.TokenParam("schedule", "SCHEDULE").AddedIn("3.2.2").Opt()},
			Route:   command.Local, Fanout: peers, Fn: bgsave,
		},
		{
			Name: "bgrewriteaof", Arity: 1, Flags: flags, Needs: needs, Action: command.LoggedAs("bgrewriteaof", 1),
			Group: "server", Since: "1.0.0", Complexity: "O(1)", Summary: "Compacts the journals in the background.", Note: "Needs `appendonly yes`.",
			Route: command.Local, Fanout: peers, Fn: bgrewriteaof,
		},
		{
			Name: "lastsave", Arity: 1, Flags: command.Loading | command.Stale | command.Fast | command.Slow | command.AllNodes,
			ACL: []string{"admin", "dangerous"}, Tips: []string{"nondeterministic_output"},
			Group: "server", Since: "1.0.0", Complexity: "O(1)", Summary: "Returns the Unix time of the last save, in seconds.",
			Note:  "Is about this node's RDB file, or else gives the oldest of all nodes' last compactions. A node without either counts with its start time.",
			Route: command.Local, Fanout: peers, Fn: lastsave,
		},
	}
}

// snapshotRefusal returns the error for any request for a snapshot, or "".
func snapshotRefusal(p *stats.Persistence) string {
	switch {
	case p.Loading.Active:
		return resp.ErrLoading
	case !p.Enabled:
		return ErrNoPersistence
	}
	return ""
}

// requestSnapshot replies with refusal, unless that is empty. Otherwise it requests a snapshot, and replies status.
func requestSnapshot(c *command.Ctx, kind SnapshotKind, refusal, status string) {
	if refusal != "" {
		c.Out.Error(refusal)
	} else if err := scopeOf(c).Snapshot(kind); err != nil {
		c.Out.Error(command.OneLine(err.Error()))
	} else {
		c.Out.Simple(status)
	}
}

func save(c *command.Ctx) {
	if err := saveAll(c, scopeOf(c)); err != nil {
		c.Out.Error(command.OneLine(err.Error()))
	} else {
		c.Out.OK()
	}
}

// saveAll writes the RDB file, and compacts the journals of a scope. A failure of one does not prevent the other.
func saveAll(c *command.Ctx, scope Scope) (err error) {
	p, file := scope.Persistence(), rdbFileOf(c)
	if refusal := snapshotRefusal(&p); refusal != "" && (file == nil || p.Loading.Active) {
		return errors.New(refusal)
	}
	if p.Enabled {
		err = scope.Snapshot(SnapshotSave)
	}
	if file != nil {
		if failed := file.SaveRDB(); failed != nil {
			err = cmp.Or(err, fmt.Errorf("ERR %w", failed))
		}
	}
	return err
}

func lastsave(c *command.Ctx) {
	if file := rdbStatusOf(c, false); file.InUse {
		c.Out.Int(file.Last.Unix())
	} else {
		c.Out.Int(scopeOf(c).Persistence().Snapshots.LastMilli / 1000)
	}
}

func bgsave(c *command.Ctx) {
	schedule := len(c.Args) == 2 && is(c.Args[1], "schedule")
	if len(c.Args) > 1 && !schedule {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	p := scopeOf(c).Persistence()
	busy, status := "", "Background saving started"
	if file := rdbFileOf(c); file != nil && !p.Loading.Active {
		if file.StartRDB() {
			c.Out.Simple(status)
		} else {
			c.Out.Error(errSaving)
		}
		return
	}
	switch s := &p.Snapshots; {
	case s.Saving:
		busy = errSaving
	case s.Running && schedule:
		status = "Background saving scheduled"
	case s.Rewriting:
		busy = errOtherJob
	}
	requestSnapshot(c, SnapshotBackground, cmp.Or(snapshotRefusal(&p), busy), status)
}

func bgrewriteaof(c *command.Ctx) {
	p := scopeOf(c).Persistence()
	busy, status := "", "Background append only file rewriting started"
	switch s := &p.Snapshots; {
	case s.Rewriting:
		busy = errRewriting
	case s.Running:
		status = "Background append only file rewriting scheduled"
	}
	requestSnapshot(c, SnapshotRewrite, cmp.Or(snapshotRefusal(&p), busy), status)
}

// saveForShutdown implements the options SAVE and NOSAVE of SHUTDOWN. It returns false if SAVE has failed.
func saveForShutdown(c *command.Ctx, o shutdownOptions) bool {
	if self := nodeOf(c).Scope(true); o.save {
		return self.Persistence().Loading.Active || saveAll(c, self) == nil
	}
	if file := rdbFileOf(c); file != nil {
		file.PrepareShutdown(o.nosave)
	}
	return true
}

// infoNamesPersistence reports whether an INFO call names the section, which then covers the same nodes as BGSAVE.
func infoNamesPersistence(args [][]byte) bool {
	return slices.ContainsFunc(args[1:], func(arg []byte) bool { return is(arg, "persistence") })
}

func infoPersistence(w *infoWriter, c *command.Ctx, s *stats.Snapshot) {
	p := s.Persistence
	if infoNamesPersistence(c.Args) && !isStandalone(c) {
		p = scopeOf(c).Persistence()
	}
	snap := &p.Snapshots
	w.title("Persistence")
	w.flag("loading", p.Loading.Active)
	w.int("async_loading", 0)
	saves := *snap
	if file := rdbStatusOf(c, !command.LocalOnly(c) && (infoNamesPersistence(c.Args) || isStandalone(c))); file.InUse {
		saves = fileSnapshots(&file)
	}
	infoSaves(w, &saves)
	w.int("rdb_last_cow_size", 0)
	w.flag("aof_enabled", p.Enabled)
	w.flag("aof_rewrite_in_progress", snap.Running)
	w.flag("aof_rewrite_scheduled", snap.Scheduled)
	w.secondsIf("aof_last_rewrite_time_sec", snap.Completed+snap.Failed > 0, snap.LastTook)
	w.secondsIf("aof_current_rewrite_time_sec", snap.Running, snap.RunningFor)
	w.status("aof_last_bgrewrite_status", snap.LastFailed)
	w.uint("aof_rewrites", snap.Completed+snap.Failed)
	w.status("aof_last_write_status", p.Problem != "")
	if p.Enabled {
		w.int("aof_current_size", p.Bytes)
		w.int("aof_base_size", p.BaseBytes)
		w.flag("aof_pending_rewrite", snap.Scheduled)
		w.int("aof_buffer_length", p.Buffered)
		w.int("aof_pending_bio_fsync", 0)
		w.uint("aof_delayed_fsync", p.Delays)
		w.int("aof_throttled_ms", p.Throttled.Milliseconds())
		w.int("aof_set_aside_size", p.AsideBytes)
	}
	if p.Loading.Active {
		infoLoading(w, &p.Loading, s.StartMilli)
	}
}

// fileSnapshots describes the saves of an RDB file as INFO needs them.
func fileSnapshots(f *stats.RDBFile) stats.JournalSnapshots {
	s := stats.JournalSnapshots{
		Running: f.Running, RunningFor: f.RunningFor, Completed: f.Saves, LastTook: f.LastTook, LastMilli: f.Last.UnixMilli(), Changes: f.Changes,
	}
	if f.Problem != "" {
		s.LastFailed, s.Failed = true, 1
	}
	return s
}

func infoSaves(w *infoWriter, snap *stats.JournalSnapshots) {
	w.uint("rdb_changes_since_last_save", snap.Changes)
	w.flag("rdb_bgsave_in_progress", snap.Running)
	w.int("rdb_last_save_time", snap.LastMilli/1000)
	w.status("rdb_last_bgsave_status", snap.LastFailed)
	w.secondsIf("rdb_last_bgsave_time_sec", snap.Completed+snap.Failed > 0, snap.LastTook)
	w.secondsIf("rdb_current_bgsave_time_sec", snap.Running, snap.RunningFor)
	w.uint("rdb_saves", snap.Completed)
}

// infoLoading counts the time from the node's start, so the estimate is too high if the node has waited for a quorum.
func infoLoading(w *infoWriter, l *stats.JournalLoading, startMilli int64) {
	w.int("loading_start_time", startMilli/1000)
	w.int("loading_total_bytes", l.Bytes)
	w.int("loading_loaded_bytes", l.Read)
	w.float("loading_loaded_perc", 100*ratio(l.Read, l.Bytes), 2, "")
	left := float64(w.now-startMilli) / 1000 * ratio(l.Bytes-l.Read, l.Read)
	w.int("loading_eta_seconds", max(1, int64(left))) // clients wait for that long before they ask again
}

func (w *infoWriter) status(name string, failed bool) {
	if failed {
		w.str(name, "err")
	} else {
		w.str(name, "ok")
	}
}

// secondsIf writes d in seconds, or -1 if there is no such time.
func (w *infoWriter) secondsIf(name string, known bool, d time.Duration) {
	if !known {
		d = -time.Second
	}
	w.int(name, int64(d/time.Second))
}
