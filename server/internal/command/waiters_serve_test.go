package command

import "testing"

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
