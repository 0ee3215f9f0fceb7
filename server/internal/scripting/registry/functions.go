package registry

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// Functions is an immutable snapshot of all function libraries.
type Functions struct {
	Version   Version
	Libraries []*engine.Library           // sorted by name
	byName    map[string]*engine.Function // keyed by lower-case function name
	bytes     int                         // total size of the sources
}

// Version orders snapshots of the libraries.
type Version struct {
	Term   uint64 `json:"term"`
	Change uint64 `json:"change"`
}

func (v Version) newer(than Version) bool {
	return v.Term > than.Term || v.Term == than.Term && v.Change > than.Change
}

// Count returns the number of functions.
func (f *Functions) Count() int { return len(f.byName) }

// maxLibraryBytes limits the total size of all library sources, which must fit in one message between nodes.
const maxLibraryBytes = 2 << 20

// Error replies for rejected changes. Only the first exists in Redis.
var (
	errNoLibrary     = errors.New("ERR Library not found")
	errLibraries     = fmt.Errorf("ERR total size of function libraries exceeds the limit of %d bytes", maxLibraryBytes)
	errNoCoordinator = errors.New("CLUSTERDOWN no node is available to coordinate function changes")
	// The Go client matches "may or may not have been done".
	errOutcomeUnknown = errors.New("ERR the node coordinating function changes failed: the write may or may not have been done")
)

// Newest is like Functions, but first syncs with other nodes if this node may have missed a change.
func (reg *Registry) Newest() *Functions {
	if reg.opt.Cluster != nil && (reg.behind.Load() || reg.synced.Load() == 0) {
		reg.Sync(reg.opt.Context)
	}
	return reg.functions.Load()
}

// Functions returns this node's current libraries.
func (reg *Registry) Functions() *Functions { return reg.functions.Load() }

// Function calls [Functions.Find] on the current libraries.
func (reg *Registry) Function(name []byte) *engine.Function { return reg.Functions().Find(name) }

// Find returns the function with the given name, ignoring case, or nil.
func (f *Functions) Find(name []byte) *engine.Function {
	if fn := f.byName[string(name)]; fn != nil {
		return fn
	}
	return f.byName[strings.ToLower(string(name))]
}

// with returns a copy of f plus the given libraries. An existing library name is an error unless replace is set.
func (f *Functions) with(added []*engine.Library, replace bool) (*Functions, error) {
	next := &Functions{Version: f.Version, byName: map[string]*engine.Function{}}
	byName := map[string]*engine.Library{}
	for _, l := range f.Libraries {
		byName[l.Name] = l
	}
	for _, l := range added {
		if byName[l.Name] != nil && !replace {
			return nil, &existsError{l.Name}
		}
		byName[l.Name] = l
	}
	for _, l := range byName {
		next.Libraries = append(next.Libraries, l)
	}
	slices.SortFunc(next.Libraries, func(a, b *engine.Library) int { return strings.Compare(a.Name, b.Name) })
	for _, l := range next.Libraries {
		next.bytes += len(l.Source)
		for _, fn := range l.Functions {
			name := strings.ToLower(fn.Name)
			if next.byName[name] != nil {
				return nil, fmt.Errorf("ERR Function %s already exists", fn.Name)
			}
			next.byName[name] = fn
		}
	}
	if next.bytes > maxLibraryBytes {
		return nil, errLibraries
	}
	return next, nil
}

type existsError struct{ library string }

func (e *existsError) Error() string { return "ERR Library " + e.library + " already exists" }

// Change is a request to modify the libraries.
type Change struct {
	Remove  string   `json:"remove,omitempty"` // name of a library to delete
	Flush   bool     `json:"flush,omitempty"`  // delete all libraries before Add
	Add     [][]byte `json:"add,omitempty"`
	Replace bool     `json:"replace,omitempty"` // Add may replace existing libraries
	Load    bool     `json:"load,omitempty"`    // from FUNCTION LOAD, which words its error differently
	Retry   bool     `json:"again,omitempty"`   // the change may already have been applied

	// Shard is the node whose shard port received the request, if any. See fanout.go.
	Shard ring.NodeID `json:"shard,omitempty"`
}

// loadTime is how long a library may take to register its functions.
const loadTime = 500 * time.Millisecond

var errLoadTime = errors.New("FUNCTION LOAD timeout")

// parse compiles a library and runs its body. The error is a client reply without the '-'.
func (reg *Registry) parse(ctx context.Context, source []byte) (*engine.Library, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, loadTime, errLoadTime)
	defer cancel()
	return reg.background.Load(ctx, source)
}

