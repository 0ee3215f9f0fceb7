package replicator

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// A restarted transaction gets the same WATCH result although another key in the slot changed. The table stays small.
func TestWatchResultSurvivesRetry(t *testing.T) {
	k, log := newLogged(t)
	slot := ring.SlotOf([]byte("{a}"))
	for n := range 10 * stayMarks {
		key := k.ctx.KS.Ref(slot, 0, fmt.Append(nil, "{a}", n))
		mark := k.repl.Mark(key)
		for attempt := range 3 {
			k.do(command.RequestID{}, "INCR", "{a}other")
			k.ctx.UndoLog.Commit(slot)
			log.Withhold(slot)
			if !k.repl.Unchanged(key, mark) {
				t.Fatalf("key %d counts as changed in attempt %d", n, attempt)
			}
			log.Discard(slot)
		}
	}
	if n := len(k.repl.WatchedKeys()); n > 2*stayMarks+1 {
		t.Errorf("%d keys are still watched", n)
	}
}
