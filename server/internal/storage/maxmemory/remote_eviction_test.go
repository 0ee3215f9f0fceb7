package maxmemory

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestRequestsRemoteEviction checks that a node full of replica data asks the primary to free the whole excess, and
// refuses writes only after a request has freed nothing.
func TestRequestsRemoteEviction(t *testing.T) {
	limit := int64(20_000)
	for _, p := range []store.Policy{store.AllKeysLRU, store.AllKeysRandom} {
		mgr := newTestManager(t, &limit, p)
		for i := range 100 {
			mgr.fill(1, i, 1000)
		}
		over := mgr.opt.Keyspace.MemoryUsed() - limit
		var got RemoteEvictionRequest
		var reply RemoteEvictionReply
		mgr.opt.RequestEviction = func(_ context.Context, to ring.NodeID, req RemoteEvictionRequest) (RemoteEvictionReply, error) {
			if m, _ := mgr.opt.Map(); to != m.Nodes[1].ID {
				t.Errorf("%v: %s was asked", p, to)
			}
			got = req
			return reply, nil
		}
		if !mgr.RemoteMayFree() {
			t.Errorf("%v: a write is refused before anybody was asked", p)
		}
		reply.Freed = 1000
		if soon := mgr.requestRound(t.Context()); !soon || !mgr.RemoteMayFree() || got.Older < over || got.Even < over || got.Policy != p.String() {
			t.Errorf("%v: %+v was asked for, %d bytes are too much; writes are refused: %v", p, got, over, !mgr.RemoteMayFree())
		}
		reply.Freed = 0
		if mgr.requestRound(t.Context()); mgr.RemoteMayFree() {
			t.Errorf("%v: writes wait for a node that freed nothing", p)
		}
	}
}

// TestOnlyAFullAnswerRefusesWrites has two rounds that free nothing, although the primary has keys to evict.
func TestOnlyAFullAnswerRefusesWrites(t *testing.T) {
	limit := int64(20_000)
	mgr := newTestManager(t, &limit, store.AllKeysLRU)
	for i := range 100 {
		mgr.fill(1, i, 1000)
	}
	failure := context.DeadlineExceeded
	mgr.opt.RequestEviction = func(context.Context, ring.NodeID, RemoteEvictionRequest) (RemoteEvictionReply, error) {
		return RemoteEvictionReply{}, failure
	}
	if mgr.requestRound(t.Context()); !mgr.RemoteMayFree() {
		t.Error("one late answer refuses writes")
	}
	mgr.remote.silentSince = mgr.remote.silentSince.Add(-remotePatience)
	if mgr.requestRound(t.Context()); mgr.RemoteMayFree() {
		t.Error("writes wait for ever for a silent primary")
	}

	failure = nil
	for i := range 1000 {
		mgr.fill(0, i, 100)
	}
	if mgr.requestRound(t.Context()); !mgr.RemoteMayFree() {
		t.Error("a primary without colder keys counts as one without any")
	}
}

// TestAllPrimariesAreAskedBeforeRefusing has more primaries than one round asks. Only the last has keys to evict.
func TestAllPrimariesAreAskedBeforeRefusing(t *testing.T) {
	limit := int64(20_000)
	mgr := newTestManager(t, &limit, store.VolatileLRU)
	m, _ := mgr.opt.Map()
	for i := 1; i <= 10; i++ {
		if i > 1 {
			m.Nodes = append(m.Nodes, ring.Node{ID: ring.NodeID(fmt.Sprintf("%040x", i+1)), Weight: 1})
		}
		m.Slots[i].Primary, m.Slots[i].Replicas[0], m.Slots[i].ReplicaCount = ring.Index(i), 0, 1
		for k := range 10 {
			mgr.fill(uint16(i), i*100+k, 1000)
		}
	}
	mgr.opt.RequestEviction = func(_ context.Context, id ring.NodeID, _ RemoteEvictionRequest) (RemoteEvictionReply, error) {
		if id == m.Nodes[10].ID {
			return RemoteEvictionReply{Freed: 1000}, nil
		}
		return RemoteEvictionReply{}, nil
	}
	for round := range 10 {
		if mgr.requestRound(t.Context()); !mgr.RemoteMayFree() {
			t.Errorf("round %d refuses writes, although a primary has keys to evict", round)
		}
	}
}

