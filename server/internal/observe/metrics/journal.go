package metrics

import (
	"cmp"

	"github.com/ringcache/ringcache/client"
)

// journalOff is the label for a node without a journal.
const journalOff = "off"

var journalStates = []string{journalOff, client.JournalLoading, client.JournalLoaded, client.JournalStarting, client.JournalOK, client.JournalFailed}

func journalFamilies() []family {
	return []family{
		gauges("journal_state", "1 for the state of this node's journal: off, loading, loaded, starting, ok or failed.", []string{"state"}, func(s *Snapshot, add adder) {
			for _, state := range journalStates {
				add(boolValue(state == cmp.Or(s.Persistence.State, journalOff)), state)
			}
		}),
		gauge("journal_bytes", "Size of the journal on disk.", func(s *Snapshot) int64 { return s.Persistence.Bytes }),
		gauge("journal_buffered_bytes", "Bytes that wait to be written to the journal, which replica-buffer limits.", func(s *Snapshot) int64 { return s.Persistence.Buffered }),
		counter("journal_appended_bytes_total", "Bytes appended to the journal, including snapshots.", func(s *Snapshot) uint64 { return s.Persistence.Appended }),
		counter("journal_syncs_total", "Syncs of the journal.", func(s *Snapshot) uint64 { return s.Persistence.Syncs }),
		counter("journal_sync_seconds_total", "Time spent in syncs of the journal.", func(s *Snapshot) float64 { return s.Persistence.SyncTime.Seconds() }),
		gauge("journal_unsynced_seconds", "Age of the oldest write that is not synced. With appendfsync no, it grows until the next compaction.", func(s *Snapshot) float64 {
			return s.Persistence.Unsynced.Seconds()
		}),
		counter("journal_delays_total", "Times that replies began to wait because the disk lagged.", func(s *Snapshot) uint64 { return s.Persistence.Delays }),
		counter("journal_throttled_seconds_total", "Time for which new writes were held, to keep the journal within its size limit and its disk.", func(s *Snapshot) float64 {
			return s.Persistence.Throttled.Seconds()
		}),
		gauge("journal_set_aside_bytes", "Size of the journals that were set aside, while appendonly is on.", func(s *Snapshot) int64 { return s.Persistence.AsideBytes }),
		counter("journal_failures_total", "Disk errors and buffer overflows that have failed the journal.", func(s *Snapshot) uint64 { return s.Persistence.Failures }),
		gauge("journal_torn_bytes", "Size of the unsynced end that this process has left out when it loaded its journal.", func(s *Snapshot) float64 { return float64(s.Persistence.Loading.Torn) }),
		gauge("journal_damaged", "1 if this process has found damage when it loaded its journal.", func(s *Snapshot) float64 { return boolValue(s.Persistence.Loading.Damage != "") }),
		gauge("journal_loaded_ratio", "Progress of loading the journal, from 0 to 1. It is 1 if the node is not loading.", func(s *Snapshot) float64 {
			if l := &s.Persistence.Loading; l.Active {
				return float64(l.Read) / float64(max(1, l.Bytes))
			}
			return 1
		}),
		counters("journal_snapshots_total", "Snapshots, which compact the journal, by result: completed or failed.", []string{"result"}, func(s *Snapshot, add adder) {
			add(float64(s.Persistence.Snapshots.Completed), "completed")
			add(float64(s.Persistence.Snapshots.Failed), "failed")
		}),
		gauge("journal_snapshot_running", "1 while a snapshot is being written.", func(s *Snapshot) float64 { return boolValue(s.Persistence.Snapshots.Running) }),
		gauge("journal_last_snapshot_duration_seconds", "Duration of the last snapshot.", func(s *Snapshot) float64 { return s.Persistence.Snapshots.LastTook.Seconds() }),
	}
}
