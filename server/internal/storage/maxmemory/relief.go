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

// Relief: copies count towards a node's maxmemory, and only their primaries may evict them. A node that has to evict asks those
// primaries to evict what is used less than its own keys; docs/design/store.md says why.
//
// The ranks of keys are coarse: the time of the last use is known to the second. Where ranks are equal, each primary gives up the part of the asker's
// memory that its copies take there. The asker begins a little below its limit, so that its own writes find room while older keys are on their way out.
//
// Rejected: a replica that ranks its copies by itself, because it does not see the reads that the primary serves.

// ReliefRequest is what a node asks of the primaries of its copies: see [store.Relief].
type ReliefRequest struct {
	Older  int64  `json:"older"` // bytes
	Even   int64  `json:"even"`  // bytes
	Rank   int64  `json:"rank"`
	Now    int64  `json:"now"` // unix ms
	Policy string `json:"policy"`
}

// ReliefReply says what became of it.
type ReliefReply struct {
	Freed int64 `json:"freed"` // bytes
	Older int64 `json:"older"` // of them, of keys that are used less than the asker's own
	More  bool  `json:"more"`  // there may be more to be had
	Room  bool  `json:"room"`  // the node itself need not evict
}

// Bounds of relief.
const (
	reliefEvery   = 100 * time.Millisecond // between two rounds while there is little to ask for
	reliefPause   = 5 * time.Millisecond   // between two rounds of questions, while others would not evict enough by themselves
	reliefBudget  = 3 * time.Millisecond   // that a primary evicts for one question
	reliefTimeout = 500 * time.Millisecond // of a question
	reliefAsked   = 8                      // nodes asked in one round; the next asks others
	reliefMargin  = 32                     // one in so many parts of the limit is kept free at most, while relief comes
	reliefLeast   = 4 << 10                // bytes that have to go between two rounds for the next to come soon
	reliefExcess  = 64                     // memory may be one in so many parts over the limit before the next round comes soon
	reliefRoom    = 16                     // a node with one in so many parts of its limit free need not evict
	reliefShares  = 500 * time.Millisecond // for how long the sizes of copies serve
)

var errRelief = errors.New("server: malformed request for relief")

// What a node knows of relief.
const (
	reliefUnknown int32 = iota // nobody has been asked since memory was within its limit
	reliefComes
	reliefNone // the last question freed nothing
)

// relief is what a keeper knows of other nodes that evict for it. AskOthers has all but the atomics.
type relief struct {
	state atomic.Int32
	wake  chan struct{}
	owed  atomic.Pointer[owedRelief] // to the node that has asked last; nil = nothing

	shed    int64 // of the keyspace, at the last round
	freed   int64 // bytes that others freed in the last round
	flow    int64 // bytes that have to go between two rounds, falling slowly
	uneven  bool  // others have older keys than this node, or need not evict, by the last question
	holders []holder
	copies  int64 // bytes of all holders
	summed  time.Time
	epoch   uint64 // of the map that holders are by
	next    int    // holder to be asked next
}

// holder is a primary of copies that are here.
type holder struct {
	id    ring.NodeID
	bytes int64
}

// Relieved reports whether other nodes make room, or may: then a write that finds nothing to evict here is not refused yet.
func (k *Keeper) Relieved() bool {
	r := &k.relief
	if p, _ := k.opt.Keyspace.Eviction(); k.opt.Ask == nil || p == store.NoEviction {
		return false
	}
	select {
	case r.wake <- struct{}{}:
	default: // it is awake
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

// AskOthers has other nodes evict until ctx ends.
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
				soon = true // refused writes are many, and one question serves them all
				continue
			}
		}
		soon = k.askRound(ctx)
	}
}

// askRound asks for what is needed now, and reports whether the next round should come soon. It should while others have what ought to go
// first, or would not evict by themselves. Where all are full of keys that are used alike, each evicts its own, and a question now and then
// keeps their shares even.
func (k *Keeper) askRound(ctx context.Context) (soon bool) {
	r, ks, limit := &k.relief, k.opt.Keyspace, k.opt.Limit()
	p, _ := ks.Eviction()
	shed := ks.Shed()
	gone := shed - r.shed + r.freed
	r.shed, r.freed = shed, 0
	r.flow = max(gone, r.flow*7/8)
	if limit <= 0 || p == store.NoEviction {
		r.state.Store(reliefUnknown) // when a limit or a policy is set, nobody has been asked by it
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

// choose answers the primaries whose turn it is to be asked, and the bytes of their copies here.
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

// weigh adds up the copies that are here by their primaries.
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

// read checks a request that came from another node.
func (req *ReliefRequest) read() (r store.Relief, err error) {
	p, err := store.ParsePolicy(req.Policy)
	if err != nil || req.Older < 0 || req.Even < 0 || req.Now < 0 {
		return r, fmt.Errorf("%w: %d and %d bytes, at %d, policy %.32q", errRelief, req.Older, req.Even, req.Now, req.Policy)
	}
	return store.Relief{Older: req.Older, Even: req.Even, Rank: req.Rank, Now: req.Now, By: p}, nil
}

// Relieve evicts keys of which another node has copies, as that node asks.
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
