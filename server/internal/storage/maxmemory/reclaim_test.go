package maxmemory

import (
	"strconv"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestReleaseWhileSlotsMove checks that dropped slots are freed even while slots move, as others need the memory.
func TestReleaseWhileSlotsMove(t *testing.T) {
	const slot, now = 7, time.Hour
	ks := store.New(store.Options{Hash: xxhash.Sum64})
	defer ks.Close()
	for i := range 100_000 {
		ks.Set(ks.Ref(slot, 0, strconv.AppendInt(nil, int64(i), 10)), store.Item{}, []byte("some value"), 0, 1)
	}
	ks.FlushSlot(slot)
	if ks.Memory().Pending == 0 {
		t.Fatal("all is released at once")
	}
	r := reclaimer{at: now}
	for r.slice(ks, true, now) {
		continue
	}
	if m := ks.Memory(); m.Pending > 0 || r.at != now {
		t.Errorf("%d tables wait for their release", m.Pending)
	}
}
