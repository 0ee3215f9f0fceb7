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
type Question struct {
	Put     []byte   `json:"put,omitempty"`     // a script to store
	Want    []string `json:"want,omitempty"`    // digests of scripts to return
	Pages   bool     `json:"pages,omitempty"`   // return a page of all scripts, ordered by digest
	After   string   `json:"after,omitempty"`   // the page starts after this digest
	Flushes uint64   `json:"flushes,omitempty"` // see sources.flushes

	Kill    Kind `json:"kill,omitempty"`
	Running bool `json:"running,omitempty"` // return the longest-running function

	Functions *State   `json:"functions,omitempty"` // libraries to install if they are newer
	Newer     *Version `json:"newer,omitempty"`     // return the libraries if newer than this
	Change    *Change  `json:"change,omitempty"`    // a change for the coordinator to apply
}

// Response is the reply to a [Request].
type Answer struct {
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

func (a *Answer) add(src source) {
	a.Sources, a.Loaded = append(a.Sources, []byte(src.text)), append(a.Loaded, src.loaded)
}

// ErrOldNodes means that some nodes are too old to share scripts and functions.
var ErrOldNodes = errors.New("ERR functions are possible when all nodes have this version")

// State is the wire form of [Functions].
type State struct {
	Version Version  `json:"version"`
	Sources [][]byte `json:"sources"`
	LoadIDs []uint64 `json:"load_ids,omitempty"` // of each source; optional, and ignored by older nodes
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
func (n *Registry) Answer(ctx context.Context, q *Question) (*Answer, error) {
	a := &Answer{Synced: n.synced.Load() > 0}
	if q.Flushes > 0 {
		n.flush(q.Flushes)
	}
	if len(q.Put) > 0 && len(q.Put) <= engine.MaxSource {
		n.sources.put(sumOf(q.Put), source{text: string(q.Put), loaded: true})
	}
	if q.Functions != nil {
		if err := n.install(ctx, q.Functions); err != nil {
			return nil, err
		}
	}
	if q.Change != nil {
		if _, term, self := n.home(); self {
			err, done := n.changeHere(ctx, term, q.Change)
			if a.Changed = done; err != nil {
				a.Refused = err.Error()
			}
		}
	}
	if q.Kill != "" {
		a.Killed, a.Others = n.killHere(q.Kill)
	}
	if q.Running {
		a.Running = n.LongestLocal()
	}
	n.sources.RLock()
	a.Flushes = n.sources.flushes
	n.sources.RUnlock()
	if q.Pages {
		n.sources.page(a, q.After, pageBytes)
	}
	size := 0
	for _, sum := range q.Want[:min(len(q.Want), maxWanted)] {
		if src, ok := n.sources.get([]byte(sum)); ok && (size == 0 || size+len(src.text) <= pageBytes) {
			a.add(src)
			size += len(src.text)
		}
	}
	if f := n.functions.Load(); q.Newer != nil && f.Version.newer(*q.Newer) {
		a.Functions = f.state()
	}
	return a, nil
}

// coordinator returns the node that applies changes to functions.
func (n *Registry) home() (id ring.NodeID, term uint64, self bool) {
	if n.opt.Cluster == nil {
		return n.opt.Self, 1, true
	}
	id, term = n.opt.Cluster.Home()
	return id, term, id == n.opt.Self
}

// install replaces the libraries with s if s is newer.
func (n *Registry) install(ctx context.Context, s *State) error {
	n.installing.Lock()
	defer n.installing.Unlock()
	old := n.functions.Load()
	if !s.Version.newer(old.Version) {
		return nil
	}
	defer n.freeUnloaded()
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
			if l, err = n.patient.Load(ctx, source); err != nil {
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
	n.functions.Store(next)
	return nil
}

// syncFunctions installs the newest libraries of any node. It returns false if that fails or no peer responds.
func (n *Registry) gather(ctx context.Context) bool {
	failed := false
	version := n.functions.Load().Version
	answered, of := n.others(ctx, &Question{Newer: &version}, func(a *Answer) {
		if a.Functions != nil && n.install(ctx, a.Functions) != nil {
			failed = true
		}
	})
	return !failed && (answered > 0 || of == 0)
}

// Sync fetches the functions and scripts from the other nodes. It returns false if the functions could not be synced.
func (n *Registry) Sync(ctx context.Context) bool {
	if n.opt.Cluster == nil {
		return true
	}
	began := clock.Mono()
	if !n.gather(ctx) {
		return false
	}
	n.gathered.Store(int64(began))
	n.opt.Wake() // calls of functions need not wait for the scripts
	for _, id := range n.opt.Cluster.Others() {
		if n.copyFrom(ctx, id) {
			break
		}
	}
	n.synced.Store(int64(began))
	return true
}

// copyFrom copies all scripts from a node. It reports whether that succeeded and the node was itself synced.
func (n *Registry) copyFrom(ctx context.Context, id ring.NodeID) bool {
	for after := ""; ; {
		asking, cancel := context.WithTimeout(ctx, n.opt.Patience)
		a, err := n.opt.Cluster.Ask(asking, id, &Question{Pages: true, After: after})
		cancel()
		if err != nil {
			return false
		}
		if n.takeSources(a); len(a.Sources) == 0 {
			return a.Synced
		}
		after = sumOf(a.Sources[len(a.Sources)-1])
	}
}

// LeaseRenewed must be called with the clock.Mono expiry of each new lease. A gap between leases triggers a sync.
func (n *Registry) Leased(until time.Duration) {
	if before := time.Duration(n.leased.Swap(int64(until))); before < clock.Mono() {
		n.behind.Store(true)
	}
	switch {
	case n.opt.Cluster == nil:
	case n.behind.Load():
		n.catchUp()
	default:
		n.compare()
	}
}

// CaughtUp reports whether this node has synced since it started or last lost its lease.
func (n *Registry) CaughtUp() bool {
	return n.opt.Cluster == nil || n.synced.Load() > 0 && !n.behind.Load() && !n.syncing.Load()
}

// catchUp starts a background sync, unless one is running.
func (n *Registry) catchUp() {
	if !n.syncing.CompareAndSwap(false, true) {
		return
	}
	n.opt.Go(func() {
		n.behind.Store(false)
		if !n.Sync(n.opt.Context) {
			n.behind.Store(true)
		}
		n.syncing.Store(false)
		n.opt.Wake()
	})
}

const compareEvery = 5 * time.Second

// antiEntropy asks a random peer for newer libraries, once per antiEntropyInterval. A node can miss a change without
// losing its lease, if only the coordinator cannot reach it or does not know it yet.
func (n *Registry) compare() {
	last, now := n.compared.Load(), clock.Mono()
	if now-time.Duration(last) < compareEvery || !n.compared.CompareAndSwap(last, int64(now)) {
		return
	}
	n.opt.Go(func() {
		nodes := n.opt.Cluster.Others()
		if len(nodes) == 0 {
			return
		}
		ctx, cancel := context.WithTimeout(n.opt.Context, compareEvery)
		defer cancel()
		version := n.functions.Load().Version
		a, err := n.opt.Cluster.Ask(ctx, nodes[rand.IntN(len(nodes))], &Question{Newer: &version})
		// a.Flushes is ignored: a missed SCRIPT FLUSH is harmless, but a late one is not.
		if err == nil && a.Functions != nil {
			_ = n.install(n.opt.Context, a.Functions) // the next round retries
			n.opt.Wake()
		}
	})
}
