package driver

import (
	"testing"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// The store and package txn must agree on which lock holders are busy.
func TestBusyHolder(t *testing.T) {
	for h := txn.NoScript; h <= txn.BusyFunction; h++ {
		if h.IsBusy() != (h >= store.BusyHolder) {
			t.Errorf("the protocol and the store disagree about holder %d", h)
		}
	}
}
