package maxmemory

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Replica data counts towards maxmemory, but only its primary may evict it. So a node that must evict asks those
// primaries to evict keys that are colder than its own: see docs/design/store.md.
//
// Ranks have a resolution of one second. On ties, each primary frees in proportion to its share of the requester's
// memory. The requester starts slightly below its limit, so that its writes proceed while colder keys are evicted.
//
// Rejected: ranking keys on the replica, because it does not see the reads that the primary serves.

// RemoteEvictionRequest is the wire form of [store.RemoteEviction].
type ReliefRequest struct {
	Older  int64  `json:"older"` // bytes
	Even   int64  `json:"even"`  // bytes
	Rank   int64  `json:"rank"`
	Now    int64  `json:"now"` // unix ms
	Policy string `json:"policy"`
}

// RemoteEvictionReply is a primary's response to a [RemoteEvictionRequest].
type ReliefReply struct {
	Freed int64 `json:"freed"` // bytes
	Older int64 `json:"older"` // the part of Freed from keys colder than the requester's
	More  bool  `json:"more"`  // another request may free more
	Room  bool  `json:"room"`  // the primary has no need to evict for itself
}

const (
	reliefEvery   = 100 * time.Millisecond // between rounds while little needs freeing
	reliefPause   = 5 * time.Millisecond   // between rounds while primaries would not evict enough unasked
	reliefBudget  = 3 * time.Millisecond   // time that a primary spends on one request
	reliefTimeout = 500 * time.Millisecond // per request
	reliefAsked   = 8                      // primaries per round, chosen round-robin
	reliefMargin  = 32                     // keep at most 1/32 of the limit free
	reliefLeast   = 4 << 10                // bytes evicted per round that warrant the busy interval
	reliefExcess  = 64                     // so does usage more than 1/64 over the limit
	reliefRoom    = 16                     // a node with 1/16 of its limit free need not evict
	reliefShares  = 500 * time.Millisecond // how long per-primary sizes are cached
)

var errRelief = errors.New("server: malformed request for relief")

// Values of remoteEviction.state.
const (
	reliefUnknown int32 = iota // no request was sent since memory was last within the limit
	reliefComes
	reliefNone // the last round freed nothing
)

// remoteEviction is the state of remote eviction. Only RunRemoteEviction's goroutine uses the non-atomic fields.
type relief struct {
	state atomic.Int32
	wake  chan struct{}
	owed  atomic.Pointer[owedRelief] // from the latest requester, or nil

	shed    int64 // Keyspace.EvictedBytes at the last round
	freed   int64 // bytes that primaries freed in the last round
	flow    int64 // decaying maximum of the bytes evicted per round
	uneven  bool  // in the last round, primaries had colder keys or spare capacity
	holders []holder
	copies  int64 // sum over primaries
	summed  time.Time
	epoch   uint64 // epoch of the map that primaries was computed from
	next    int    // index of the primary to ask next
}

// primaryUsage is the size of the data that this node replicates from one primary.
type holder struct {
	id    ring.NodeID
	bytes int64
}

