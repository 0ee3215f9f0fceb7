package store

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/internal/slots"
)

// TestMeanTTL: each key with an expiry counts alike, however the keys are spread over the slots.
func TestMeanTTL(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	in := new(slots.Set)
	for slot := range uint16(2000) {
		in.Add(slot)
	}
	set := func(slot uint16, db, key int, at int64) {
		ks.Set(ks.Ref(slot, db, fmt.Append(nil, key)), Item{}, []byte("v"), at, now)
	}
	for i := range 1000 {
		set(uint16(i), 0, i, now+10_000)
		set(1500, 0, i, now+30_000)    // a hash tag
		set(3000, 0, i, now+9_000_000) // a replica's slot
		set(uint16(i), 0, -1, 0)
		set(7, 1, i, 0)
	}
	set(7, 1, -1, now+5000) // one among many without an expiry
	for db, want := range []int64{20_000, 5000, 0} {
		if got := ks.MeanTTL(db, in, ks.VolatileIn(db, in), now); got < want*95/100 || got > want*105/100 {
			t.Errorf("database %d: %d ms, want about %d", db, got, want)
		}
	}
}
