package transactions

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestKeysExpireBetweenTransactions checks that expiry and eviction run in a slot that is locked back to back.
func TestKeysExpireBetweenTransactions(t *testing.T) {
	// The test creates the key despite the slot lock, so the script needs a call whose reply is never predicted.
	const keys, untilThere = 100, "while not redis.call('dump', KEYS[1]) do end return redis.call('del', KEYS[1])"
	for _, why := range []string{"expiry", "eviction"} {
		t.Run(why, func(t *testing.T) {
			settings, expireAt := nodetest.DefaultSettings(), int64(1)
			if why == "eviction" {
				settings.MaxMemory, settings.Policy, expireAt = 1<<20, "volatile-lru", time.Now().Add(time.Hour).UnixMilli()
			}
			nd := nodetest.StartWithNodeTimeout(t, 2, 2, 1, settings)[0]
			nd.Keyspace.SetEviction(store.VolatileLRU, 5)
			tag := "{" + nodetest.KeyOn(0, 2, "busy") + "}"
			slot := ring.SlotOf([]byte(tag))
			put := func(name string, size int, at int64) {
				nd.Keyspace.LockSlot(slot)
				defer nd.Keyspace.UnlockSlot(slot)
				nd.Keyspace.Set(nd.Keyspace.Ref(slot, 0, []byte(tag+name)), store.Item{}, make([]byte, size), at, 0)
			}
			first, second := nd.Client(t), nd.Client(t)
			first.Send(nodetest.Eval(untilThere, tag+"token", nodetest.KeyOn(1, 2, "far")))
			nodetest.WaitFor(t, "the first script to have the slot", func() bool {
				nd.Keyspace.LockSlot(slot)
				defer nd.Keyspace.UnlockSlot(slot)
				return nd.Keyspace.Holder(slot) != 0
			})
			second.Send(nodetest.Eval(untilThere, tag+"token", nodetest.KeyOn(1, 2, "far")))
			for i := range keys {
				put(fmt.Sprint(i), 20_000, expireAt)
			}
			nodetest.WaitFor(t, "the slot to be passed over", func() bool { return nd.Keyspace.CleanupSkips() > 0 })
			put("token", 1, 0)
			// The scripts swap places if the first one's transaction has had to retry.
			nodetest.WaitFor(t, "a script to end", func() bool { return !first.Silent() || !second.Silent() })
			nodetest.WaitFor(t, "keys to go", func() bool { return nd.Keyspace.SlotKeys(slot) < keys })
			put("token", 1, 0)
			first.WantReply(":1|")
			second.WantReply(":1|")
		})
	}
}

// TestSelfLockingCommandWaitsForSlotLock checks that LCS, which takes its latches itself, is retried after a
// transaction has unlocked its slot.
func TestSelfLockingCommandWaitsForSlotLock(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want("MSET {k}a text {k}b test", "+OK|")
	nodetest.SetSlotLocked(nd, "{k}", true)
	c.Send(nodetest.Cmd("LCS {k}a {k}b"))
	nodetest.WaitFor(t, "the command to wait", func() bool { return nd.Count(stats.Holding)+nd.Count(stats.Parked) > 0 })
	nodetest.SetSlotLocked(nd, "{k}", false)
	c.WantReply("$3|tet|")
}