// RemoteMayFree wakes remote eviction, and reports whether it may free memory. If so, writes are not refused yet.
func (k *Keeper) Relieved() bool {
	r := &k.relief
	if p, _ := k.opt.Keyspace.Eviction(); k.opt.Ask == nil || p == store.NoEviction {
		return false
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
	switch r.state.Load() {
	case reliefComes:
		return true
	case reliefNone:
		return false
	}
	m, self := k.opt.Map()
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
func (k *Keeper) AskOthers(ctx context.Context) {
	if k.opt.Ask == nil {
		return
	}
	rounds := make(chan struct{}, 1)
	defer clock.Regularly(reliefEvery, func() {
		if p, _ := k.opt.Keyspace.Eviction(); (k.opt.Limit() <= 0 || p == store.NoEviction) && k.relief.state.Load() == reliefUnknown {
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
			case <-time.After(reliefPause):
			}
		} else {
			select {
			case <-ctx.Done():
				return
			case <-rounds:
			case <-k.relief.wake:
				soon = true // wait briefly, so that one round serves many writes
				continue
			}
		}
		soon = k.askRound(ctx)
	}
}

// requestRound sends one round of requests, and reports whether the next should follow soon: while primaries have
// colder keys, or would not evict on their own. Otherwise an occasional round is enough to keep the shares even.
func (k *Keeper) askRound(ctx context.Context) (soon bool) {
	r, ks, limit := &k.relief, k.opt.Keyspace, k.opt.Limit()
	p, _ := ks.Eviction()
	shed := ks.Shed()
	gone := shed - r.shed + r.freed
	r.shed, r.freed = shed, 0
	r.flow = max(gone, r.flow*7/8)
	if limit <= 0 || p == store.NoEviction {
		r.state.Store(reliefUnknown) // earlier replies say nothing about a future limit or policy
		return false
	}
	need := ks.MemoryUsed() - limit + max(min(2*r.flow, limit/reliefMargin), min(k.squeeze.wanted(), limit/2))
	if need <= 0 {
		r.state.Store(reliefUnknown)
		return r.uneven && r.flow > reliefLeast
	}
	asked, sum := k.choose()
	if sum == 0 {
		r.state.Store(reliefNone)
		return false
	}
	now := time.Now().UnixMilli()
	req := ReliefRequest{Rank: ks.LeastUsed(now, k.opt.Own()), Now: now, Policy: p.String()}
	used := ks.MemoryUsed()
	goes := need
	if r.uneven {
		goes = max(gone, need)
	}
	even := float64(goes) * float64(r.copies) / float64(max(r.copies, used))
	got := k.askAll(ctx, asked, func(h holder) ReliefRequest {
		req, share := req, float64(h.bytes)/float64(sum)
		req.Older, req.Even = int64(float64(need)*share)+1, int64(even*share)
		return req
	})
	r.freed, r.uneven = got.Freed, got.Older >= need/2 || got.Room
	if got.Freed > 0 || got.More {
		r.state.Store(reliefComes)
		return r.uneven || got.Freed == 0 || used > limit+limit/reliefExcess
	}
	r.state.Store(reliefNone)
	return false
}

// askAll asks the given primaries in parallel, and sums their replies. It calls req concurrently.
func (k *Keeper) askAll(ctx context.Context, asked []holder, req func(holder) ReliefRequest) (sum ReliefReply) {
	ask := func(ctx context.Context, h holder) (ReliefReply, error) { return k.opt.Ask(ctx, h.id, req(h)) }
	rpc.Broadcast(ctx, asked, rpc.Limits{Timeout: reliefTimeout}, ask, func(_ int, reply ReliefReply, err error) {
		if err != nil {
			return // a node that does not answer frees nothing
		}
		sum.Freed += max(0, reply.Freed)
		sum.Older += max(0, reply.Older)
		sum.More = sum.More || reply.More
		sum.Room = sum.Room || reply.Room
	})
	return sum
}

// nextPrimaries returns the primaries to ask in this round, and the total size of their data on this node.
func (k *Keeper) choose() (asked []holder, sum int64) {
	r := &k.relief
	m, self := k.opt.Map()
	if m == nil || self == ring.None {
		return nil, 0
	}
	if m.Epoch != r.epoch || time.Since(r.summed) > reliefShares {
		r.epoch, r.summed = m.Epoch, time.Now()
		r.weigh(m, self, k.opt.Keyspace.SlotSizes())
	}
	for range min(reliefAsked, len(r.holders)) {
		h := r.holders[r.next%len(r.holders)]
		r.next++
		asked = append(asked, h)
		sum += h.bytes
	}
	return asked, sum
}

// sumByPrimary recomputes the size of this node's replica data per primary.
func (r *relief) weigh(m *ring.Map, self ring.Index, sizes *[store.Slots]store.SlotSize) {
	bytes := make([]int64, len(m.Nodes))
	for slot := range m.Slots {
		if e := &m.Slots[slot]; e.Primary != ring.None && e.Primary != self && e.ReplicaAt(self) >= 0 {
			bytes[e.Primary] += sizes[slot].Bytes
		}
	}
	r.holders, r.copies = r.holders[:0], 0
	for i, n := range bytes {
		if n > 0 {
			r.holders = append(r.holders, holder{m.Nodes[i].ID, n})
			r.copies += n
		}
	}
}

// parse validates and converts a request from another node.
func (req *ReliefRequest) read() (r store.Relief, err error) {
	p, err := store.ParsePolicy(req.Policy)
	if err != nil || req.Older < 0 || req.Even < 0 || req.Now < 0 {
		return r, fmt.Errorf("%w: %d and %d bytes, at %d, policy %.32q", errRelief, req.Older, req.Even, req.Now, req.Policy)
	}
	return store.Relief{Older: req.Older, Even: req.Even, Rank: req.Rank, Now: req.Now, By: p}, nil
}

// HandleRemoteEviction evicts keys, as requested, from the slots that node from replicates.
func (k *Keeper) Relieve(from ring.NodeID, req *ReliefRequest) (ReliefReply, error) {
	r, err := req.read()
	if err != nil {
		return ReliefReply{}, err
	}
	m, self := k.opt.Map()
	if !k.opt.Leased() || m == nil || self == ring.None {
		return ReliefReply{}, nil
	}
	r.Asker = string(from)
	at, own := m.IndexOf(from), k.opt.Own()
	if at == ring.None {
		return ReliefReply{}, nil
	}
	ks, limit := k.opt.Keyspace, k.opt.Limit()
	room := limit <= 0 || ks.MemoryUsed() < limit-limit/reliefRoom
	copied := func(slot uint16) bool { return own(slot) && m.Slots[slot].ReplicaAt(at) >= 0 }
	misses := ks.Misses()
	got := ks.Relieve(time.Now().UnixMilli(), &r, reliefBudget, copied)
	if ks.Misses() != misses && k.owe(r, got, copied) {
		got.More = true
	}
	return ReliefReply{Freed: got.Freed, Older: got.Older, More: got.More, Room: room}, nil
}
