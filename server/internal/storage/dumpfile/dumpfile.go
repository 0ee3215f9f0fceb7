// Package dumpfile writes the whole cluster as an RDB file from inside a node: for SAVE and BGSAVE, by the save rules,
// and for `redis-cli --rdb`. It runs the backup of cachectl over an in-process connection (snapshot.go).
//
// The file serves backup jobs that were written for Redis. Durability is the journal's task. So the rules only keep an
// existing file current (rules.go): no node pays for snapshots that nobody reads, and no file is stale for long.
package dumpfile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/takeover"
	"github.com/ringcache/ringcache/internal/transfer/backup"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Config holds the settings, which may change at any time.
type Config struct {
	Dir, Name string // an empty Name means no file
	Wanted    bool   // SAVE writes the file even if there is none yet
	Rules     []config.SaveRule
	// DefaultRules apply in their place to a single node with a journal, unless the file is another program's.
	DefaultRules []config.SaveRule
	// Watched has the names at the node's start. Their record decides what the next start loads.
	Watched takeover.Names
}

func (c *Config) path() string { return filepath.Join(c.Dir, c.Name) }

// Journal says how much of the disk a save may use. See persistence.Manager.
type Journal interface {
	Borrow(ctx context.Context, size, replaced int64) (_ context.Context, release func())
	KeptFree(borrowed bool) int64
}

// Options configure a [Saver]. All but Journal are required.
type Options struct {
	Config func() Config
	// Addr and Login lead to this node, with all rights.
	Addr  string
	Login client.Options
	// Changes counts the changes to keys since the start, on this node or on all. Only the latter may block.
	Changes func(cluster bool) uint64
	// Memory returns the bytes of this node's keys, as they would be without value-compression.
	Memory func() int64
	// Journal shares the disk. It is nil on a node that cannot have one.
	Journal Journal
	// AloneWithJournal reports whether the node has no other members, and keeps a journal.
	AloneWithJournal func() bool
	// FreeMemory returns the bytes that the process may still take.
	FreeMemory func() int64
	// Space returns the free and total bytes of a directory's disk, or zeros.
	Space func(dir string) (free, total int64)
	// Serving reports whether the node has a lease, and knows of no slot that waits for its data.
	Serving func() bool

	Logger  *slog.Logger
	Context context.Context // ends when the node closes
	Go      func(func())
}

// Saver owns the RDB file of a node. It is safe for concurrent use.
type Saver struct {
	opt       Options
	saving    permits // for writing the file
	capturing permits // for taking a snapshot, which bounds the memory of all
	streaming permits
	requests  context.Context // of all saves but the last one
	stop      context.CancelFunc
	running   atomic.Pointer[backup.Backup]
	lastSize  int64       // bytes of the last file, even one that did not fit; guarded by saving
	recorded  uint64      // the node's changes that the takeover's record accounts for; guarded by saving
	foreign   atomic.Bool // the node has neither loaded nor saved the file

	mu            sync.Mutex // leaf lock
	status        stats.RDBFile
	seen          bool               // the file has existed at some time
	requested     int                // unfinished calls of Save and Start
	cancelRefresh context.CancelFunc // ends the running save of a rule; nil if there is none
	began, ended  time.Time          // of the latest attempt
	saved         changes            // what the file has
	unverified    bool               // the file may lack changes of an earlier process
	known         time.Time          // the file's modification time at the start, or after the last save
	noFinalSave   bool
}

// changes are the results of Options.Changes at one time.
type changes struct{ node, cluster uint64 }

// New returns an idle Saver. The rules apply only from [Saver.Watch] on.
func New(opt Options) *Saver {
	s := &Saver{opt: opt, saving: make(permits, 1), capturing: make(permits, 1), streaming: make(permits, maxStreams)}
	s.requests, s.stop = context.WithCancel(opt.Context)
	s.status.Last = time.Now()
	return s
}

type permits chan struct{}

