// Package slowlog keeps what has taken long on one node: the commands of SLOWLOG, and the events of LATENCY.
//
// An entry lies at the node that has run the command. Its client may be connected to another node. So the entry is made first, and its [Client] gets a name a moment later.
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

// Log is the slow log and the latency monitor of a node. Any goroutine may use it.
type Log struct {
	Events Events

	place    func() int
	ids      serial.Source
	settings atomic.Pointer[Settings]
	from     atomic.Int64 // nanoseconds: see Wants
	tracks   atomic.Bool
	plain    atomic.Int64 // nanoseconds: see IsPlain

	mu struct {
		sync.Mutex         // a leaf
		entries    []*Kept // oldest first
	}
}

// Kept is an entry as its node keeps it. It never changes.
type Kept struct {
	ID   uint64
	At   time.Time // when the command ended
	Took time.Duration
	Args [][]byte // see Cut
	By   *Client
}

// Entry is an entry as it is shown, and as it travels between nodes.
type Entry struct {
	ID         uint64
	UnixMicros int64
	Micros     int64
	Args       [][]byte
	Addr, Name string // of the client
	Node       string // the address of the node that has run the command
}

// New returns an empty log with the default settings. place is the node's place in the map.
func New(place func() int) *Log {
	l := &Log{place: place}
	l.Apply(Defaults())
	return l
}

// Apply replaces the settings.
func (l *Log) Apply(set Settings) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.settings.Store(&set)
	l.from.Store(int64(min(set.SlowFrom, set.EventsFrom)))
	l.tracks.Store(set.Tracking)
	if set.Tracking {
		l.plain.Store(min(l.from.Load(), int64(time.Microsecond)+1))
	} else {
		l.plain.Store(0)
	}
	l.trimLocked()
}

// IsPlain reports whether a command that has taken so long only counts among those of up to a microsecond. It is asked for each command.
func (l *Log) IsPlain(took time.Duration) bool { return int64(took) < l.plain.Load() }

// Settings are the present settings. They never change.
func (l *Log) Settings() *Settings { return l.settings.Load() }

// Wants reports whether a command that has taken so long is an entry or an event.
func (l *Log) Wants(took time.Duration) bool { return int64(took) >= l.from.Load() }

// Tracks reports whether the times of commands are counted in histograms.
func (l *Log) Tracks() bool { return l.tracks.Load() }

// Event notes that something of that name has taken so long, if the latency monitor asks for that.
func (l *Log) Event(name string, took time.Duration) {
	if took >= l.Settings().EventsFrom {
		l.Events.Add(name, Sample{time.Now().Unix(), took.Milliseconds()})
	}
}

// Add makes an entry of a command that has just ended. It keeps args, which Cut has made.
func (l *Log) Add(args [][]byte, took time.Duration, by *Client) {
	e, place := &Kept{At: time.Now(), Took: took, Args: args, By: by}, l.place()
	l.mu.Lock()
	defer l.mu.Unlock()
	e.ID = l.ids.Next(e.At, place)
	l.mu.entries = append(l.mu.entries, e)
	l.trimLocked()
}

func (l *Log) trimLocked() {
	if over := len(l.mu.entries) - l.Settings().MaxLen; over > 0 {
		clear(l.mu.entries[:over])
		l.mu.entries = l.mu.entries[over:]
	}
}

// Len is how many entries there are.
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

// Newest is above the ids of all entries.
const Newest = math.MaxUint64

// Before returns up to n entries whose ids are below an id, the newest first. It may wait for the names of clients, so it must not be called on an event loop.
func (l *Log) Before(id uint64, n int) []Entry {
	l.mu.Lock()
	end, _ := slices.BinarySearchFunc(l.mu.entries, id, func(e *Kept, id uint64) int { return cmp.Compare(e.ID, id) })
	kept := slices.Clone(l.mu.entries[end-min(max(n, 0), end) : end])
	l.mu.Unlock()
	list := make([]Entry, 0, len(kept))
	for _, e := range slices.Backward(kept) {
		addr, name := e.By.await(e.At.Add(namePatience))
		list = append(list, Entry{ID: e.ID, UnixMicros: e.At.UnixMicro(), Micros: e.Took.Microseconds(), Args: e.Args, Addr: addr, Name: name})
	}
	return list
}

// What an entry keeps of a command, as in Redis.
const (
	MaxArgs     = 32
	MaxArgBytes = 128
)

// Cut copies what an entry keeps of a command with n arguments. It says how much is left out, in Redis's words. arg is called for few of them.
func Cut(n int, arg func(i int) []byte) [][]byte {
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
