package clustertest

import (
	"fmt"
	"strings"
	"testing"
)

// TestHealthyStartLogsNoWarnings starts a cluster, stops it as a whole, and starts it again. No node logs a warning
// while it starts, and the lines name nodes by their addresses.
func TestHealthyStartLogsNoWarnings(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--maxmemory", "64mb"}})
	quiet := func(when string) {
		t.Helper()
		for _, n := range c.Nodes {
			text := n.Log()
			text = text[strings.LastIndex(text, "-- the process has ended")+1:]
			for line := range strings.Lines(text) {
				if strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR") {
					t.Errorf("%s: %s", when, line)
				}
			}
			if self := fmt.Sprintf(" self=%s ", n.Addr()); !strings.Contains(text, self) {
				t.Errorf("%s: no line has%sin it:\n%s", when, self, text)
			}
		}
	}
	quiet("the first start")
	c.StopAll()
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	quiet("the second start")
}

// TestNodeWithoutMaxMemoryWarnsOnce also checks that CONFIG SET does not repeat the warning.
func TestNodeWithoutMaxMemoryWarnsOnce(t *testing.T) {
	parallel(t)
	n := Start(t, Options{Nodes: 1}).Nodes[0]
	for _, setting := range [][2]string{{"maxmemory-policy", "allkeys-lru"}, {"maxmemory", "100%"}} {
		if err := n.Client().ConfigSet(t.Context(), setting[0], setting[1]).Err(); err != nil {
			t.Fatal(err)
		}
	}
	n.waitLog("instead of 100% of")
	if got := strings.Count(n.Log(), `level=WARN msg="maxmemory is not set`); got != 1 {
		t.Errorf("%d warnings", got)
	}
}
