package clustertest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Idle nodes rarely wake up, as measured by voluntary context switches.
func TestIdleNodesSleep(t *testing.T) {
	testenv.Timed(t, "it measures wake-ups per second")
	const span, most = 3 * time.Second, 2800 // per second over all nodes; 4400 without timer coalescing
	c := Start(t, Options{Args: []string{"--node-timeout", defaultNodeTimeout}})
	c.WaitBalanced()
	var all []int
	for range 5 { // retry until startup work has finished
		before := contextSwitches(t, c)
		<-time.After(span)
		n := (contextSwitches(t, c) - before) / int(span/time.Second)
		if all = append(all, n); n <= most {
			return
		}
	}
	t.Errorf("threads of idle nodes went to sleep %d times a second", all)
}

// contextSwitches returns the voluntary context switches of all nodes' threads.
func contextSwitches(t *testing.T, c *Cluster) (sum int) {
	t.Helper()
	for _, n := range c.Nodes {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", n.PID()))
		if err != nil || len(threads) == 0 {
			t.Fatalf("no threads of a node: %v", err)
		}
		for _, path := range threads {
			text, _ := os.ReadFile(path) // a thread may have ended
			if _, after, ok := strings.Cut(string(text), "\nvoluntary_ctxt_switches:"); ok {
				var count int
				if _, err := fmt.Sscan(after, &count); err != nil {
					t.Fatal(err)
				}
				sum += count
			}
		}
	}
	return sum
}