// TestRemoteEvictionAfterLimitIsSet checks that no request is sent without a limit and a policy, and that the first
// write after they are set is not refused.
func TestRemoteEvictionAfterLimitIsSet(t *testing.T) {
	for _, c := range []struct {
		limit  int64
		policy store.Policy
	}{{0, store.VolatileLRU}, {1, store.NoEviction}} {
		limit := c.limit
		mgr := newTestManager(t, &limit, c.policy)
		mgr.opt.RequestEviction = func(context.Context, ring.NodeID, RemoteEvictionRequest) (RemoteEvictionReply, error) {
			t.Errorf("limit %d, %v: somebody was asked", c.limit, c.policy)
			return RemoteEvictionReply{}, nil
		}
		mgr.requestRound(t.Context())
		limit = 1
		mgr.opt.Keyspace.SetEviction(store.VolatileLRU, 5)
		if !mgr.RemoteMayFree() {
			t.Errorf("limit %d, %v: the first write after that is refused before anybody was asked", c.limit, c.policy)
		}
	}
}

// TestRemoteEvictionPacing checks that requests repeat quickly only if primaries have colder keys or spare capacity, or
// report that more can be freed.
func TestRemoteEvictionPacing(t *testing.T) {
	limit := int64(100_000)
	for _, c := range []struct {
		reply RemoteEvictionReply
		soon  bool
	}{
		{RemoteEvictionReply{Freed: 5000}, false},
		{RemoteEvictionReply{Freed: 5000, Older: 5000}, true},
		{RemoteEvictionReply{Freed: 1, Older: 1}, false},
		{RemoteEvictionReply{Freed: 1, Older: 1, More: true}, true},  // time ran out among the colder keys
		{RemoteEvictionReply{Freed: 2, Older: 1, More: true}, false}, // it ran out after them
		{RemoteEvictionReply{Freed: 5000, HasCapacity: true}, true},
		{RemoteEvictionReply{More: true}, true},
		{RemoteEvictionReply{}, false},
	} {
		mgr := newTestManager(t, &limit, store.AllKeysLRU)
		for i := 0; mgr.opt.Keyspace.MemoryUsed() < limit; i++ {
			mgr.fill(uint16(i%2), i, 100)
		}
		mgr.opt.RequestEviction = func(context.Context, ring.NodeID, RemoteEvictionRequest) (RemoteEvictionReply, error) {
			return c.reply, nil
		}
		if soon := mgr.requestRound(t.Context()); soon != c.soon {
			t.Errorf("after %+v the next request comes soon: %v", c.reply, soon)
		}
	}
}

// FuzzRemoteEvictionRequest checks that any request is either rejected or reports a plausible number of bytes.
func FuzzRemoteEvictionRequest(f *testing.F) {
	f.Add([]byte(`{"older":1000,"even":500,"rank":1700000000,"now":1700000000000,"policy":"allkeys-lru"}`))
	f.Add([]byte(`{"older":9223372036854775807,"rank":9223372036854775807,"policy":"allkeys-lfu"}`))
	f.Add([]byte(`{"older":-1,"rank":-9223372036854775808,"now":-1,"policy":"lru"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var req RemoteEvictionRequest
		if json.Unmarshal(body, &req) != nil {
			return
		}
		r, err := req.parse()
		if err != nil {
			return
		}
		ks := store.New(store.Options{Hash: func(key []byte) uint64 { return uint64(len(key)) << 60 }})
		defer ks.Close()
		ks.SetEviction(r.Policy, 5)
		for i := range 10 {
			ks.Set(ks.Ref(uint16(i), 0, fmt.Append(nil, i)), store.Item{}, body, 0, 1)
		}
		before := ks.MemoryUsed()
		freed := ks.EvictForReplica(2, &r, remoteBudget, nil).Freed
		if freed < 0 || freed > 2*before || freed == 0 && ks.Keys() != 10 {
			t.Errorf("%d bytes freed of %d, %d keys left", freed, before, ks.Keys())
		}
	})
}
