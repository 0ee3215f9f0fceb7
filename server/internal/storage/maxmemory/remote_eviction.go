package maxmemory

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Replica data counts towards maxmemory, but only its primary may evict it. So a node that must evict asks those
// primaries to evict keys that are colder than its own: see docs/internals/store.md.
//
// Ranks have a resolution of one second. On ties, each primary frees in proportion to its share of the requester's
// memory. The requester starts slightly below its limit, so that its writes proceed while colder keys are evicted.
//
// Rejected: ranking keys on the replica, because it does not see the reads that the primary serves.

// RemoteEvictionRequest is the wire form of [store.RemoteEviction].
type RemoteEvictionRequest struct {
	Older  int64  `json:"older"` // bytes to free from keys that rank below Rank
	Even   int64  `json:"even"`  // bytes to free even from keys that rank equal to Rank
	Rank   int64  `json:"rank"`
	Now    int64  `json:"now"` // the requester's clock, unix ms
	Policy string `json:"policy"`

	// Full, if set, makes this a notice that evicts nothing; see full_replica.go.
	Full *bool `json:"full,omitempty"`
}

// RemoteEvictionReply is a primary's response to a [RemoteEvictionRequest].
type RemoteEvictionReply struct {
	Freed       int64 `json:"freed"` // bytes
	Older       int64 `json:"older"` // the part of Freed from keys colder than the requester's
	More        bool  `json:"more"`  // another request may free more
	HasCapacity bool  `json:"room"`  // the primary has no need to evict for itself
}

const (
	remoteIdleInterval = 100 * time.Millisecond // pause between request rounds while little needs freeing
	remoteBusyInterval = 5 * time.Millisecond   // the pause while primaries would not evict enough unasked
	remoteBudget       = 3 * time.Millisecond   // time that a primary spends on one request
	remoteTimeout      = 500 * time.Millisecond // timeout of one eviction request
	remotePatience     = 5 * time.Second        // how long writes wait for primaries that do not answer
	remoteFanout       = 8                      // primaries per round, chosen round-robin
	headroomDivisor    = 32                     // keep at most 1/32 of the limit free
	minBusyFlow        = 4 << 10                // bytes evicted per round that warrant the busy interval
	excessDivisor      = 64                     // usage over 1/64 above the limit selects remoteBusyInterval
	capacityDivisor    = 16                     // a node with 1/16 of its limit free need not evict
	sizesMaxAge        = 500 * time.Millisecond // how long per-primary sizes are cached
)

var errMalformedRequest = errors.New("malformed remote eviction request")

// Values of remoteEviction.state.
const (
	remoteUnknown int32 = iota // no round has shown whether the primaries have keys to evict
	remoteFreeing
	remoteExhausted // no primary has freed anything in its turn, although any key would have done
)

// remoteEviction is the state of remote eviction. Only RunRemoteEviction's goroutine uses the non-atomic fields.
type remoteEviction struct {
	state    atomic.Int32
	wake     chan struct{}
	deferred atomic.Pointer[deferredEviction] // the unmet rest of the latest request, or nil

	evicted      int64     // Keyspace.EvictedBytes at the last round
	freed        int64     // bytes that primaries freed in the last round
	flow         int64     // decaying maximum of the bytes evicted per round
	uneven       bool      // in the last round, primaries had colder keys or spare capacity
	silentSince  time.Time // since when each round has lacked an answer; zero if the last had all
	primaries    []primaryUsage
	replicaBytes int64 // total size of the replica data on this node
	sizesUpdated time.Time
	epoch        uint64 // epoch of the map that primaries was computed from
	next         int    // index of the primary to ask next
	fruitless    int    // requests since the last round that freed anything
}

// primaryUsage is the size of the data that this node replicates from one primary.
type primaryUsage struct {
	id    ring.NodeID
	bytes int64
}

