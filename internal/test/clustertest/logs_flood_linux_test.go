package clustertest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Levels of redis.log.
const (
	scriptDebug   = 0 // below the default log level
	scriptWarning = 3
)

// floodLog logs numbered lines from a script.
func floodLog(t *testing.T, c *redis.Client, level, first, lines int) {
	const script = "for i = 0, ARGV[3] - 1 do redis.log(ARGV[1], 'this is a flood, and its line', ARGV[2] + i) end return 1"
	if err := c.Eval(t.Context(), script, nil, level, first, lines).Err(); err != nil {
		t.Error(err)
	}
}

// anonymousKB returns a node's resident memory, excluding file-backed pages.
func anonymousKB(t *testing.T, n *Node) (kb int) {
	t.Helper()
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	_, rest, _ := strings.Cut(string(text), "RssAnon:")
	if _, err := fmt.Sscan(rest, &kb); err != nil {
		t.Fatal(err)
	}
	return kb
}

// A flood of warnings must not grow the node or the peer that backs up its log, nor evict an earlier warning. The
// baseline is taken after a tenth of the flood, when the log buffers are full.
func TestLogFloodKeepsMemory(t *testing.T) {
	parallel(t)
	const each, mostKB = 200, 8 << 10
	lines := testenv.Iterations(1_000_000, 200_000) // keeping a line would take 150 bytes
	c := Start(t, Options{Nodes: 2})
	n, peer := c.Nodes[1], c.Nodes[0]
	client := n.Client()
	scriptWarns(t, client, "before the flood")
	began, idle := time.Now(), anonymousKB(t, n)
	var before [2]int
	for i := 0; i < lines; i += each {
		if i == lines/10 {
			before = [2]int{anonymousKB(t, peer), anonymousKB(t, n)}
		}
		floodLog(t, client, scriptWarning, i, each)
	}
	after := [2]int{anonymousKB(t, peer), anonymousKB(t, n)}
	t.Logf("%d lines in %v; the node had %d kB before, %d after a tenth, %d after all; its peer %d and %d",
		lines, time.Since(began).Round(time.Millisecond), idle, before[1], after[1], before[0], after[0])
	if max(after[0]-before[0], after[1]-before[1]) > mostKB && !testenv.Race { // whose shadow memory is resident too
		t.Errorf("memory has grown by more than %d kB", mostKB)
	}
	last := fmt.Sprintf("its line %d\n", lines-1)
	awaitBackedUp(t, peer, n, last)
	for _, when := range []string{"alive", "killed"} {
		text := mergedLog(t, peer, "--since", "1h")
		if !strings.Contains(text, "before the flood") || !strings.Contains(text, " lines from "+n.Addr()+" dropped here") || !strings.Contains(text, last) {
			t.Errorf("%s: %.3000s", when, text)
		}
		n.Kill()
	}
}

// A million warnings per minute must not raise client latency, compared with the same script at a disabled log level.
// The two alternate every second.
func TestLogFloodLeavesClientsAlone(t *testing.T) {
	testenv.Timed(t, "it measures times")
	const each, every, turn, turns = 17, time.Millisecond, time.Second, 60
	c := Start(t, Options{})
	n := c.Nodes[0]
	flooder, reader := n.Client(), n.Client()
	took, logged := map[int][]time.Duration{}, 0
	for i := range 2 * turns {
		level, began := []int{scriptDebug, scriptWarning}[i%2], time.Now()
		var flood sync.WaitGroup
		flood.Go(func() {
			for due := time.Duration(0); due < turn; due += every {
				<-time.After(time.Until(began.Add(due)))
				floodLog(t, flooder, level, logged, each)
				logged += each * (i % 2)
			}
		})
		for k := 0; time.Since(began) < turn; k++ {
			<-time.After(every / 3)
			asked := time.Now()
			if err := reader.Exists(t.Context(), fmt.Sprint("key", k)).Err(); err != nil {
				t.Fatal(err)
			}
			took[level] = append(took[level], time.Since(asked))
		}
		flood.Wait()
	}
	for _, bound := range []struct {
		percent int
		more    time.Duration
	}{{50, 100 * time.Microsecond}, {99, time.Millisecond}} {
		of := func(level int) time.Duration {
			slices.Sort(took[level])
			return took[level][len(took[level])*bound.percent/100]
		}
		t.Logf("p%d: %v without lines, %v with %d lines", bound.percent, of(scriptDebug), of(scriptWarning), logged)
		if of(scriptWarning) > of(scriptDebug)*5/4+bound.more {
			t.Errorf("p%d has grown by more than a quarter and %v", bound.percent, bound.more)
		}
	}
}
