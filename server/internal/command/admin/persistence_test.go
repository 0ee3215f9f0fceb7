package admin

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

func TestSnapshotReplies(t *testing.T) {
	on := func(s stats.JournalSnapshots) stats.Persistence {
		return stats.Persistence{Enabled: true, Snapshots: s}
	}
	const saveStarts, saveWaits = "+Background saving started", "+Background saving scheduled"
	const rewriteStarts, rewriteWaits = "+Background append only file rewriting started", "+Background append only file rewriting scheduled"
	const off, loading = "-" + ErrNoPersistence, "-" + resp.ErrLoading
	for name, tc := range map[string]struct {
		state stats.Persistence
		want  [4]string
	}{
		"off":          {stats.Persistence{}, [4]string{off, off, off, off}},
		"loading":      {stats.Persistence{Loading: stats.JournalLoading{Active: true}}, [4]string{loading, loading, loading, loading}},
		"idle":         {on(stats.JournalSnapshots{}), [4]string{"+OK", saveStarts, saveStarts, rewriteStarts}},
		"compacting":   {on(stats.JournalSnapshots{Running: true}), [4]string{"+OK", saveStarts, saveWaits, rewriteWaits}},
		"BGSAVE":       {on(stats.JournalSnapshots{Running: true, Saving: true}), [4]string{"+OK", "-" + errSaving, "-" + errSaving, rewriteWaits}},
		"BGREWRITEAOF": {on(stats.JournalSnapshots{Running: true, Rewriting: true}), [4]string{"+OK", "-" + errOtherJob, saveWaits, "-" + errRewriting}},
	} {
		a := newAdmin(t)
		a.node.stats.Persistence = tc.state
		for i, line := range []string{"SAVE", "BGSAVE", "BGSAVE schedule", "BGREWRITEAOF"} {
			if got := a.do(line); got != tc.want[i]+"\r\n" {
				t.Errorf("%s: %s: %q, want %q", name, line, got, tc.want[i])
			}
		}
	}
}

func TestInfoMergesJournals(t *testing.T) {
	a := newAdmin(t)
	s := &a.node.stats
	s.StartMilli = a.now - 10_000
	s.Persistence = stats.Persistence{Enabled: true, Bytes: 5, Loading: stats.JournalLoading{Bytes: 9, Read: 9}, Snapshots: stats.JournalSnapshots{LastMilli: 9000}}
	s.Persistence.Add(&stats.Persistence{}) // an older node
	s.Persistence.Add(&stats.Persistence{
		Bytes: 7, Problem: "full", Loading: stats.JournalLoading{Active: true, Bytes: 400, Read: 100}, Snapshots: stats.JournalSnapshots{LastMilli: 8000},
	})
	got := a.do("INFO persistence")
	for _, want := range []string{
		"loading:1", "aof_current_size:12", "aof_last_write_status:err", "rdb_last_save_time:8", "aof_last_rewrite_time_sec:-1",
		"loading_loaded_perc:25.00", "loading_eta_seconds:30",
	} {
		if !strings.Contains(got, "\r\n"+want+"\r\n") {
			t.Errorf("no %s in %q", want, got)
		}
	}
}
