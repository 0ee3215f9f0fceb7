package registry

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// Catalog is the replicated store of the libraries. It must pass each new section to [Registry.Follow].
type Catalog interface {
	// Available reports whether all nodes are known to support the catalogue.
	Available() bool
	// Update is like control.Catalog.Update. Its own errors are client replies, among them ErrOldNodes.
	Update(ctx context.Context, edit func(*ring.Section) (map[string]string, error)) error
}

const (
	// A library's entry is named by its LoadID in this base, and holds its source.
	loadIDBase = 36
	// fanOutsEntry names the only other entry, which holds Functions.fanOuts.
	fanOutsEntry = "#fan-outs"
	// Follow waits Options.Timeout/followDivisor for a compilation, which leaves time to renew the lease.
	followDivisor = 8
	// installTime limits the body of a library that has finished within loadTime on another node.
	installTime = 20 * loadTime
)

// Follow adopts a section of the catalogue. After it returns, no function call starts with older libraries: if they
// take long to compile, calls are held until then. It must not be called concurrently.
func (reg *Registry) Follow(s *ring.Section) {
	if s.Version() <= reg.required.Load().Version() || reg.opt.Context.Err() != nil {
		return
	}
	done := make(chan struct{})
	reg.opt.Go(func() {
		if s.Version() >= reg.required.Load().Version() {
			reg.install(s)
		}
		close(done)
		reg.opt.Wake()
	})
	select {
	case <-done:
	case <-time.After(reg.opt.Timeout / followDivisor):
	}
	reg.required.Store(s)
}

// install returns the libraries of a section, and makes them current unless newer ones are.
func (reg *Registry) install(s *ring.Section) *Functions {
	reg.installing.Lock()
	defer reg.installing.Unlock()
	old := reg.functions.Load()
	if old.version == s.Version() {
		return old
	}
	defer reg.freeUnloaded()
	entries := s.Entries()
	var list []storedLibrary
	for name, source := range entries {
		if id, err := strconv.ParseUint(name, loadIDBase, 64); err == nil {
			list = append(list, storedLibrary{id, source})
		}
	}
	next := reg.compile(list)
	next.version, next.fanOuts = s.Version(), fanOuts(entries[fanOutsEntry])
	if next.version > old.version {
		reg.setFunctions(next)
	}
	return next
}

// LibrarySources returns the sources of the libraries in a section, in a fixed order.
func LibrarySources(s *ring.Section) []string {
	entries := s.Entries()
	delete(entries, fanOutsEntry)
	return slices.Sorted(maps.Values(entries))
}

type storedLibrary struct {
	id     uint64 // 0 if it comes from a node of 0.2.0
	source string
}

// compile loads the libraries that this node lacks, and reuses the others with their variables. A library that fails
// here stays listed without functions, so that the next change keeps and retries it. The caller must hold
// reg.installing.
func (reg *Registry) compile(list []storedLibrary) *Functions {
	known := map[string]*engine.Library{}
	for _, l := range reg.functions.Load().Libraries {
		known[l.Source] = l
	}
	var loaded []*engine.Library
	for _, stored := range list {
		l := known[stored.source]
		if l == nil || len(l.Functions) == 0 || stored.id != 0 && stored.id != l.LoadID {
			l = reg.load([]byte(stored.source))
			if l.LoadID = stored.id; l.LoadID == 0 {
				l.LoadID = newLoadID()
			}
		}
		loaded = append(loaded, l)
	}
	next, _ := newFunctions(loaded) // the node that made the change has checked the names
	return next
}

func (reg *Registry) load(source []byte) *engine.Library {
	ctx, cancel := context.WithTimeoutCause(reg.opt.Context, installTime, errLoadTime)
	defer cancel()
	l, err := reg.background.Load(ctx, source)
	if err == nil {
		return l
	}
	name, _ := engine.LibraryName(source)
	if log := reg.opt.Logger; log != nil && reg.opt.Context.Err() == nil {
		log.Error("this node cannot load a function library: replace it with FUNCTION LOAD REPLACE", "library", name, "err", err)
	}
	return &engine.Library{Name: name, Source: string(source)}
}

// freeUnloaded frees the Lua states of removed or replaced libraries. The caller must hold reg.installing.
func (reg *Registry) freeUnloaded() { reg.background.Retain(reg.functions.Load().Libraries) }

// update makes a change in the catalogue. added has the libraries of c.Add.
func (reg *Registry) update(c *Change, added []*engine.Library) error {
	if reg.opt.Catalog == nil {
		return ErrOldNodes
	}
	err := reg.opt.Catalog.Update(reg.opt.Context, func(s *ring.Section) (map[string]string, error) {
		old, err := reg.librariesOf(s)
		if err != nil {
			return nil, err
		}
		next, err := old.applyFanOut(c, added)
		if err != nil {
			return nil, err
		}
		entries := map[string]string{}
		// FUNCTION FLUSH alone must not prevent a downgrade.
		if s != nil || len(old.Libraries)+len(next.Libraries) > 0 || reg.legacy.ended.Load() {
			entries[fanOutsEntry] = string(next.fanOuts)
		}
		for _, l := range next.Libraries {
			entries[strconv.FormatUint(l.LoadID, loadIDBase)] = l.Source
		}
		return entries, nil
	})
	if errors.Is(err, ring.ErrCatalogFull) {
		return errLibraries
	}
	reg.awaitInstalled()
	return err
}

func (reg *Registry) installed() bool {
	return reg.required.Load().Version() <= reg.functions.Load().version
}

func (reg *Registry) awaitInstalled() {
	if !reg.installed() {
		reg.install(reg.required.Load())
	}
}

// ReadyFunctions reports whether this node has the current functions. lost is the clock.Mono time at which it last lost
// its lease, or 0: it may have missed a change until it has a new one.
func (reg *Registry) ReadyFunctions(lost time.Duration) bool {
	switch {
	case reg.opt.Cluster == nil:
		return reg.installed()
	case reg.leased.Load() == 0: // the cluster may have begun to use the catalogue while this node was down
		return false
	case reg.isLegacy():
		return reg.legacyReady(lost)
	}
	return time.Duration(reg.leased.Load()) > lost && reg.installed()
}

// Newest is like Functions, but first catches up if this node may have missed a change.
func (reg *Registry) Newest() *Functions {
	if reg.opt.Cluster != nil && reg.opt.Catalog != nil {
		ctx, cancel := context.WithTimeout(reg.opt.Context, reg.opt.Timeout)
		defer cancel()
		retry(ctx, func() bool { return time.Duration(reg.leased.Load()) > clock.Mono() })
	}
	if reg.isLegacy() && !reg.CaughtUp() {
		reg.legacySync(reg.opt.Context)
	}
	reg.awaitInstalled()
	return reg.functions.Load()
}

// localCatalog is the Catalog of a registry without a cluster.
type localCatalog struct {
	follow func(*ring.Section)

	sync.Mutex
	m *ring.Map // nil before the first update
}

func (*localCatalog) Available() bool { return true }

func (lc *localCatalog) Update(_ context.Context, edit func(*ring.Section) (map[string]string, error)) error {
	lc.Lock()
	defer lc.Unlock()
	if lc.m == nil {
		lc.m = ring.NewMap()
	}
	want, err := edit(lc.m.Catalog[ring.KindFunction])
	if err != nil {
		return err
	}
	update, differs, err := lc.m.Catalog.Diff(ring.KindFunction, want)
	if !differs {
		return err
	}
	next, err := lc.m.Apply(update)
	if err == nil {
		lc.m = next
		lc.follow(next.Catalog[ring.KindFunction])
	}
	return err
}
