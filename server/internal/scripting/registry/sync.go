package registry

import (
	"context"
	"errors"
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

	// For rolling upgrades; see legacy.go.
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

// pageBytes limits the sources in one response, unless a single source is longer.
const pageBytes = 1 << 20

// Handle serves a request from another node.
func (reg *Registry) Handle(ctx context.Context, q *Request) (*Response, error) {
	a := &Response{Synced: reg.synced.Load() > 0}
	if q.Flushes > 0 {
		reg.flush(q.Flushes)
	}
	if len(q.Put) > 0 && len(q.Put) <= engine.MaxSource {
		reg.sources.putFromPeer(q.Put, true)
	}
	reg.legacyHandle(ctx, q, a)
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
	return a, nil
}

// Sync fetches the scripts from the other nodes. It returns false if none responds.
func (reg *Registry) Sync(ctx context.Context) bool {
	if reg.opt.Cluster == nil {
		return true
	}
	began := clock.Mono()
	if reg.isLegacy() && !reg.legacySync(ctx) {
		return false
	}
	others := reg.opt.Cluster.Others()
	ok := len(others) == 0
	for _, id := range others {
		copied, complete := reg.copyFrom(ctx, id)
		if ok = ok || copied; complete {
			break
		}
	}
	if ok {
		reg.synced.Store(int64(began))
	}
	return ok
}

// copyFrom copies all scripts from a node. complete means that the node was itself synced.
func (reg *Registry) copyFrom(ctx context.Context, id ring.NodeID) (copied, complete bool) {
	for after := ""; ; {
		callCtx, cancel := context.WithTimeout(ctx, reg.opt.Timeout)
		a, err := reg.opt.Cluster.Call(callCtx, id, &Request{Pages: true, After: after})
		cancel()
		if err != nil {
			return false, false
		}
		if reg.storeSources(a); len(a.Sources) == 0 {
			return true, a.Synced
		}
		after = digestOf(a.Sources[len(a.Sources)-1])
	}
}

// LeaseRenewed must be called with the clock.Mono expiry of each new lease. A gap between leases triggers a sync.
func (reg *Registry) LeaseRenewed(until time.Duration) {
	if before := time.Duration(reg.leased.Swap(int64(until))); before < clock.Mono() {
		reg.behind.Store(true)
		reg.opt.Wake() // see ReadyFunctions
	}
	if reg.opt.Cluster != nil && reg.behind.Load() {
		reg.catchUp()
	} else {
		reg.antiEntropy()
	}
	reg.migrate()
}

// CaughtUp reports whether this node has synced since it started or last lost its lease.
func (reg *Registry) CaughtUp() bool {
	return reg.opt.Cluster == nil || reg.synced.Load() > 0 && !reg.behind.Load() && !reg.syncing.Load() && reg.installed()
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
