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

// Functions are all libraries, as they are after one change. They never change themselves.
type Functions struct {
	Version   Version
	Libraries []*engine.Library           // by name
	byName    map[string]*engine.Function // in lower case
	bytes     int                         // of sources
}

// Version tells which of two states of the libraries is newer.
type Version struct {
	Term   uint64 `json:"term"`
	Change uint64 `json:"change"`
}

func (v Version) newer(than Version) bool {
	return v.Term > than.Term || v.Term == than.Term && v.Change > than.Change
}

// Count is how many functions there are.
func (f *Functions) Count() int { return len(f.byName) }

// maxLibraries bounds the sources of all libraries together, in bytes: one message between nodes holds them.
const maxLibraries = 2 << 20

// What changes of functions are refused for. The words are Redis's, but for the last ones.
var (
	errNoLibrary = errors.New("ERR Library not found")
	errLibraries = fmt.Errorf("ERR all libraries together must not be longer than %d bytes", maxLibraries)
	errNoHome    = errors.New("CLUSTERDOWN no node can change functions now")
	errNoAnswer  = errors.New("ERR the node that changes functions has failed: the write may or may not have been done")
)

// Newest are all libraries, also if this node has missed a change. It may ask other nodes.
func (n *Registry) Newest() *Functions {
	if n.opt.Cluster != nil && (n.behind.Load() || n.synced.Load() == 0) {
		n.Sync(n.opt.Context)
	}
	return n.functions.Load()
}

// Functions are the libraries that this node has now.
func (n *Registry) Functions() *Functions { return n.functions.Load() }

// Function is [Functions.Find] in these.
func (n *Registry) Function(name []byte) *engine.Function { return n.Functions().Find(name) }

// Find finds a function by its name, whatever its case, or returns nil.
func (f *Functions) Find(name []byte) *engine.Function {
	if fn := f.byName[string(name)]; fn != nil {
		return fn
	}
	return f.byName[strings.ToLower(string(name))]
}

// with returns the libraries after some have been added. Each takes the place of one of its name if replace is true.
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
	if next.bytes > maxLibraries {
		return nil, errLibraries
	}
	return next, nil
}

// existsError refuses a library because of its name.
type existsError struct{ library string }

func (e *existsError) Error() string { return "ERR Library " + e.library + " already exists" }

// Change is what somebody wants to change about the libraries.
type Change struct {
	Remove  string   `json:"remove,omitempty"` // a library
	Flush   bool     `json:"flush,omitempty"`  // all libraries; before Add
	Add     [][]byte `json:"add,omitempty"`
	Replace bool     `json:"replace,omitempty"` // Add takes the places of libraries with these names
	Load    bool     `json:"load,omitempty"`    // it is FUNCTION LOAD, which has other words for an error
	Again   bool     `json:"again,omitempty"`   // it may have been made already

	// Shard is the node at whose shard port the change was asked for, if any: see fanout.go.
	Shard ring.NodeID `json:"shard,omitempty"`
}

// loadTime is how long a library may take to register its functions.
const loadTime = 500 * time.Millisecond

var errLoadTime = errors.New("FUNCTION LOAD timeout")

// parse compiles a library, and has it register its functions. The error is a reply, without its '-'.
func (n *Registry) parse(ctx context.Context, source []byte) (*engine.Library, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, loadTime, errLoadTime)
	defer cancel()
	return n.patient.Load(ctx, source)
}

// check returns the error of the first library that does not load. The home makes one change at a time, so an endless
// body would delay all other clients there.
func (n *Registry) check(sources [][]byte) error {
	for _, source := range sources {
		n.checks <- struct{}{} // the wait does not count against loadTime
		ctx, cancel := context.WithTimeoutCause(n.opt.Context, loadTime, errLoadTime)
		err := n.patient.Check(ctx, source)
		cancel()
		<-n.checks
		if err != nil {
			return err
		}
	}
	return nil
}