// RemoteMayFree wakes remote eviction, and reports whether it may free memory. If so, writes are not refused yet.
func (mgr *Manager) RemoteMayFree() bool {
	r := &mgr.remote
	if p, _ := mgr.opt.Keyspace.Eviction(); mgr.opt.RequestEviction == nil || p == store.NoEviction {
		return false
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
	switch r.state.Load() {
	case remoteFreeing:
		return true
	case remoteExhausted:
		return false
	}
	m, self := mgr.opt.Map()
	if m == nil || self == ring.None {
		return false
	}
	for slot := range m.Slots {
		if m.Slots[slot].ReplicaAt(self) >= 0 {
			return true
		}
	}
	return false
}

// RunRemoteEviction sends eviction requests to primaries as needed, until ctx is done.
func (mgr *Manager) RunRemoteEviction(ctx context.Context) {
	if mgr.opt.RequestEviction == nil {
		return
	}
	rounds := make(chan struct{}, 1)
	defer clock.Every(remoteIdleInterval, func() {
		mgr.full.expire(clock.Mono())
		p, _ := mgr.opt.Keyspace.Eviction()
		evictsNothing := (mgr.opt.Limit() <= 0 || p == store.NoEviction) && mgr.remote.state.Load() == remoteUnknown
		if evictsNothing && !mgr.full.told.Load() && !mgr.overLimit() {
			return
		}
		select {
		case rounds <- struct{}{}:
		default:
		}
	}).Stop()
	for soon := false; ; {
		if soon {
			select {
			case <-ctx.Done():
				return
			case <-time.After(remoteBusyInterval):
			}
		} else {
			select {
			case <-ctx.Done():
				return
			case <-rounds:
			case <-mgr.remote.wake:
				soon = true // wait briefly, so that one round serves many writes
				continue
			}
		}
		if soon = mgr.requestRound(ctx); !soon {
			mgr.tellPrimaries(ctx)
		}
	}
}

// requestRound sends one round of requests, and reports whether the next should follow soon: while primaries have
// colder keys, or would not evict on their own. Otherwise an occasional round is enough to keep the shares even.
func (mgr *Manager) requestRound(ctx context.Context) (soon bool) {
	r, ks, limit := &mgr.remote, mgr.opt.Keyspace, mgr.opt.Limit()
	p, _ := ks.Eviction()
	evicted := ks.EvictedBytes()
	freedLastRound := evicted - r.evicted + r.freed
	r.evicted, r.freed = evicted, 0
	r.flow = max(freedLastRound, r.flow*7/8)
	if limit <= 0 || p == store.NoEviction {
		r.state.Store(remoteUnknown) // earlier replies say nothing about a future limit or policy
		return false
	}
	need := ks.MemoryUsed() - limit + max(min(2*r.flow, limit/headroomDivisor), mgr.throttle.neededBytes(ks, limit))
	if need <= 0 {
		r.silentSince, r.fruitless = time.Time{}, 0
		r.state.Store(remoteUnknown)
		return r.uneven && r.flow > minBusyFlow
	}
	asked, sum := mgr.nextPrimaries()
	if sum == 0 {
		r.state.Store(remoteExhausted)
		return false
	}
	now := time.Now().UnixMilli()
	req := RemoteEvictionRequest{Rank: ks.NextVictimRank(now, mgr.opt.PrimarySlots()), Now: now, Policy: p.String()}
	used := ks.MemoryUsed()
	toFree := need
	if r.uneven {
		toFree = max(freedLastRound, need)
	}
	even := float64(toFree) * float64(r.replicaBytes) / float64(max(r.replicaBytes, used))
	got, unanswered := mgr.requestAll(ctx, asked, func(h primaryUsage) RemoteEvictionRequest {
		req, share := req, float64(h.bytes)/float64(sum)
		req.Older, req.Even = int64(float64(need)*share)+1, int64(even*share)
		return req
	})
	r.freed, r.uneven = got.Freed, got.Older >= need/2 || got.HasCapacity || got.colderLeft
	mayAnswer := r.awaitsAnswer(unanswered)
	if got.Freed > 0 || got.More {
		r.fruitless = 0
		r.state.Store(remoteFreeing)
		return r.uneven || got.Freed == 0 || used > limit+limit/excessDivisor
	}
	// Primaries keep their keys while this node has colder ones, and those may be gone before the next round.
	r.fruitless += len(asked)
	if hasVictims, unasked := req.Rank != math.MaxInt64, r.fruitless < len(r.primaries); hasVictims || mayAnswer || unasked {
		r.state.Store(remoteUnknown)
	} else {
		r.state.Store(remoteExhausted)
	}
	return false
}

// awaitsAnswer records whether a round has lacked an answer, and reports whether writes should wait for that primary.
func (r *remoteEviction) awaitsAnswer(unanswered bool) bool {
	if !unanswered {
		r.silentSince = time.Time{}
	} else if r.silentSince.IsZero() {
		r.silentSince = time.Now()
	}
	return unanswered && time.Since(r.silentSince) < remotePatience
}

// roundResult is the sum of the replies of one round.
type roundResult struct {
	RemoteEvictionReply
	colderLeft bool // a primary stopped among the colder keys, for lack of time or at locked slots
}

// requestAll asks the given primaries in parallel, and sums their replies. It calls req concurrently.
func (mgr *Manager) requestAll(ctx context.Context, asked []primaryUsage, req func(primaryUsage) RemoteEvictionRequest) (sum roundResult, unanswered bool) {
	ask := func(ctx context.Context, h primaryUsage) (RemoteEvictionReply, error) {
		return mgr.opt.RequestEviction(ctx, h.id, req(h))
	}
	rpc.Broadcast(ctx, asked, rpc.Limits{Timeout: remoteTimeout}, ask, func(_ int, reply RemoteEvictionReply, err error) {
		if err != nil {
			unanswered = true
			return
		}
		sum.Freed += max(0, reply.Freed)
		sum.Older += max(0, reply.Older)
		sum.More = sum.More || reply.More
		sum.HasCapacity = sum.HasCapacity || reply.HasCapacity
		sum.colderLeft = sum.colderLeft || reply.More && reply.Older > 0 && reply.Older == reply.Freed
	})
	return sum, unanswered
}

// nextPrimaries returns the primaries to ask in this round, and the total size of their data on this node.
func (mgr *Manager) nextPrimaries() (asked []primaryUsage, sum int64) {
	r := &mgr.remote
	m, self := mgr.opt.Map()
	if m == nil || self == ring.None {
		return nil, 0
	}
	if m.Epoch != r.epoch || time.Since(r.sizesUpdated) > sizesMaxAge {
		r.epoch, r.sizesUpdated = m.Epoch, time.Now()
		r.sumByPrimary(m, self, mgr.opt.Keyspace.SlotSizes())
	}
	for range min(remoteFanout, len(r.primaries)) {
		h := r.primaries[r.next%len(r.primaries)]
		r.next++
		asked = append(asked, h)
		sum += h.bytes
	}
	return asked, sum
}

// sumByPrimary recomputes the size of this node's replica data per primary.
func (r *remoteEviction) sumByPrimary(m *ring.Map, self ring.Index, sizes *[store.Slots]store.SlotSize) {
	bytes := make([]int64, len(m.Nodes))
	for slot := range m.Slots {
		if e := &m.Slots[slot]; e.Primary != ring.None && e.Primary != self && e.ReplicaAt(self) >= 0 {
			bytes[e.Primary] += sizes[slot].Bytes
		}
	}
	r.primaries, r.replicaBytes = r.primaries[:0], 0
	for i, n := range bytes {
		if n > 0 {
			r.primaries = append(r.primaries, primaryUsage{m.Nodes[i].ID, n})
			r.replicaBytes += n
		}
	}
}

// parse validates and converts a request from another node.
func (req *RemoteEvictionRequest) parse() (r store.RemoteEviction, err error) {
	p, err := store.ParsePolicy(req.Policy)
	if err != nil || req.Older < 0 || req.Even < 0 || req.Now < 0 {
		return r, fmt.Errorf("%w: %d and %d bytes, at %d, policy %.32q", errMalformedRequest, req.Older, req.Even, req.Now, req.Policy)
	}
	return store.RemoteEviction{Older: req.Older, Even: req.Even, Rank: req.Rank, Now: req.Now, Policy: p}, nil
}

// HandleRemoteEviction evicts keys, as requested, from the slots that node from replicates.
func (mgr *Manager) HandleRemoteEviction(from ring.NodeID, req *RemoteEvictionRequest) (RemoteEvictionReply, error) {
	r, err := req.parse()
	if err != nil {
		return RemoteEvictionReply{}, err
	}
	if req.Full != nil {
		mgr.handleNotice(from, *req.Full)
		return RemoteEvictionReply{}, nil
	}
	m, self := mgr.opt.Map()
	if !mgr.opt.Leased() || m == nil || self == ring.None {
		return RemoteEvictionReply{}, nil
	}
	r.Requester = string(from)
	at, own := m.IndexOf(from), mgr.opt.PrimarySlots()
	if at == ring.None {
		return RemoteEvictionReply{}, nil
	}
	ks, limit := mgr.opt.Keyspace, mgr.opt.Limit()
	hasCapacity := limit <= 0 || ks.MemoryUsed() < limit-limit/capacityDivisor
	replicated := func(slot uint16) bool { return own(slot) && m.Slots[slot].ReplicaAt(at) >= 0 }
	misses := ks.CleanupSkips()
	got := ks.EvictForReplica(time.Now().UnixMilli(), &r, remoteBudget, replicated)
	if ks.CleanupSkips() != misses && mgr.deferEviction(r, got, replicated) {
		got.More = true
	}
	return RemoteEvictionReply{Freed: got.Freed, Older: got.Older, More: got.More, HasCapacity: hasCapacity}, nil
}
