package clusterview

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

func TestOrderIsDoneOnce(t *testing.T) {
	var o orders
	runs := 0
	count := func() any { runs++; return runs }
	if first, second := o.once(7, count), o.once(7, count); first != 1 || second != 1 {
		t.Errorf("the results are %v and %v", first, second)
	}
	for id := range uint64(2 * keptOrders) {
		o.once(100+id, count)
	}
	if len(o.mu.done) != keptOrders {
		t.Errorf("%d results are cached", len(o.mu.done))
	}
}

func TestPausesCombine(t *testing.T) {
	var p pause
	for i, step := range []struct {
		order pausing
		what  command.Pause
		least time.Duration
	}{
		{pausing{What: command.PauseAll, For: time.Hour, Shared: true, At: 1}, command.PauseAll, time.Minute},
		{pausing{What: command.PauseWrites, For: 0, Shared: true, At: 2}, command.PauseAll, time.Minute},
		{pausing{What: command.PauseWrites, For: 3 * time.Hour, Shared: true, At: 3}, command.PauseAll, 2 * time.Hour},
		{pausing{Shared: true, At: 5}, command.NoPause, 0},
		// arrives after its own unpause
		{pausing{What: command.PauseAll, For: time.Hour, Shared: true, At: 4}, command.NoPause, 0},
		{pausing{What: command.PauseWrites, For: time.Hour, Shared: true, At: 7}, command.PauseWrites, time.Minute},
		{pausing{Shared: true, At: 6}, command.PauseWrites, time.Minute}, // late unpause of an earlier pause
		{pausing{}, command.NoPause, 0}, // local unpause, from the shard port
	} {
		p.take(step.order, func() {})
		if got := p.left(); got.What != step.what || got.For < step.least {
			t.Errorf("step %d: %+v", i, got)
		}
	}
}

func TestPauseGoesByNewerKnowledge(t *testing.T) {
	var p pause
	p.take(pausing{What: command.PauseAll, For: time.Hour, Shared: true, At: 5}, func() {})
	for i, step := range []struct {
		heard pausing
		what  command.Pause
	}{
		{pausing{}, command.PauseAll}, // from a node that has just started
		{pausing{At: 4}, command.PauseAll},
		{pausing{What: command.PauseWrites, For: time.Hour, At: 7}, command.PauseWrites},
		{pausing{At: 8}, command.NoPause},
		{pausing{What: command.PauseWrites, For: time.Hour, At: 7}, command.NoPause},
	} {
		if p.adopt(step.heard, func() {}); p.left().What != step.what || p.known().What != step.what {
			t.Errorf("step %d: %+v", i, p.left())
		}
	}
}