// apply returns the libraries after a change.
func (n *Registry) apply(ctx context.Context, f *Functions, c *Change) (*Functions, error) {
	next := f
	if c.Flush {
		next = &Functions{Version: f.Version}
	}
	if c.Remove != "" {
		kept := slices.DeleteFunc(slices.Clone(f.Libraries), func(l *engine.Library) bool { return l.Name == c.Remove })
		if len(kept) == len(f.Libraries) && !c.Again {
			return nil, errNoLibrary
		}
		next = &Functions{Version: f.Version, Libraries: kept}
	}
	var added []*engine.Library
	for _, source := range c.Add {
		l, err := n.parse(ctx, source)
		if err != nil {
			return nil, err
		}
		if c.Again && slices.ContainsFunc(next.Libraries, func(old *engine.Library) bool { return old.Source == l.Source }) {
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

// order is what the home needs to make changes one after the other.
type order struct {
	sync.Mutex
	term    uint64 // for which the home has the newest libraries
	fanOuts fanOuts
}

// changeWithin is for how long somebody is looked for who can change functions.
const changeWithin = 10 * time.Second

// retryAfter is the pause before a change is sent again that nobody has made.
const retryAfter = 50 * time.Millisecond

// Change changes the libraries of the whole cluster. It returns when all nodes have the new ones. The error is a reply, without its '-'.
func (n *Registry) Change(c *Change) error {
	size := 0
	for _, source := range c.Add {
		size += len(source)
	}
	if size > maxLibraries {
		return errLibraries
	}
	if err := n.check(c.Add); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(n.opt.Context, changeWithin)
	defer cancel()
	for {
		home, term, self := n.home()
		if self {
			if err, done := n.changeHere(ctx, term, c); done {
				return err
			}
		} else if home != "" {
			if a, err := n.opt.Cluster.Ask(ctx, home, &Question{Change: c}); err == nil && a.Changed {
				if a.Refused != "" {
					return errors.New(a.Refused)
				}
				return nil
			} else if errors.Is(err, ErrOldNodes) {
				return err
			} else if err != nil {
				c.Again = true
			}
		}
		select {
		case <-ctx.Done():
			if c.Again {
				return errNoAnswer
			}
			return errNoHome
		case <-time.After(retryAfter):
		}
	}
}

// changeHere makes a change at the home of functions. It answers false if this node turns out not to be that.
func (n *Registry) changeHere(ctx context.Context, term uint64, c *Change) (err error, done bool) { //nolint:revive // the error is the answer
	n.order.Lock()
	defer n.order.Unlock()
	if n.order.term != term {
		if !n.gather(ctx) {
			return nil, false
		}
		n.order.term = term
	}
	next, err := n.commitFanOut(ctx, term, c)
	if next == nil {
		return err, err != nil
	}
	answered, of := n.others(n.opt.Context, &Question{Functions: next.state()}, func(*Answer) {}) // also if whoever wants the change has given up
	if _, _, self := n.home(); answered == 0 && of > 0 && !self {
		return errNoAnswer, true // this node is cut off, and the next home may never learn of the change
	}
	return nil, true
}

// commit makes a change in the libraries of this node. It returns nothing at all if this node is not the home any more.
func (n *Registry) commit(ctx context.Context, term uint64, c *Change) (*Functions, error) {
	n.installing.Lock()
	defer n.installing.Unlock()
	defer n.freeUnloaded()
	old := n.functions.Load()
	next, err := n.apply(ctx, old, c)
	if err != nil {
		return nil, err
	}
	next.Version = Version{Term: max(term, old.Version.Term), Change: old.Version.Change + 1}
	if _, now, self := n.home(); !self || now != term {
		return nil, nil
	}
	n.functions.Store(next)
	return next, nil
}

// freeUnloaded frees the Lua states of libraries that were removed, replaced or refused. n.installing must be locked.
func (n *Registry) freeUnloaded() { n.patient.Retain(n.functions.Load().Libraries) }
