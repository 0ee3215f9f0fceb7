package clustertest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestFollowRate logs how fast an import catches up with writes to random keys.
func TestFollowRate(t *testing.T) {
	testenv.Timed(t, "it measures throughput")
	const writes, keys, pipeline = 300_000, 20_000, 1000
	c := Start(t, Options{})
	c.WaitBalanced()
	cpu := func() (sum time.Duration) {
		for _, n := range c.Nodes {
			sum += cpuTime(t, n)
		}
		return sum
	}
	for name, formats := range map[string][]string{
		"SET":   {"SET s%d %032d"},
		"mixed": {"SET s%d %032d", "RPUSH l%d %d", "HSET h%d f %d", "ZADD z%d %d m", "INCRBY n%d %d"},
	} {
		t.Run(name, func(t *testing.T) {
			source, random := startFollowed(t, testenv.Redis8), testenv.Rand(t)
			peakOf := measurePeaks(t)
			f := followAndVerify(t, c.Nodes[0], source.url())
			f.catchUp(source)
			f.cmd.Process.Signal(syscall.SIGSTOP)
			for range writes / pipeline {
				commands := make([][]string, pipeline)
				for i := range commands {
					commands[i] = strings.Fields(fmt.Sprintf(formats[i%len(formats)], random.IntN(keys), i))
				}
				if _, err := source.Pipeline(t.Context(), commands...); err != nil {
					t.Fatal(err)
				}
			}
			start, before := time.Now(), cpu()
			f.cmd.Process.Signal(syscall.SIGCONT)
			f.catchUp(source)
			t.Logf("%.0f writes/s; CPU time of all nodes: %v per write", writes/time.Since(start).Seconds(), (cpu()-before)/writes)
			f.cutOver()
			t.Logf("peak RSS of cachectl: %d MB", peakOf(f.cmd))
		})
	}
}
