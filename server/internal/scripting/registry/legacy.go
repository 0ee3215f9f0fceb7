package registry

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// This file exists only for rolling upgrades from 0.2.0, which keeps the libraries in memory. There the primary of slot
// 0, the coordinator, applies each change and broadcasts all libraries, and a node that starts or has lost its lease
// asks its peers for them. Once all nodes are upgraded the libraries move into the catalogue, which always wins.

// legacyState is the state of the protocol of 0.2.0.
type legacyState struct {
	synced    atomic.Int64 // clock.Mono start time of the last successful legacySync, or 0
	compareAt atomic.Int64 // clock.Mono time at which antiEntropy is due
	migrating atomic.Bool
	ended     atomic.Bool // see PreventDowngrade

	sync.Mutex // serializes changes on the coordinator
	fanOuts    fanOuts
}

// Version orders the libraries of 0.2.0.
type Version struct {
	Term   uint64 `json:"term"`
	Change uint64 `json:"change"`
}

func (v Version) newer(than Version) bool {
	return v.Term > than.Term || v.Term == than.Term && v.Change > than.Change
}

// State is [Functions] as 0.2.0 sends them.
type State struct {
	Version Version  `json:"version"`
	Sources [][]byte `json:"sources"`
	LoadIDs []uint64 `json:"load_ids,omitempty"` // Library.LoadID per source; 0.2.0 ignores it
}

// changeTimeout is how long a change is retried while no coordinator is available.
const changeTimeout = 10 * time.Second

var (
	errNoCoordinator = errors.New("CLUSTERDOWN no node is available to coordinate function changes")
	// The Go client matches "may or may not have been done".
	errOutcomeUnknown = errors.New("ERR the node coordinating function changes failed: the write may or may not have been done")
)

// isLegacy reports whether other nodes may have libraries that are not in the catalogue.
func (reg *Registry) isLegacy() bool { return reg.opt.Cluster != nil && reg.required.Load() == nil }

// Unsaved reports whether this node has libraries that exist only in memory.
func (reg *Registry) Unsaved() bool { return reg.isLegacy() && reg.Functions().Count() > 0 }

// librariesOf returns the libraries that an update of s starts from.
func (reg *Registry) librariesOf(s *ring.Section) (*Functions, error) {
	if s != nil {
		return reg.install(s), nil
	}
	ctx, cancel := context.WithTimeout(reg.opt.Context, changeTimeout)
	defer cancel()
	if !retry(ctx, func() bool { return reg.legacySync(ctx) }) {
		return nil, errNoCoordinator
	}
	return reg.Functions(), nil
}

// PreventDowngrade makes the next lease renewal write the libraries to the catalogue, even if there are none. A cluster
// that has used its catalogue admits no node of 0.2.0.
func (reg *Registry) PreventDowngrade() { reg.legacy.ended.Store(true) }

// migrate starts moving the libraries into the catalogue, if that is due.
func (reg *Registry) migrate() {
	due := reg.Unsaved() || reg.isLegacy() && reg.legacy.ended.Load()
	if due && reg.opt.Catalog != nil && reg.opt.Catalog.Available() && reg.legacy.migrating.CompareAndSwap(false, true) {
		reg.opt.Go(func() {
			defer reg.legacy.migrating.Store(false)
			_ = reg.update(&Change{}, nil) // the next lease renewal retries
		})
	}
}

func (f *Functions) state() *State {
	s := &State{Version: f.legacy}
	for _, l := range f.Libraries {
		s.Sources, s.LoadIDs = append(s.Sources, []byte(l.Source)), append(s.LoadIDs, l.LoadID)
	}
	return s
}

// legacyInstall replaces the libraries with s if s is newer.
func (reg *Registry) legacyInstall(s *State) {
	if s == nil {
		return
	}
	reg.installing.Lock()
	defer reg.installing.Unlock()
	if old := reg.Functions(); old.version != 0 || !s.Version.newer(old.legacy) {
		return
	}
	list := make([]storedLibrary, len(s.Sources))
	for i, source := range s.Sources {
		if list[i].source = string(source); i < len(s.LoadIDs) {
			list[i].id = s.LoadIDs[i]
		}
	}
	next := reg.compile(list)
	next.legacy = s.Version
	reg.setFunctions(next)
	reg.freeUnloaded()
}

// legacySync installs the newest libraries of any node. It returns false if no peer responds.
func (reg *Registry) legacySync(ctx context.Context) bool {
	began := clock.Mono()
	answered, total := reg.broadcast(ctx, &Request{Newer: &reg.Functions().legacy}, func(a *Response) { reg.legacyInstall(a.Functions) })
	if answered == 0 && total > 0 {
		return false
	}
	reg.legacy.synced.Store(int64(began))
	reg.opt.Wake()
	return true
}

const antiEntropyInterval = 5 * time.Second

