package acl

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// Context says where a denied call came from.
type Context string

// The contexts.
const (
	TopLevel Context = "toplevel"
	Multi    Context = "multi"
	Lua      Context = "lua"
)

const (
	defaultLogEntries = 128
	maxLogEntries     = 4096 // whatever acllog-max-len is

	// A denial is counted in an equal entry that is among the newest groupEntries, and at most groupMillis old.
	groupEntries = 10
	groupMillis  = 60_000
)

// Entry is an entry of ACL LOG. Nodes exchange it as JSON.
type Entry struct {
	ID      int64   `json:"id"` // unique on one node
	Count   int64   `json:"count"`
	Reason  string  `json:"reason"`
	Context Context `json:"context"`
	Object  string  `json:"object"`
	User    string  `json:"user"`
	Client  string  `json:"client"` // the latest client, as in CLIENT LIST
	// Created and Updated are in Unix µs, which orders the entries of different nodes better than Redis's ms.
	Created int64 `json:"created_us"`
	Updated int64 `json:"updated_us"`
}

// Log holds a node's latest denials. It is safe for concurrent use.
type Log struct {
	mu      sync.Mutex
	entries []Entry // oldest first
	maxLen  int
	nextID  int64
	counts  [ReasonAuth + 1]uint64
}

// NewLog returns an empty log with the default of acllog-max-len.
func NewLog() *Log { return &Log{maxLen: defaultLogEntries} }

// SetMaxLen sets the number of entries to keep. As in Redis, it takes effect with the next denial.
func (l *Log) SetMaxLen(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.maxLen = min(max(n, 0), maxLogEntries)
}

// Add records a denial.
func (l *Log) Add(d Denial, context Context, user, client string) {
	e := Entry{Count: 1, Reason: d.Reason.String(), Context: context, Object: clip(d.Object), User: clip(user), Client: clip(client)}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now().UnixMicro()
	e.ID, e.Created, e.Updated = l.nextID, now, now
	l.counts[d.Reason]++
	before := len(l.entries)
	if l.entries = appendGrouped(l.entries, &e); len(l.entries) > before {
		l.nextID++
	}
	l.entries = l.entries[max(len(l.entries)-l.maxLen, 0):]
}

// appendGrouped appends e, which absorbs a recent entry for the same denial.
func appendGrouped(entries []Entry, e *Entry) []Entry {
	for i := len(entries) - 1; i >= max(len(entries)-groupEntries, 0); i-- {
		old := &entries[i]
		if old.Reason == e.Reason && old.Context == e.Context && old.Object == e.Object && old.User == e.User &&
			e.Created-old.Updated <= groupMillis*1000 {
			if e.Count += old.Count; old.Created <= e.Created {
				e.ID, e.Created = old.ID, old.Created
			}
			entries = slices.Delete(entries, i, i+1)
			break
		}
	}
	return append(entries, *e)
}

// Entries returns up to n entries, newest first.
func (l *Log) Entries(n int) []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return newest(l.entries, n)
}

func newest(entries []Entry, n int) []Entry {
	entries = slices.Clone(entries[len(entries)-min(max(n, 0), len(entries)):])
	slices.Reverse(entries)
	return entries
}

// Merge combines the entries of several nodes, groups equal ones, and returns up to n, newest first.
func Merge(n int, logs ...[]Entry) []Entry {
	all := slices.Concat(logs...)
	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b Entry) int { return cmp.Compare(a.Updated, b.Updated) })
	var merged []Entry
	for i := range all {
		merged = appendGrouped(merged, &all[i])
	}
	return newest(merged, n)
}

// Reset removes the entries, and keeps the counters.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = nil
}

// Count returns the number of denials with a reason, for INFO.
func (l *Log) Count(r Reason) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.counts[r]
}

// ResetCounts zeroes the counters, for CONFIG RESETSTAT.
func (l *Log) ResetCounts() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.counts[:])
}
