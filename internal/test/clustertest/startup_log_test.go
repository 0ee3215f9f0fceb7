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
	c := Start(t, Options{})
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