// antiEntropy periodically asks a random peer for newer libraries while old nodes remain. A node can miss a change
// without losing its lease, if only the coordinator cannot reach it or does not know it yet.
func (reg *Registry) antiEntropy() {
	if !reg.isLegacy() || reg.opt.Catalog != nil && reg.opt.Catalog.Available() {
		return
	}
	due, now := reg.legacy.compareAt.Load(), clock.Mono()
	if int64(now) < due || !reg.legacy.compareAt.CompareAndSwap(due, int64(now+antiEntropyInterval)) {
		return
	}
	reg.opt.Go(func() {
		nodes := reg.opt.Cluster.Others()
		if len(nodes) == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(reg.opt.Context, antiEntropyInterval)
		defer cancel()
		if a, err := reg.opt.Cluster.Call(ctx, nodes[rand.IntN(len(nodes))], &Request{Newer: &reg.Functions().legacy}); err == nil {
			reg.legacyInstall(a.Functions) // not a.Flushes: a missed SCRIPT FLUSH is harmless, but a late one is not
		}
	})
}

func (reg *Registry) legacyReady(lost time.Duration) bool {
	if time.Duration(reg.legacy.synced.Load()) > lost {
		return true
	}
	reg.catchUp()
	return false
}

// legacyHandle serves the parts of q that concern libraries.
func (reg *Registry) legacyHandle(ctx context.Context, q *Request, a *Response) {
	reg.legacyInstall(q.Functions)
	if q.Change != nil && reg.opt.Cluster != nil {
		var err error
		if a.Changed, err = reg.coordinate(ctx, q.Change); err != nil {
			a.Refused = err.Error()
		}
	}
	if f := reg.Functions(); q.Newer != nil && f.legacy.newer(*q.Newer) {
		a.Functions = f.state()
	}
}

// legacyChange has the coordinator make a change.
func (reg *Registry) legacyChange(c *Change, added []*engine.Library) error {
	ctx, cancel := context.WithTimeout(reg.opt.Context, changeTimeout)
	defer cancel()
	var a *Response
	var err error
	done := retry(ctx, func() bool {
		id, _ := reg.opt.Cluster.Coordinator()
		if id == "" {
			return false
		}
		a, err = reg.opt.Cluster.Call(ctx, id, &Request{Change: c})
		c.Retry = c.Retry || err != nil
		return err == nil && a.Changed || errors.Is(err, ErrOldNodes)
	})
	switch {
	case !done && c.Retry:
		return errOutcomeUnknown
	case !done:
		return errNoCoordinator
	case err != nil:
		return err
	case a.Refused != "":
		return errors.New(a.Refused)
	}
	// If an old node still remains, the migration comes later and includes the change. Otherwise it may have missed it.
	c.Retry = true
	if err := reg.update(c, added); err != nil && !errors.Is(err, ErrOldNodes) {
		return errOutcomeUnknown
	}
	return nil
}

// coordinate applies and broadcasts a change. done is false if this node cannot act as coordinator now.
func (reg *Registry) coordinate(ctx context.Context, c *Change) (done bool, err error) {
	added, err := reg.check(c.Add)
	if err != nil {
		return true, err
	}
	reg.legacy.Lock()
	defer reg.legacy.Unlock()
	synced := reg.legacySync(ctx)
	id, term := reg.opt.Cluster.Coordinator()
	if !synced || id != reg.opt.Self {
		return false, nil
	}
	reg.installing.Lock() // waits for libraries from the previous coordinator
	old := *reg.Functions()
	reg.installing.Unlock()
	old.fanOuts = reg.legacy.fanOuts
	next, err := old.applyFanOut(c, added)
	if err != nil {
		return true, err
	}
	reg.legacy.fanOuts, next.legacy = next.fanOuts, Version{Term: max(term, old.legacy.Term), Change: old.legacy.Change + 1}
	q := &Request{Functions: next.state()}
	reg.legacyInstall(q.Functions)
	answered, total := reg.broadcast(reg.opt.Context, q, func(*Response) {}) // even if the requester has timed out
	if id, _ := reg.opt.Cluster.Coordinator(); answered == 0 && total > 0 && id != reg.opt.Self {
		return true, errOutcomeUnknown // partitioned: the next coordinator may never see the change
	}
	return true, nil
}

// HandOver sends unsaved libraries to the given nodes in turn, until one has them or newer ones. It reports whether
// this node can shut down without losing a function.
func (reg *Registry) HandOver(ctx context.Context, to []ring.NodeID) bool {
	if !reg.Unsaved() {
		return true
	}
	q := &Request{Functions: reg.Functions().state()}
	for _, id := range to {
		callCtx, cancel := context.WithTimeout(ctx, reg.opt.Timeout)
		_, err := reg.opt.Cluster.Call(callCtx, id, q)
		cancel()
		if err == nil || errors.Is(err, ErrOldNodes) { // after a downgrade no node can take functions
			return true
		}
	}
	return false
}
