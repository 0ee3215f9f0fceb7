package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestKeysGoBetweenTransactions: expiry and eviction have their turn in a slot that goes straight from one transaction to the next.
func TestKeysGoBetweenTransactions(t *testing.T) {
	const keys, untilThere = 100, "while redis.call('exists', KEYS[1]) == 0 do end return 1"
	for _, why := range []string{"expiry", "eviction"} {
		t.Run(why, func(t *testing.T) {
			settings, expireAt := testSettings, int64(1)
			if why == "eviction" {
				settings.MaxMemory, settings.Policy, expireAt = 1<<20, "volatile-lru", time.Now().Add(time.Hour).UnixMilli()
			}
			nd := startImpatient(t, 2, 2, 1, settings)[0]
			nd.ks.SetEviction(store.VolatileLRU, 5)
			tag := "{" + keyOn(0, 2, "busy") + "}"
			slot := ring.SlotOf([]byte(tag))
			put := func(name string, size int, at int64) {
				nd.ks.LockSlot(slot)
				defer nd.ks.UnlockSlot(slot)
				nd.ks.Set(nd.ks.Ref(slot, 0, []byte(tag+name)), store.Item{}, make([]byte, size), at, 0)
			}
			first, second := nd.client(t), nd.client(t)
			first.send(eval(untilThere, tag+"first", keyOn(1, 2, "far")))
			waitFor(t, "the first script to have the slot", func() bool {
				nd.ks.LockSlot(slot)
				defer nd.ks.UnlockSlot(slot)
				return nd.ks.Holder(slot) != 0
			})
			second.send(eval(untilThere, tag+"second", keyOn(1, 2, "far")))
			for i := range keys {
				put(fmt.Sprint(i), 20_000, expireAt)
			}
			waitFor(t, "the slot to be passed over", func() bool { return nd.ks.Misses() > 0 })
			put("first", 1, 0)
			first.wantReply(":1|")
			waitFor(t, "keys to go", func() bool { return nd.ks.SlotKeys(slot) <= keys })
			put("second", 1, 0)
			second.wantReply(":1|")
		})
	}
}