// check returns the error of the first library that fails to load. It runs before a change goes to the coordinator,
// which serializes changes, so that an endless body does not delay other clients.
func (reg *Registry) check(sources [][]byte) error {
	for _, source := range sources {
		reg.checks <- struct{}{} // the wait does not count against loadTime
		ctx, cancel := context.WithTimeoutCause(reg.opt.Context, loadTime, errLoadTime)
		err := reg.background.Check(ctx, source)
		cancel()
		<-reg.checks
		if err != nil {
			return err
		}
	}
	return nil
}

// apply returns the libraries after a change.
func (reg *Registry) apply(ctx context.Context, f *Functions, c *Change) (*Functions, error) {
	next := f
	if c.Flush {
		next = &Functions{Version: f.Version}
	}
	if c.Remove != "" {
		kept := slices.DeleteFunc(slices.Clone(f.Libraries), func(l *engine.Library) bool { return l.Name == c.Remove })
		if len(kept) == len(f.Libraries) && !c.Retry {
			return nil, errNoLibrary
		}
		next = &Functions{Version: f.Version, Libraries: kept}
	}
	var added []*engine.Library
	for _, source := range c.Add {
		l, err := reg.parse(ctx, source)
		if err != nil {
			return nil, err
		}
		if c.Retry && slices.ContainsFunc(next.Libraries, func(old *engine.Library) bool { return old.Source == l.Source }) {
			continue
		}
		l.LoadID = rand.Uint64()
		added = append(added, l)
	}
	next, err := next.with(added, c.Replace)
	if exists := (*existsError)(nil); c.Load && errors.As(err, &exists) {
		err = fmt.Errorf("ERR Library '%s' already exists", exists.library)
	}
	return next, err
}

// changeLock serializes changes on the coordinator.
type changeLock struct {
	sync.Mutex
	term    uint64 // the term in which the coordinator last fetched the newest libraries
	fanOuts fanOuts
}

// changeTimeout is how long a change is retried while no coordinator is available.
const changeTimeout = 10 * time.Second

// retryAfter is the delay before a failed request to another node is retried.
const retryAfter = 50 * time.Millisecond

// Change modifies the cluster's libraries, and waits until all nodes have them. The error is a reply without the '-'.
func (reg *Registry) Change(c *Change) error {
	size := 0
	for _, source := range c.Add {
		size += len(source)
	}
	if size > maxLibraryBytes {
		return errLibraries
	}
	if err := reg.check(c.Add); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(reg.opt.Context, changeTimeout)
	defer cancel()
	for {
		coordinator, term, self := reg.coordinator()
		if self {
			if err, done := reg.coordinateChange(ctx, term, c); done {
				return err
			}
		} else if coordinator != "" {
			if a, err := reg.opt.Cluster.Call(ctx, coordinator, &Request{Change: c}); err == nil && a.Changed {
				if a.Refused != "" {
					return errors.New(a.Refused)
				}
				return nil
			} else if errors.Is(err, ErrOldNodes) {
				return err
			} else if err != nil {
				c.Retry = true
			}
		}
		select {
		case <-ctx.Done():
			if c.Retry {
				return errOutcomeUnknown
			}
			return errNoCoordinator
		case <-time.After(retryAfter):
		}
	}
}

// coordinateChange applies and broadcasts a change. done is false if this node cannot act as coordinator now.
func (reg *Registry) coordinateChange(ctx context.Context, term uint64, c *Change) (err error, done bool) { //nolint:revive // the error is the answer
	reg.changes.Lock()
	defer reg.changes.Unlock()
	if reg.changes.term != term {
		if !reg.syncFunctions(ctx) {
			return nil, false
		}
		reg.changes.term = term
	}
	next, err := reg.commitFanOut(ctx, term, c)
	if next == nil {
		return err, err != nil
	}
	// Broadcast even if the requester has timed out.
	answered, total := reg.broadcast(reg.opt.Context, &Request{Functions: next.state()}, func(*Response) {})
	if _, _, self := reg.coordinator(); answered == 0 && total > 0 && !self {
		return errOutcomeUnknown, true // partitioned: the next coordinator may never see the change
	}
	return nil, true
}

// commit applies a change locally. It returns nil, nil if this node is no longer the coordinator.
func (reg *Registry) commit(ctx context.Context, term uint64, c *Change) (*Functions, error) {
	reg.installing.Lock()
	defer reg.installing.Unlock()
	defer reg.freeUnloaded()
	old := reg.functions.Load()
	next, err := reg.apply(ctx, old, c)
	if err != nil {
		return nil, err
	}
	next.Version = Version{Term: max(term, old.Version.Term), Change: old.Version.Change + 1}
	if _, now, self := reg.coordinator(); !self || now != term {
		return nil, nil
	}
	reg.functions.Store(next)
	return next, nil
}

// freeUnloaded frees the Lua states of removed, replaced or rejected libraries. The caller must hold reg.installing.
func (reg *Registry) freeUnloaded() { reg.background.Retain(reg.functions.Load().Libraries) }
