package registry

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// Request is a message from one node's registry to another's.
type Request struct {
	Put     []byte   `json:"put,omitempty"`     // a script to store
	Want    []string `json:"want,omitempty"`    // digests of scripts to return
	Pages   bool     `json:"pages,omitempty"`   // return a page of all scripts, ordered by digest
	After   string   `json:"after,omitempty"`   // the page starts after this digest
	Flushes uint64   `json:"flushes,omitempty"` // SCRIPT FLUSH number; flush if above the receiver's

	Kill    Kind `json:"kill,omitempty"`
	Running bool `json:"running,omitempty"` // return the longest-running function

	Functions *State   `json:"functions,omitempty"` // libraries to install if they are newer
	Newer     *Version `json:"newer,omitempty"`     // return the libraries if newer than this
	Change    *Change  `json:"change,omitempty"`    // a change for the coordinator to apply
}

// Response is the reply to a [Request].
type Response struct {
	Sources   [][]byte `json:"sources,omitempty"`
	Loaded    []bool   `json:"loaded,omitempty"` // which of Sources are from SCRIPT LOAD
	Flushes   uint64   `json:"flushes,omitempty"`
	Killed    bool     `json:"killed,omitempty"`
	Others    bool     `json:"others,omitempty"` // only scripts of the other kind are running
	Running   *Run     `json:"running,omitempty"`
	Functions *State   `json:"functions,omitempty"`
	Changed   bool     `json:"changed,omitempty"` // the coordinator has applied or rejected the change
	Refused   string   `json:"refused,omitempty"` // the error reply for a rejected change
	Synced    bool     `json:"synced,omitempty"`  // the responding node has completed a sync
}

func (r *Response) add(src source) {
	r.Sources, r.Loaded = append(r.Sources, []byte(src.text)), append(r.Loaded, src.loaded)
}

// ErrOldNodes means that some nodes are too old to share scripts and functions.
var ErrOldNodes = errors.New("ERR functions are unavailable until all nodes are upgraded")

// State is the wire form of [Functions].
type State struct {
	Version Version  `json:"version"`
	Sources [][]byte `json:"sources"`
	LoadIDs []uint64 `json:"load_ids,omitempty"` // Library.LoadID per source; optional; older nodes ignore it
}

// pageBytes limits the sources in one response, unless a single source is longer.
const pageBytes = 1 << 20

func (f *Functions) state() *State {
	s := &State{Version: f.Version}
	for _, l := range f.Libraries {
		s.Sources, s.LoadIDs = append(s.Sources, []byte(l.Source)), append(s.LoadIDs, l.LoadID)
	}
	return s
}

// Handle serves a request from another node.
func (reg *Registry) Handle(ctx context.Context, q *Request) (*Response, error) {
	a := &Response{Synced: reg.synced.Load() > 0}
	if q.Flushes > 0 {
		reg.flush(q.Flushes)
	}
	if len(q.Put) > 0 && len(q.Put) <= engine.MaxSource {
		reg.sources.put(digestOf(q.Put), source{text: string(q.Put), loaded: true})
	}
	if q.Functions != nil {
		if err := reg.install(ctx, q.Functions); err != nil {
			return nil, err
		}
	}
	if q.Change != nil {
		if _, term, self := reg.coordinator(); self {
			err, done := reg.coordinateChange(ctx, term, q.Change)
			if a.Changed = done; err != nil {
				a.Refused = err.Error()
			}
		}
	}
	if q.Kill != "" {
		a.Killed, a.Others = reg.killOldest(q.Kill)
	}
	if q.Running {
		a.Running = reg.LongestLocal()
	}
	reg.sources.RLock()
	a.Flushes = reg.sources.flushes
	reg.sources.RUnlock()
	if q.Pages {
		reg.sources.page(a, q.After, pageBytes)
	}
	size := 0
	for _, digest := range q.Want[:min(len(q.Want), maxWanted)] {
		if src, ok := reg.sources.get([]byte(digest)); ok && (size == 0 || size+len(src.text) <= pageBytes) {
			a.add(src)
			size += len(src.text)
		}
	}
	if f := reg.functions.Load(); q.Newer != nil && f.Version.newer(*q.Newer) {
		a.Functions = f.state()
	}
	return a, nil
}

// coordinator returns the node that applies changes to functions.
func (reg *Registry) coordinator() (id ring.NodeID, term uint64, self bool) {
	if reg.opt.Cluster == nil {
		return reg.opt.Self, 1, true
	}
	id, term = reg.opt.Cluster.Coordinator()
	return id, term, id == reg.opt.Self
}

