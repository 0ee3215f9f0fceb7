package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// Functions is an immutable snapshot of all function libraries.
type Functions struct {
	Libraries []*engine.Library           // sorted by name
	byName    map[string]*engine.Function // keyed by lower-case function name
	bytes     int                         // total size of the sources
	fanOuts   fanOuts
	version   uint64 // of the catalogue's section; 0 if the libraries are not from there
	legacy    Version
}

// Count returns the number of functions.
func (f *Functions) Count() int { return len(f.byName) }

// maxLibraryBytes limits the total size of all library sources, which must fit in one message between nodes.
const maxLibraryBytes = 2 << 20

// Error replies for rejected changes. Only the first exists in Redis.
var (
	errNoLibrary = errors.New("ERR Library not found")
	errLibraries = fmt.Errorf("ERR total size of function libraries exceeds the limit of %d bytes", maxLibraryBytes)
)

// Functions returns this node's current libraries.
func (reg *Registry) Functions() *Functions { return reg.functions.Load() }

// setFunctions makes f the current libraries, and counts their memory.
func (reg *Registry) setFunctions(f *Functions) {
	reg.sources.memory.Add(f.memory() - reg.functions.Swap(f).memory())
}

func (f *Functions) memory() (bytes int) {
	for _, l := range f.Libraries {
		bytes += l.Bytes()
	}
	return bytes
}

// Function calls [Functions.Find] on the current libraries.
func (reg *Registry) Function(name []byte) *engine.Function { return reg.Functions().Find(name) }

// Find returns the function with the given name, ignoring case, or nil.
func (f *Functions) Find(name []byte) *engine.Function {
	if fn := f.byName[string(name)]; fn != nil {
		return fn
	}
	return f.byName[strings.ToLower(string(name))]
}

// newFunctions sorts and indexes libraries. With the error for a duplicate function it still returns a usable result.
func newFunctions(libraries []*engine.Library) (f *Functions, err error) {
	slices.SortFunc(libraries, func(a, b *engine.Library) int { return strings.Compare(a.Name, b.Name) })
	f = &Functions{Libraries: libraries, byName: map[string]*engine.Function{}}
	for _, l := range libraries {
		f.bytes += len(l.Source)
		for _, fn := range l.Functions {
			name := strings.ToLower(fn.Name)
			if f.byName[name] != nil && err == nil {
				err = fmt.Errorf("ERR Function %s already exists", fn.Name)
			}
			f.byName[name] = fn
		}
	}
	return f, err
}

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

// newLoadID returns an ID that is not 0. Loading the same source under a new ID resets its variables.
func newLoadID() uint64 { return rand.Uint64() | 1 }

// check compiles libraries and runs their bodies, to learn their names and functions. It runs before changes are
// serialized, so that an endless body does not delay other clients.
func (reg *Registry) check(sources [][]byte) (libraries []*engine.Library, err error) {
	size := 0
	for _, source := range sources {
		size += len(source)
	}
	if size > maxLibraryBytes {
		return nil, errLibraries
	}
	for _, source := range sources {
		reg.checks <- struct{}{} // the wait does not count against loadTime
		ctx, cancel := context.WithTimeoutCause(reg.opt.Context, loadTime, errLoadTime)
		l, err := reg.background.Check(ctx, source)
		cancel()
		<-reg.checks
		if err != nil {
			return nil, err
		}
		l.LoadID = newLoadID()
		libraries = append(libraries, l)
	}
	return libraries, nil
}

// apply returns the libraries after a change. added has the libraries of c.Add.
func (f *Functions) apply(c *Change, added []*engine.Library) (*Functions, error) {
	byName := map[string]*engine.Library{}
	if !c.Flush {
		for _, l := range f.Libraries {
			byName[l.Name] = l
		}
	}
	if c.Remove != "" && byName[c.Remove] == nil && !c.Retry {
		return nil, errNoLibrary
	}
	delete(byName, c.Remove)
	for _, l := range added {
		switch old := byName[l.Name]; {
		case old != nil && c.Retry && old.Source == l.Source:
		case old == nil || c.Replace:
			byName[l.Name] = l
		case c.Load:
			return nil, fmt.Errorf("ERR Library '%s' already exists", l.Name)
		default:
			return nil, fmt.Errorf("ERR Library %s already exists", l.Name)
		}
	}
	next, err := newFunctions(slices.Collect(maps.Values(byName)))
	if err == nil && next.bytes > maxLibraryBytes {
		err = errLibraries
	}
	return next, err
}

// errServerGlobal refuses a library that 0.2.0 cannot run. Every release with the catalogue knows the name.
var errServerGlobal = errors.New("ERR the name 'server' is unavailable in libraries until all nodes are upgraded: use 'redis'")

// Change modifies the cluster's libraries, and waits until all nodes have them. The error is a reply without the '-'.
func (reg *Registry) Change(c *Change) error {
	added, err := reg.check(c.Add)
	if err != nil {
		return err
	}
	if err = reg.update(c, added); errors.Is(err, ErrOldNodes) {
		if reg.opt.Catalog != nil && slices.ContainsFunc(added, (*engine.Library).UsesServer) {
			return errServerGlobal
		}
		return reg.legacyChange(new(*c), added)
	}
	return err
}
