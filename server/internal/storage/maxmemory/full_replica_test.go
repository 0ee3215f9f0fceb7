package maxmemory

import (
	"context"
	"testing"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func TestFullReplicaStopsWrites(t *testing.T) {
	for _, test := range []struct {
		policy       store.Policy
		extra, stops bool
	}{
		{store.NoEviction, true, true},
		{store.VolatileLRU, true, true},
		{store.AllKeysLRU, true, false},
		{store.NoEviction, false, false},
	} {
		limit, none := int64(20_000), int64(0)
		replica, primary := newTestManager(t, &limit, test.policy), newTestManager(t, &none, test.policy)
		for i := range 100 {
			replica.fill(1, i, 1000)
		}
		replica.opt.FillsFirst = func() bool { return test.extra }
		replica.opt.RequestEviction = func(_ context.Context, _ ring.NodeID, req RemoteEvictionRequest) (RemoteEvictionReply, error) {
			m, self := primary.opt.Map()
			return primary.HandleRemoteEviction(m.ID(self), &req)
		}
		refuses := func() bool {
			replica.requestRound(t.Context())
			replica.tellPrimaries(t.Context())
			return primary.ReplicaFull().Load() != nil
		}
		if refuses() != test.stops {
			t.Errorf("%+v: the primary does the opposite", test)
		}
		if full := primary.ReplicaFull().Load(); full != nil && (!full.Has(1) || full.Has(3)) {
			t.Errorf("%+v: the wrong slots are refused", test)
		}
		if primary.full.expire(clock.Mono() + fullNoticeLasts); primary.ReplicaFull().Load() != nil {
			t.Errorf("%+v: a notice does not expire", test)
		}
		refuses()
		if limit *= 100; refuses() {
			t.Errorf("%+v: writes are refused although the replica has memory again", test)
		}
	}
}
