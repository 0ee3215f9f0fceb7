package routing

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// maxBystanderWait is how long other clients may wait during long work.
const maxBystanderWait = 50 * time.Millisecond

// longestWait repeats a command until over returns true, and returns its highest latency.
func longestWait(c *nodetest.Client, line string, over func() bool) (worst time.Duration) {
	for !over() {
		began := time.Now()
		c.Do(line)
		worst = max(worst, time.Since(began))
		time.Sleep(time.Millisecond) // a bystander is no load
	}
	return worst
}

// TestFlushDelaysNobody measures another client's latency while a million hashes are flushed and freed. Their field
// TTLs make them tables.
func TestFlushDelaysNobody(t *testing.T) {
	testenv.Timed(t, "it asserts on latency")
	nd := nodetest.Start(t, 1, 1)[0]
	c, other := nd.Client(t), nd.Client(t)
	const keys, pipeline = 1_000_000, 1000
	for first := 0; first < keys; first += pipeline {
		var commands []string
		for i := range pipeline {
			commands = append(commands, nodetest.Cmd(fmt.Sprint("HSETEX session:", first+i, " EX 3600 FIELDS 2 user 1 data ", strings.Repeat("x", 100))))
		}
		c.Send(commands...)
		for range pipeline {
			c.WantReply(":1|")
		}
	}
	c.Send(nodetest.Cmd("FLUSHALL ASYNC"))
	worst := longestWait(other, "GET k", func() bool { return nd.Keyspace.Keys() == 0 && nd.Keyspace.Memory().Pending == 0 })
	c.WantReply("+OK|")
	if t.Logf("the longest wait was %v", worst); worst > maxBystanderWait {
		t.Errorf("another client waited %v", worst)
	}
}
