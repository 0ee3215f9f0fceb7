package longscript

import (
	"strings"
	"testing"
	"testing/synctest"
)

func TestMemberRunsInlineOrIsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for source, want := range map[string]trace{
			"redis.call('set', 'b', redis.call('incr', 'a')) return 7": {":7", 2, false, true},
			"redis.call('incr', 'a') return {err='NO way'}":            {"-NO way", 1, false, true},
			"redis.call('incr', 'a') return redis.call('dbsize')":      {reply: "evicted"},
			"return redis.call('incrby', 'a', math.random(1))":         {reply: "evicted"},
			"repeat until redis.call('incr', 'a') == 30":               {reply: "evicted", rounds: maxInlineRuns},
			"redis.call('lset', 'a', 0, 0) return 1":                   {"evicted", 1, false, true},
		} {
			if got := newTracerWith(t, strings.NewReplacer(), (*Work).BeginShared)(source); got != want {
				t.Errorf("%s: got %+v, want %+v", source, got, want)
			}
		}
	})
}

func TestMemberRestartsAfterWrongGuess(t *testing.T) {
	const source = "redis.call('set', 'd', redis.call('exists', 'a') + redis.call('llen', 'b') + redis.call('strlen', 'c'))"
	synctest.Test(t, func(t *testing.T) {
		run := newTracerWith(t, strings.NewReplacer(), (*Work).BeginShared)
		for range guessScore + 1 {
			run(source)
		}
		run("redis.call('set', 'c', 1)")
		if got, want := run(source), (trace{reply: "restart", rounds: 1}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

// A script stays out of groups for as long as it would be evicted often.
func TestEvictedScriptStaysAlone(t *testing.T) {
	const source = "if ARGV[1] == 'fail' then redis.call('lset', 'a', 0, 0) elseif ARGV[1] then redis.call('dbsize') end"
	synctest.Test(t, func(t *testing.T) {
		for _, unsuitable := range []string{"fail", "count"} {
			shared := 0
			run := newTracerWith(t, strings.NewReplacer(), func(w *Work) {
				if !w.MayShare() {
					w.Begin()
					return
				}
				shared++
				w.BeginShared()
			})
			for range 8 {
				run(source, unsuitable)
			}
			if shared != soloPenalty/evictionPenalty {
				t.Errorf("%s: %d runs were evicted", unsuitable, shared)
			}
			for range maxPenalty {
				run(source)
			}
			shared = 0
			run(source, unsuitable)
			if run(source); shared != 2 {
				t.Errorf("%s: the script stays alone, although it is seldom evicted", unsuitable)
			}
		}
	})
}
