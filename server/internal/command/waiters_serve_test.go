package command

import (
	"fmt"
	"testing"
)

// A queue that one event loop has deferred under a slot lock must be available to all loops after the commit.
func TestAdmitReleasesDeferredQueue(t *testing.T) {
	n := newWaitingNode(DefaultWaitLimits)
	ks, slot := n.server.KS, n.server.SlotOf([]byte("l"))
	n.do(1, "BLPOP l 0")
	ks.TxnLock(slot)
	n.waiters.KeyChanged(slot, 0, []byte("l"))
	n.server.CollectAllReady()
	n.serve(n.server)
	if !n.server.HasDeferredWaiters() || !n.waiters.HasWoken(slot) {
		t.Fatal("the queue was served under the lock")
	}
	n.waiters.Admit(slot)
	n.server.CollectAllReady()
	n.serve(n.server)
	if n.waiters.HasWoken(slot) {
		t.Error("the queue waits for the loop that deferred it")
	}
}

// BenchmarkAdmit measures a turn for one woken key among many keys with blocked commands.
func BenchmarkAdmit(b *testing.B) {
	for _, prefix := range []string{"spread", "{tag}"} {
		for _, keys := range []int{1, 10_000, 100_000} {
			b.Run(fmt.Sprintf("%s/%d", prefix, keys), func(b *testing.B) {
				n := newWaitingNode(DefaultWaitLimits)
				for i := range keys {
					n.do(1, fmt.Sprintf("BLPOP %s%d 0", prefix, i))
				}
				key := []byte(prefix + "0")
				slot := n.server.SlotOf(key)
				for b.Loop() {
					n.server.KS.TxnLock(slot)
					n.waiters.KeyChanged(slot, 0, key)
					n.waiters.Admit(slot)
					n.server.CollectAllReady()
					n.serve(n.server)
				}
			})
		}
	}
}

// Deferred queues must be served in the order of the transaction's pushes, as in Redis.
func TestAdmitKeepsPushOrder(t *testing.T) {
	n := newWaitingNode(DefaultWaitLimits)
	ks, slot := n.server.KS, n.server.SlotOf([]byte("t"))
	const keys = 26
	for i := range keys {
		n.do(1, fmt.Sprintf("BLMOVE {t}%d {t}out LEFT RIGHT 0", i))
	}
	ks.TxnLock(slot)
	n.client(0).ctx.OwnsSlotLocks = true
	want := ""
	for i := range keys {
		n.do(0, fmt.Sprintf("RPUSH {t}%d %c", i, 'a'+i))
		want += fmt.Sprintf("$1|%c|", 'a'+i)
	}
	n.server.CollectAllReady()
	n.serve(n.server)
	n.waiters.Admit(slot)
	n.server.CollectAllReady()
	n.serve(n.server)
	if got := n.client(1).take(); got != want || n.waiters.HasWoken(slot) {
		t.Errorf("got %q, want %q; still woken: %t", got, want, n.waiters.HasWoken(slot))
	}
}

// A command that is skipped for another slot's lock must be retried at the unlock. It cannot rely on the turn of that
// slot's woken commands, which may time out first.
func TestSkippedWaiterContendsForSlot(t *testing.T) {
	n := newWaitingNode(DefaultWaitLimits)
	ks, slot := n.server.KS, n.server.SlotOf([]byte("b"))
	n.do(1, "BLPOP a b 0")
	n.do(2, "BLPOP {b}other 0")
	ks.TxnLock(slot)
	n.waiters.KeyChanged(slot, 0, []byte("{b}other"))
	n.server.CollectAllReady()
	n.serve(n.server)
	n.do(0, "RPUSH a x")
	n.client(2).waiter.Cancel()
	if got := n.client(1).take(); got != "" {
		t.Fatalf("served under the lock: %q", got)
	}
	if !ks.TxnUnlock(slot) && !n.waiters.HasWoken(slot) {
		t.Error("the unlock wakes no event loop")
	}
}
