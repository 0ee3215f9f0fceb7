package logs

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// advance moves the synctest clock forward by d and waits until all goroutines are idle.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// inCluster runs test against a new cluster in a synctest bubble.
func inCluster(t *testing.T, nodes int, test func(t *testing.T, c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nodes)
		advance(time.Second)
		test(t, c)
	})
}

// Warnings survive their node's crash, its restart, and a rolling restart of the cluster.
func TestWarningsOutliveTheirNode(t *testing.T) {
	for _, nodes := range []int{2, 3, 6} {
		inCluster(t, nodes, func(t *testing.T, c *cluster) {
			log := c.nodes[0].log
			log.Warn("first")
			log.Info("chat")
			log.Error("last")
			advance(time.Second)
			c.want(c.view(1, Query{}).Lines, "first chat last")
			c.set(0, down)
			for at := 1; at < nodes; at++ {
				v := c.view(at, Query{})
				c.want(v.Lines, "first (1) last")
				if len(v.Missing) != 1 || v.Missing[0].Node != "host:7000" || v.Lines[0].Node != "host:7000" {
					t.Errorf("%d nodes: %+v", nodes, v)
				}
			}
			c.want(c.view(1, Query{Level: "warn"}).Lines, "first last")
			for i := range nodes {
				c.set(i, dead)
				c.start(i)
				advance(time.Second)
			}
			c.nodes[0].log.Info("anew")
			c.want(c.view(0, Query{Node: "7000"}).Lines, "first (1) last anew")
		})
	}
}

func TestOnlyWarningsAreReplicated(t *testing.T) {
	inCluster(t, 6, func(t *testing.T, c *cluster) {
		before, _ := c.traffic()
		c.nodes[0].log.Info("chat")
		advance(time.Hour)
		c.nodes[0].log.Warn("one")
		advance(time.Hour)
		if calls, _ := c.traffic(); calls-before != backupCount {
			t.Errorf("%d calls for one warning", calls-before)
		}
	})
}

// The next node substitutes for an unreachable backup, and a hung backup delays no other.
func TestBackupsThatFail(t *testing.T) {
	inCluster(t, 5, func(_ *testing.T, c *cluster) {
		c.set(1, hung)
		c.set(2, older)
		c.set(3, dead)
		c.nodes[0].log.Warn("one")
		advance(100 * time.Millisecond)
		c.nodes[0].log.Warn("two")
		advance(100 * time.Millisecond)
		c.set(0, dead)
		v := c.view(4, Query{})
		c.want(v.Lines, "one two")
		if len(v.Missing) != 4 {
			t.Errorf("missing: %v", v.Missing)
		}
	})
}

// An unreachable backup is retried with backoff, and catches up without needing a new warning.
func TestBackupCatchesUp(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.set(1, hung)
		before, _ := c.traffic()
		c.nodes[0].log.Warn("one")
		advance(time.Hour)
		if calls, _ := c.traffic(); calls-before > 70 {
			t.Errorf("%d calls in an hour", calls-before)
		}
		c.set(1, up)
		advance(2 * longestRetry)
		c.set(0, down)
		c.want(c.view(1, Query{}).Lines, "one")
	})
}

// A fatal line is on a backup when the log call returns, despite rate limiting and failing backups.
func TestFatalLineIsFlushed(t *testing.T) {
	inCluster(t, 5, func(t *testing.T, c *cluster) {
		c.set(1, hung)
		c.set(2, dead)
		c.set(3, older)
		for i := range 1000 {
			c.nodes[0].log.Warn(fmt.Sprint("flood ", i))
		}
		synctest.Wait()
		began := time.Now()
		c.nodes[0].log.ErrorContext(FatalContext(), "farewell")
		if took := time.Since(began); took > flushTimeout {
			t.Errorf("it took %v", took)
		}
		c.set(0, dead)
		c.want(c.view(4, Query{Level: "error"}).Lines, "farewell")
	})
}

// Backups get a bounded part of a flood, including its last line and a rare warning in the middle.
func TestFloodOfWarnings(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		const seconds, perMilli = 3, 17
		_, before := c.traffic()
		for i := range seconds * 1000 * perMilli {
			c.nodes[0].log.Warn(fmt.Sprint("a script logs: line ", i))
			if i == 20_000 {
				c.nodes[0].log.Warn("rare")
			}
			if i%perMilli == 0 {
				advance(time.Millisecond)
			}
		}
		advance(time.Second)
		if _, bytes := c.traffic(); bytes-before > (seconds+1)*128<<10 {
			t.Errorf("%d bytes were sent", bytes-before)
		}
		c.set(0, down)
		lines, _ := c.all(Query{After: Start})
		total := uint64(len(lines))
		for _, l := range lines {
			total += l.Lost
		}
		if text := render(lines); total != seconds*1000*perMilli+1 || !strings.Contains(text, " rare (") || !strings.HasSuffix(text, " 50999") {
			t.Errorf("%d lines are shown or lost: %s", total, text)
		}
	})
}

// A node in a crash loop does not displace another node's warnings.
func TestCrashLoop(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.nodes[0].log.Warn("precious")
		advance(time.Second)
		c.set(0, down)
		for i := range 3 * maxRuns {
			c.nodes[1].log.Warn(fmt.Sprint("start ", i))
			advance(time.Second)
			c.set(1, dead)
			c.start(1)
		}
		c.set(1, down)
		lines := c.view(2, Query{}).Lines
		if text := render(lines); len(lines) != maxRuns || !strings.HasPrefix(text, "precious ") || !strings.HasSuffix(text, fmt.Sprint(" ", 3*maxRuns-1)) {
			t.Errorf("%d lines: %s", len(lines), text)
		}
	})
}
