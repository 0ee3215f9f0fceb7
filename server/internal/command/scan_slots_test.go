package command

import (
	"math"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A scanning worker must wait for a long script, or back-to-back scripts would starve it. It must not wait for a busy
// one.
func TestWorkerWaitsForScript(t *testing.T) {
	const slot = 5
	for holder, want := range map[uint8]bool{0: true, store.BusyHolder: false} {
		ks := newKeyspaceWithoutSink()
		ks.Set(ks.Ref(slot, 0, []byte("k")), store.Item{}, []byte("v"), 0, 0)
		ks.OnContended(func(uint16) {
			if want {
				time.AfterFunc(2*visitTimeout, func() {
					ks.LockSlot(slot)
					defer ks.UnlockSlot(slot)
					ks.TxnUnlock(slot)
					ks.TxnLock(slot)
				})
			}
		})
		ks.TxnLock(slot)
		ks.SetHolder(slot, holder)

		w := slotWalk{c: &Ctx{Env: Env{KS: ks}, Call: Call{DeferSlot: func(uint16) {}, StillOwned: func(uint16) bool { return true }}}}
		_, seen, _ := w.walk(slot, 0, math.MaxInt)
		if got := w.resultValid(slot); got != want || want && seen != 1 {
			t.Errorf("holder %d: the slot is done: %v, with %d keys", holder, got, seen)
		}
	}
}
