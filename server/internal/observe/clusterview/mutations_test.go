package clusterview

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

func TestMutationIsDeduplicated(t *testing.T) {
	var o dedupCache
	runs := 0
	count := func() any { runs++; return runs }
	if first, second := o.do(7, count), o.do(7, count); first != 1 || second != 1 {
		t.Errorf("the results are %v and %v", first, second)
	}
	for id := range uint64(2 * dedupCapacity) {
		o.do(100+id, count)
	}
	if len(o.mu.done) != dedupCapacity {
		t.Errorf("%d results are cached", len(o.mu.done))
	}
}

func TestPausesCombine(t *testing.T) {
	var p pause
	for i, step := range []struct {
		order pauseRequest
		what  command.Pause
		least time.Duration
	}{
		{pauseRequest{What: command.PauseAll, For: time.Hour, Shared: true, At: 1}, command.PauseAll, time.Minute},
		{pauseRequest{What: command.PauseWrites, For: 0, Shared: true, At: 2}, command.PauseAll, time.Minute},
		{pauseRequest{What: command.PauseWrites, For: 3 * time.Hour, Shared: true, At: 3}, command.PauseAll, 2 * time.Hour},
		{pauseRequest{Shared: true, At: 5}, command.NoPause, 0},
		// arrives after its own unpause
		{pauseRequest{What: command.PauseAll, For: time.Hour, Shared: true, At: 4}, command.NoPause, 0},
		{pauseRequest{What: command.PauseWrites, For: time.Hour, Shared: true, At: 7}, command.PauseWrites, time.Minute},
		{pauseRequest{Shared: true, At: 6}, command.PauseWrites, time.Minute}, // late unpause of an earlier pause
		{pauseRequest{}, command.NoPause, 0}, // local unpause, from the shard port
	} {
		p.apply(step.order, func() {})
		if got := p.remaining(); got.What != step.what || got.For < step.least {
			t.Errorf("step %d: %+v", i, got)
		}
	}
}

func TestPauseAdoptsNewerState(t *testing.T) {
	var p pause
	p.apply(pauseRequest{What: command.PauseAll, For: time.Hour, Shared: true, At: 5}, func() {})
	for i, step := range []struct {
		heard pauseRequest
		what  command.Pause
	}{
		{pauseRequest{}, command.PauseAll}, // from a node that has just started
		{pauseRequest{At: 4}, command.PauseAll},
		{pauseRequest{What: command.PauseWrites, For: time.Hour, At: 7}, command.PauseWrites},
		{pauseRequest{At: 8}, command.NoPause},
		{pauseRequest{What: command.PauseWrites, For: time.Hour, At: 7}, command.NoPause},
	} {
		if p.adopt(step.heard, func() {}); p.remaining().What != step.what || p.clusterState().What != step.what {
			t.Errorf("step %d: %+v", i, p.remaining())
		}
	}
}