func (p permits) acquire(ctx context.Context) error {
	select {
	case p <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p permits) release() { <-p }

// look returns the settings, and whether their file exists.
func (s *Saver) look() (c Config, exists bool) {
	var modified time.Time
	if c = s.opt.Config(); c.Name != "" {
		if info, err := os.Lstat(c.path()); err == nil {
			modified, exists = info.ModTime(), true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen, s.status.Modified = s.seen || exists, modified
	return c, exists
}

// InUse reports whether SAVE and BGSAVE write the file. It looks at the disk.
func (s *Saver) InUse() bool {
	s.look()
	return s.Status(false).InUse
}

// Status does not touch the disk. With cluster, it asks all nodes for their changes.
func (s *Saver) Status(cluster bool) stats.RDBFile {
	c := s.opt.Config()
	hasRules := len(s.rules(&c)) > 0
	s.mu.Lock()
	status, saved := s.status, s.saved.node
	if cluster {
		saved = s.saved.cluster
	}
	status.Name, status.HasRules = c.Name, hasRules
	status.InUse = c.Name != "" && (c.Wanted || s.seen)
	status.Running = s.requested > 0 || s.cancelRefresh != nil
	if s.began.After(s.ended) {
		status.RunningFor = time.Since(s.began)
	}
	s.mu.Unlock()
	if status.InUse {
		now := s.opt.Changes(cluster)
		status.Changes = max(now, saved) - min(now, saved) // the sum drops when a node restarts
	}
	return status
}

// ErrBusy means that a command is already writing the file.
var ErrBusy = errors.New("a save is in progress")

// Save writes the file, after any other save that a command has requested.
func (s *Saver) Save() error {
	s.request(false)
	return s.save(s.requests, s.endRequest)
}

// Start is Save in the background. It fails only with ErrBusy.
func (s *Saver) Start() error {
	if !s.request(true) {
		return ErrBusy
	}
	s.opt.Go(func() {
		// Scripts wait for LASTSAVE to change, which counts whole seconds.
		pause(s.requests, min(time.Second, time.Until(s.Status(false).Last.Truncate(time.Second).Add(time.Second))))
		_ = s.save(s.requests, s.endRequest) // the log and Status have the error
	})
	return nil
}

// request counts a command's save. It ends that of a rule, whose point in time may precede the command.
func (s *Saver) request(onlyIfIdle bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if onlyIfIdle && s.requested > 0 {
		return false
	}
	if s.requested++; s.cancelRefresh != nil {
		s.cancelRefresh()
	}
	return true
}

func (s *Saver) endRequest() { s.requested-- }

// save writes the file, and records the outcome unless ctx was canceled. It calls end under s.mu, so that Status never
// shows a new Last together with a save that still runs.
func (s *Saver) save(ctx context.Context, end func()) error {
	var at changes
	c, err := s.opt.Config(), s.saving.acquire(ctx)
	if err == nil {
		defer s.saving.release()
		at = changes{s.opt.Changes(false), s.opt.Changes(true)}
		s.mu.Lock()
		s.began = time.Now()
		first := s.status.Saves == 0
		s.mu.Unlock()
		err = s.write(ctx, &c, first)
		s.look()
	}
	s.mu.Lock()
	end()
	canceled, now := errors.Is(ctx.Err(), context.Canceled), time.Now()
	switch s.ended = now; {
	case canceled:
	case err != nil:
		s.status.LastTook, s.status.Problem = now.Sub(s.began), err.Error()
	default:
		s.status.LastTook, s.status.Problem, s.status.Last, s.known = now.Sub(s.began), "", now, s.status.Modified
		s.status.Saves++
		s.saved, s.seen, s.unverified = at, true, false
	}
	s.mu.Unlock()
	switch {
	case err == nil:
		return nil
	case canceled:
		if s.requests.Err() != nil {
			s.opt.Logger.Warn("the shutdown has interrupted a save; an existing RDB file is unchanged", "file", c.path())
		}
		return fmt.Errorf("could not write %s: this node is stopping", c.Name)
	}
	s.opt.Logger.Error("cannot write the RDB file; an existing one is out of date", "file", c.path(), "err", err)
	return fmt.Errorf("could not write %s: %w", c.Name, err)
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
