package stats

import (
	"cmp"
	"time"
)

// Persistence describes the journal of a node, or those of several. CONFIG RESETSTAT resets none of it. Nodes exchange
// it as JSON, so its field names must not change.
type Persistence struct {
	Enabled bool   // appendonly
	State   string // a client.Journal constant
	Problem string // why the journal has failed, or ""

	Bytes, BaseBytes int64         // on disk: now, and after the last snapshot
	Buffered         int64         // bytes that wait for the disk
	Unsynced         time.Duration // age of the oldest record that is not synced
	Appended         uint64        // bytes
	Syncs            uint64
	SyncTime         time.Duration
	Delays           uint64 // how often replies began to wait for a slow disk
	Failures         uint64
	Throttled        time.Duration // how long writes were held for a compaction
	AsideBytes       int64         // of the journals that were set aside
	Compressed       bool          // the journal may have compressed blocks

	Changes uint64 // to the keyspace, since the node's start

	Loading   JournalLoading
	Snapshots JournalSnapshots
}

// RDBFile describes the file to which one node writes the whole cluster.
type RDBFile struct {
	Name     string
	InUse    bool      // SAVE and BGSAVE write it
	HasRules bool      // the node has save rules
	Modified time.Time // zero if the file does not exist

	Running              bool
	RunningFor, LastTook time.Duration
	Last                 time.Time // of the last successful save, or else of the node's start
	Saves                uint64    // successful ones
	Problem              string    // why the last save has failed, or ""
	Changes              uint64    // to the keyspace, since the last successful save
}

// JournalLoading describes how a node has loaded the journal of its previous process.
type JournalLoading struct {
	Active      bool // the node loads the journal, or waits for the cluster's decision on it
	Bytes, Read int64
	Torn        int64  // bytes of an unsynced end that loading has left out
	Damage      string // what loading has found, or ""
}

// JournalSnapshots describes the snapshots that compact a journal.
type JournalSnapshots struct {
	Running   bool // one is running, or about to begin
	Scheduled bool // another one follows the running one
	// Saving and Rewriting mean that one of these was requested: by SAVE or BGSAVE, and by BGREWRITEAOF.
	Saving, Rewriting bool
	RunningFor        time.Duration

	Completed, Failed uint64
	LastFailed        bool
	LastTook          time.Duration
	LastMilli         int64  // Unix ms of the last completed one, or else of the node's start
	Changes           uint64 // to the keyspace, since the last one that a command has requested
}

// Add merges the journal of another node into p. Sizes and counters are summed, and otherwise the worse value counts.
// State is unchanged.
func (p *Persistence) Add(o *Persistence) {
	p.Problem = cmp.Or(p.Problem, o.Problem)
	p.Bytes += o.Bytes
	p.BaseBytes += o.BaseBytes
	p.Buffered += o.Buffered
	p.Unsynced = max(p.Unsynced, o.Unsynced)
	p.Appended += o.Appended
	p.Syncs += o.Syncs
	p.SyncTime += o.SyncTime
	p.Delays += o.Delays
	p.Failures += o.Failures
	p.Throttled += o.Throttled
	p.AsideBytes += o.AsideBytes
	p.Changes += o.Changes
	p.Loading.add(&o.Loading)
	p.Snapshots.add(&o.Snapshots)
}

func (l *JournalLoading) add(o *JournalLoading) {
	l.Torn, l.Damage = l.Torn+o.Torn, cmp.Or(l.Damage, o.Damage)
	switch {
	case !o.Active:
	case l.Active:
		l.Bytes, l.Read = l.Bytes+o.Bytes, l.Read+o.Read
	default:
		l.Active, l.Bytes, l.Read = true, o.Bytes, o.Read
	}
}

func (s *JournalSnapshots) add(o *JournalSnapshots) {
	s.Running, s.Scheduled = s.Running || o.Running, s.Scheduled || o.Scheduled
	s.Saving, s.Rewriting = s.Saving || o.Saving, s.Rewriting || o.Rewriting
	s.RunningFor, s.LastTook = max(s.RunningFor, o.RunningFor), max(s.LastTook, o.LastTook)
	s.Completed += o.Completed
	s.Failed += o.Failed
	s.LastFailed = s.LastFailed || o.LastFailed
	s.Changes += o.Changes
	if o.LastMilli != 0 { // older nodes report none
		s.LastMilli = min(s.LastMilli, o.LastMilli)
	}
}
