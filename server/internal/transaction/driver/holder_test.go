package driver

import (
	"testing"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestBusyHolder: commands do not know the protocol, so the store tells them which holders are busy.
func TestBusyHolder(t *testing.T) {
	for h := txn.Brief; h <= txn.BusyFunction; h++ {
		if h.IsBusy() != (h >= store.BusyHolder) {
			t.Errorf("the protocol and the store disagree about holder %d", h)
		}
	}
}
