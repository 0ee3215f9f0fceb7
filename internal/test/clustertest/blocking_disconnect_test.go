package clustertest

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// Workers block on queues whose primary is then killed, and disconnect. Their commands must not consume later jobs,
// whether or not they had reached that primary.
func TestJobsOutliveTheirWorkers(t *testing.T) {
	parallel(t)
	const jobs, timeout = 40, time.Minute
	c := Start(t, Options{})
	victim := c.Nodes[2]
	tag := keyOnPrimary(t, c, victim)
	dial := func(n *Node) *loadConn {
		w, err := dialLoadConn(n.Addr(), timeout)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(w.close)
		return w
	}
	key := func(i int) string { return fmt.Sprintf("{%s}%d", tag, i) }
	workers := make([]*loadConn, jobs)
	work := func(i int) {
		workers[i] = dial(c.Nodes[0])
		line := []string{"BLPOP KEY 0", "BRPOP KEY 100", "BLMPOP 0 1 KEY LEFT", "BLMOVE KEY KEYdone LEFT RIGHT 0"}[i%4]
		var raw strings.Builder
		args := strings.Fields(strings.ReplaceAll(line, "KEY", key(i)))
		fmt.Fprintf(&raw, "*%d\r\n", len(args))
		for _, a := range args {
			fmt.Fprintf(&raw, "$%d\r\n%s\r\n", len(a), a)
		}
		if _, err := workers[i].nc.Write([]byte(raw.String())); err != nil {
			t.Fatal(err)
		}
	}
	for i := range jobs / 2 {
		work(i)
	}
	watch := dial(c.Nodes[0])
	Eventually(t, timeout, "the workers to wait", func() bool {
		r, err := watch.do(timeout, "INFO", "clients")
		return err == nil && strings.Contains(r.text, fmt.Sprintf("blocked_clients:%d\r\n", jobs/2))
	})
	victim.Kill()
	for i := jobs / 2; i < jobs; i++ {
		work(i)
	}
	for _, w := range workers {
		w.close()
	}
	var pushing sync.WaitGroup
	for i := range jobs {
		w := dial(c.Nodes[1])
		pushing.Go(func() {
			if r, err := w.do(timeout, "RPUSH", key(i), "job"); err != nil || r.n != 1 {
				t.Errorf("RPUSH: %+v, %v", r, err)
			}
		})
	}
	pushing.Wait()
	Eventually(t, timeout, "the workers' sessions to end", func() bool {
		r, err := watch.do(timeout, "CLIENT", "LIST")
		return err == nil && !strings.Contains(r.text, " cmd=bl") && !strings.Contains(r.text, " cmd=br")
	})
	for i := range jobs {
		if r, err := watch.do(timeout, "LLEN", key(i)); err != nil || r.n != 1 {
			t.Errorf("queue %d: %+v, %v: its job is gone", i, r, err)
		}
	}
}