// install replaces the libraries with s if s is newer.
func (reg *Registry) install(ctx context.Context, s *State) error {
	reg.installing.Lock()
	defer reg.installing.Unlock()
	old := reg.functions.Load()
	if !s.Version.newer(old.Version) {
		return nil
	}
	defer reg.freeUnloaded()
	known := map[string]*engine.Library{}
	for _, l := range old.Libraries {
		known[l.Source] = l
	}
	var list []*engine.Library
	for i, source := range s.Sources {
		var id uint64
		if i < len(s.LoadIDs) {
			id = s.LoadIDs[i]
		}
		l := known[string(source)]
		if l == nil || id != 0 && id != l.LoadID { // loading the same source again resets its variables
			var err error
			if l, err = reg.background.Load(ctx, source); err != nil {
				return err
			}
			l.LoadID = id
		}
		list = append(list, l)
	}
	next, err := new(Functions).with(list, false)
	if err != nil {
		return err
	}
	next.Version = s.Version
	reg.functions.Store(next)
	return nil
}

// syncFunctions installs the newest libraries of any node. It returns false if that fails or no peer responds.
func (reg *Registry) syncFunctions(ctx context.Context) bool {
	failed := false
	version := reg.functions.Load().Version
	answered, total := reg.broadcast(ctx, &Request{Newer: &version}, func(a *Response) {
		if a.Functions != nil && reg.install(ctx, a.Functions) != nil {
			failed = true
		}
	})
	return !failed && (answered > 0 || total == 0)
}

// Sync fetches the functions and scripts from the other nodes. It returns false if the functions could not be synced.
func (reg *Registry) Sync(ctx context.Context) bool {
	if reg.opt.Cluster == nil {
		return true
	}
	began := clock.Mono()
	if !reg.syncFunctions(ctx) {
		return false
	}
	reg.functionsSynced.Store(int64(began))
	reg.opt.Wake() // calls of functions need not wait for the scripts
	for _, id := range reg.opt.Cluster.Others() {
		if reg.copyFrom(ctx, id) {
			break
		}
	}
	reg.synced.Store(int64(began))
	return true
}

// copyFrom copies all scripts from a node. It reports whether that succeeded and the node was itself synced.
func (reg *Registry) copyFrom(ctx context.Context, id ring.NodeID) bool {
	for after := ""; ; {
		callCtx, cancel := context.WithTimeout(ctx, reg.opt.Timeout)
		a, err := reg.opt.Cluster.Call(callCtx, id, &Request{Pages: true, After: after})
		cancel()
		if err != nil {
			return false
		}
		if reg.storeSources(a); len(a.Sources) == 0 {
			return a.Synced
		}
		after = digestOf(a.Sources[len(a.Sources)-1])
	}
}

// LeaseRenewed must be called with the clock.Mono expiry of each new lease. A gap between leases triggers a sync.
func (reg *Registry) LeaseRenewed(until time.Duration) {
	if before := time.Duration(reg.leased.Swap(int64(until))); before < clock.Mono() {
		reg.behind.Store(true)
	}
	switch {
	case reg.opt.Cluster == nil:
	case reg.behind.Load():
		reg.catchUp()
	default:
		reg.antiEntropy()
	}
}

// CaughtUp reports whether this node has synced since it started or last lost its lease.
func (reg *Registry) CaughtUp() bool {
	return reg.opt.Cluster == nil || reg.synced.Load() > 0 && !reg.behind.Load() && !reg.syncing.Load()
}

// catchUp starts a background sync, unless one is running.
func (reg *Registry) catchUp() {
	if !reg.syncing.CompareAndSwap(false, true) {
		return
	}
	reg.opt.Go(func() {
		reg.behind.Store(false)
		if !reg.Sync(reg.opt.Context) {
			reg.behind.Store(true)
		}
		reg.syncing.Store(false)
		reg.opt.Wake()
	})
}

const antiEntropyInterval = 5 * time.Second

// antiEntropy asks a random peer for newer libraries, once per antiEntropyInterval. A node can miss a change without
// losing its lease, if only the coordinator cannot reach it or does not know it yet.
func (reg *Registry) antiEntropy() {
	last, now := reg.compared.Load(), clock.Mono()
	if now-time.Duration(last) < antiEntropyInterval || !reg.compared.CompareAndSwap(last, int64(now)) {
		return
	}
	reg.opt.Go(func() {
		nodes := reg.opt.Cluster.Others()
		if len(nodes) == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(reg.opt.Context, antiEntropyInterval)
		defer cancel()
		version := reg.functions.Load().Version
		a, err := reg.opt.Cluster.Call(ctx, nodes[rand.IntN(len(nodes))], &Request{Newer: &version})
		// a.Flushes is ignored: a missed SCRIPT FLUSH is harmless, but a late one is not.
		if err == nil && a.Functions != nil {
			_ = reg.install(reg.opt.Context, a.Functions) // the next round retries
			reg.opt.Wake()
		}
	})
}
