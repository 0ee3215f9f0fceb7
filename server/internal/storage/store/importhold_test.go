package store

import (
	"fmt"
	"testing"
	"time"
)

// Eviction must find every key outside the scope, however rare those are, and then give up.
func TestImportScopeLeavesOtherKeysEvictable(t *testing.T) {
	const keys = 3000
	for _, p := range evicting {
		for _, oneIn := range []int{2, 1000} {
			ks := newKeyspace(Options{Hash: hash})
			ks.SetEviction(p, 5)
			ks.SetImportScope(func(db int, key []byte) bool { return db == 1 && key[0] == 'i' })
			ks.SetImportHold(1)
			var imported []Ref
			for i := range keys {
				at := now + 1e6 - int64(i%3/2)*2e6 // some are overdue
				switch {
				case i%oneIn != 0:
					imported = append(imported, put(ks, spread(i), 1, fmt.Sprint("i", i), at))
				case i/oneIn%2 == 0:
					put(ks, spread(i), 1, fmt.Sprint("other", i), at)
				default:
					put(ks, spread(i), 0, fmt.Sprint("i", i), at)
				}
			}
			for calls := 0; ks.Evict(now, 1, time.Millisecond, nil) != EvictNothing; calls++ {
				if calls > 10*keys {
					t.Fatalf("%v: eviction does not give up", p)
				}
			}
			if ks.Keys() != int64(len(imported)) {
				t.Errorf("%v: %d keys are left, of which %d are imported", p, ks.Keys(), len(imported))
			}
			for _, r := range imported {
				if !exists(ks, r) {
					t.Fatalf("%v: %s was evicted", p, r.Key())
				}
			}
		}
	}
}
