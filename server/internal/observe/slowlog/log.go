// Package slowlog stores one node's logs of slow and large commands (SLOWLOG and COMMANDLOG), and its LATENCY events.
//
// An entry is stored on the node that ran the command. The client may be connected to another node, so the entry is
// created first and its [Client] is identified shortly afterwards.
package slowlog

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/serial"
)

// Kind names one of the command logs. Its values are sent between nodes.
type Kind uint8

// The command logs, and what each measures.
const (
	Slow         Kind = iota // run time in microseconds
	LargeRequest             // bytes
	LargeReply               // bytes
	Kinds                    // the number of logs
)

// Log is a node's command logs and latency monitor. It is safe for concurrent use.
type Log struct {
	Events Events

	nodeIndex func() int
	ids       serial.Source
	settings  atomic.Pointer[Settings]
	threshold atomic.Int64 // the lower of the slow log and latency monitor thresholds, in ns
	tracking  atomic.Bool
	fastLimit atomic.Int64 // run time in ns below which IsFast is true; 0 if latency-tracking is off
	sizeLimit atomic.Int64 // the lower of the two size thresholds, in bytes

	mu struct {
		sync.Mutex                       // leaf lock
		entries    [Kinds][]*storedEntry // oldest first
	}
}

// storedEntry is the immutable in-memory form of an Entry.
type storedEntry struct {
	ID     uint64
	At     time.Time // when the command ended
	Value  int64
	Args   [][]byte // the command's arguments, shortened by TruncateArgs
	Client *Client
}

// Entry is a log entry as sent to clients and other nodes.
type Entry struct {
	ID         uint64
	UnixMicros int64
	Value      int64 `json:"Micros"` // see Kind; older nodes have only the slow log
	Args       [][]byte
	Addr, Name string // the client's address and name
	Node       string // address of the node that ran the command
}

// New returns an empty log with default settings. nodeIndex returns the node's index in the cluster map.
func New(nodeIndex func() int) *Log {
	l := &Log{nodeIndex: nodeIndex}
	l.Apply(Defaults())
	return l
}

// Apply replaces the settings.
func (l *Log) Apply(set Settings) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.settings.Store(&set)
	l.threshold.Store(int64(min(set.SlowThreshold, set.EventThreshold)))
	l.sizeLimit.Store(min(set.RequestBytes, set.ReplyBytes))
	l.tracking.Store(set.Tracking)
	if set.Tracking {
		l.fastLimit.Store(min(l.threshold.Load(), int64(time.Microsecond)+1))
	} else {
		l.fastLimit.Store(0)
	}
	l.trimLocked()
}

// IsFast reports whether a run time only needs counting in the first histogram bucket. It is on the hot path.
func (l *Log) IsFast(took time.Duration) bool { return int64(took) < l.fastLimit.Load() }

// MayBeLarge reports whether a size in bytes reaches the threshold for requests or for replies. It is on the hot path.
func (l *Log) MayBeLarge(size int) bool { return int64(size) >= l.sizeLimit.Load() }

// Settings returns the current settings, which the caller must not modify.
func (l *Log) Settings() *Settings { return l.settings.Load() }

// ReachesThreshold reports whether a run time is long enough for the slow log or the latency monitor.
func (l *Log) ReachesThreshold(took time.Duration) bool { return int64(took) >= l.threshold.Load() }

// TrackingEnabled reports whether latency-tracking is on.
func (l *Log) TrackingEnabled() bool { return l.tracking.Load() }

// RecordEvent records a sample of the named event if its duration reaches latency-monitor-threshold.
func (l *Log) RecordEvent(name string, took time.Duration) {
	if took >= l.Settings().EventThreshold {
		l.Events.Add(name, Sample{time.Now().Unix(), took.Milliseconds()})
	}
}

// Add logs a command that has just finished. It retains args, which must come from TruncateArgs.
func (l *Log) Add(kind Kind, args [][]byte, value int64, client *Client) {
	e, nodeIndex := &storedEntry{At: time.Now(), Value: value, Args: args, Client: client}, l.nodeIndex()
	l.mu.Lock()
	defer l.mu.Unlock()
	e.ID = l.ids.Next(e.At, nodeIndex)
	l.mu.entries[kind] = append(l.mu.entries[kind], e)
	l.trimLocked()
}

func (l *Log) trimLocked() {
	for kind := range Kinds {
		if over := len(l.mu.entries[kind]) - l.Settings().MaxLen[kind]; over > 0 {
			clear(l.mu.entries[kind][:over])
			l.mu.entries[kind] = l.mu.entries[kind][over:]
		}
	}
}

// Len returns the number of entries.
func (l *Log) Len(kind Kind) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.entries[kind])
}

// Reset removes all entries.
func (l *Log) Reset(kind Kind) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.entries[kind] = nil
}

// Newest is greater than every entry ID, so [Log.Before] starts at the newest entry.
const Newest = math.MaxUint64

// Before returns up to n entries with IDs below id, newest first. It may wait for clients to be identified, so it must
// not be called on an event loop.
func (l *Log) Before(kind Kind, id uint64, n int) []Entry {
	l.mu.Lock()
	end, _ := slices.BinarySearchFunc(l.mu.entries[kind], id, func(e *storedEntry, id uint64) int { return cmp.Compare(e.ID, id) })
	kept := slices.Clone(l.mu.entries[kind][end-min(max(n, 0), end) : end])
	l.mu.Unlock()
	list := make([]Entry, 0, len(kept))
	for _, e := range slices.Backward(kept) {
		addr, name := e.Client.await(e.At.Add(nameTimeout))
		list = append(list, Entry{ID: e.ID, UnixMicros: e.At.UnixMicro(), Value: e.Value, Args: e.Args, Addr: addr, Name: name})
	}
	return list
}

// Limits on the arguments stored in an entry, as in Redis.
const (
	MaxArgs     = 32
	MaxArgBytes = 128
)

// TruncateArgs copies n arguments, abbreviated as in Redis's slow log. It calls arg only for those it keeps.
func TruncateArgs(n int, arg func(i int) []byte) [][]byte {
	args := make([][]byte, min(n, MaxArgs))
	for i := range args {
		if i == MaxArgs-1 && n > MaxArgs {
			args[i] = []byte("... (" + strconv.Itoa(n-i) + " more arguments)")
			break
		}
		args[i] = AppendTruncated([]byte{}, arg(i), MaxArgBytes)
	}
	return args
}

// AppendTruncated appends the first limit bytes of arg, and a note on how many more it has.
func AppendTruncated(dst, arg []byte, limit int) []byte {
	if len(arg) <= limit {
		return append(dst, arg...)
	}
	return append(append(dst, arg[:limit]...), "... ("+strconv.Itoa(len(arg)-limit)+" more bytes)"...)
}
