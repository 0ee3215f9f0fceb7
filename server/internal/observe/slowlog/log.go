// Package slowlog stores one node's SLOWLOG entries and LATENCY events.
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

// Log is a node's slow log and latency monitor. It is safe for concurrent use.
type Log struct {
	Events Events

	nodeIndex func() int
	ids       serial.Source
	settings  atomic.Pointer[Settings]
	threshold atomic.Int64 // the lower of the slow log and latency monitor thresholds, in ns
	tracking  atomic.Bool
	fastLimit atomic.Int64 // run time in ns below which IsFast is true; 0 if latency-tracking is off

	mu struct {
		sync.Mutex                // leaf lock
		entries    []*storedEntry // oldest first
	}
}

// storedEntry is the immutable in-memory form of an Entry.
type storedEntry struct {
	ID     uint64
	At     time.Time // when the command ended
	Took   time.Duration
	Args   [][]byte // the command's arguments, shortened by TruncateArgs
	Client *Client
}

// Entry is a slow log entry as sent to clients and other nodes.
type Entry struct {
	ID         uint64
	UnixMicros int64
	Micros     int64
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
func (l *Log) Add(args [][]byte, took time.Duration, client *Client) {
	e, nodeIndex := &storedEntry{At: time.Now(), Took: took, Args: args, Client: client}, l.nodeIndex()
	l.mu.Lock()
	defer l.mu.Unlock()
	e.ID = l.ids.Next(e.At, nodeIndex)
	l.mu.entries = append(l.mu.entries, e)
	l.trimLocked()
}

func (l *Log) trimLocked() {
	if over := len(l.mu.entries) - l.Settings().MaxLen; over > 0 {
		clear(l.mu.entries[:over])
		l.mu.entries = l.mu.entries[over:]
	}
}

// Len returns the number of entries.
func (l *Log) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.entries)
}

// Reset removes all entries.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.entries = nil
}

// Newest is greater than every entry ID, so [Log.Before] starts at the newest entry.
const Newest = math.MaxUint64

// Before returns up to n entries with IDs below id, newest first. It may wait for clients to be identified, so it must
// not be called on an event loop.
func (l *Log) Before(id uint64, n int) []Entry {
	l.mu.Lock()
	end, _ := slices.BinarySearchFunc(l.mu.entries, id, func(e *storedEntry, id uint64) int { return cmp.Compare(e.ID, id) })
	kept := slices.Clone(l.mu.entries[end-min(max(n, 0), end) : end])
	l.mu.Unlock()
	list := make([]Entry, 0, len(kept))
	for _, e := range slices.Backward(kept) {
		addr, name := e.Client.await(e.At.Add(nameTimeout))
		list = append(list, Entry{ID: e.ID, UnixMicros: e.At.UnixMicro(), Micros: e.Took.Microseconds(), Args: e.Args, Addr: addr, Name: name})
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
		a := arg(i)
		args[i] = append([]byte{}, a[:min(len(a), MaxArgBytes)]...)
		if len(a) > MaxArgBytes {
			args[i] = append(args[i], "... ("+strconv.Itoa(len(a)-MaxArgBytes)+" more bytes)"...)
		}
	}
	return args
}
