package store_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestConcurrentPrefetch checks that prefetching present and absent keys is safe while the tables change.
func TestConcurrentPrefetch(t *testing.T) {
	ks := newEngine()
	defer release(ks)
	const keys = 20_000
	slotOf := func(i int) uint16 { return uint16(i % 3 * i % 500) } // a third of the keys in slot 0
	stop := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; ; i = (i + 1) % keys {
			select {
			case <-stop:
				return
			default:
			}
			key := fmt.Appendf(nil, "key%d", i)
			if i%7 == 0 {
				ks.LockSlot(slotOf(i))
				ks.FlushSlot(slotOf(i))
				ks.UnlockSlot(slotOf(i))
				continue
			}
			put(ks, slotOf(i), key, make([]byte, i%100))
		}
	})
	var ahead store.Lookahead
	for round := range 4000 {
		for i := range round % (store.MaxPrefetch + 1) {
			k := (round*store.MaxPrefetch + i) % (2 * keys)
			ahead.Add(ks, slotOf(k), round%store.Databases, fmt.Appendf(nil, "key%d", k))
		}
		ahead.Prefetch(ks)
	}
	close(stop)
	writer.Wait()
}
