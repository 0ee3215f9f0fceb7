package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// An MGET of very many keys leaves the event loops free, and keeps its position in a pipeline.
func TestLongRead(t *testing.T) {
	nodetest.SkipHeavy(t)
	const size = 40000
	var pairs, keys, want strings.Builder
	for i := 100000; i < 100000+size; i++ {
		fmt.Fprint(&pairs, " ", i, " ", i)
		fmt.Fprint(&keys, " ", i)
		fmt.Fprint(&want, "$6|", i, "|")
	}
	for n := 1; n <= 2; n++ {
		nodes := nodetest.Start(t, n, 1)
		c, last := nodes[0].Client(t), nodes[n-1]
		key, other := nodetest.KeyOn(n-1, n, "k"), last.Client(t)
		c.Want("MSET"+pairs.String(), "+OK|")
		started, resume, spawn := make(chan bool, 2), make(chan struct{}), last.Executor.Go
		nodetest.OnLoop(t, last.Loops[0], func() {
			last.Executor.Go = func(work func()) { spawn(func() { started <- true; <-resume; work() }) }
		})
		c.Send(nodetest.Cmd("SET "+key+" a"), nodetest.Cmd("MGET "+key+keys.String()), nodetest.Cmd("SET "+key+" b"))
		nodetest.WaitFor(t, "a worker", func() bool { return len(started) > 0 })
		other.Want("GET "+key, "$1|a|")
		close(resume)
		if c.WantReply("+OK|"); c.Reply() != fmt.Sprint("*", size+1, "|$1|a|", &want) {
			t.Errorf("%d nodes: wrong reply", n)
		}
		c.WantReply("+OK|")
	}
}

// Only an MGET may have over 1,048,576 arguments, also when it is forwarded or takes the ordinary path.
func TestLongReadExceedsArgumentLimit(t *testing.T) {
	nodetest.SkipHeavy(t)
	const keys = 1 << 20
	nodes, key := nodetest.Start(t, 2, 1), nodetest.KeyOn(1, 2, "k")
	args := strings.Repeat(strings.TrimPrefix(nodetest.Cmd(key), "*1\r\n"), keys)
	c := nodes[0].Client(t)
	for _, mode := range []string{"READWRITE", "READONLY"} {
		c.Want(mode, "+OK|")
		c.Want("SET "+key+" a", "+OK|")
		c.Send(fmt.Sprint("*", 1+keys, "\r\n$4\r\nMGET\r\n", args), nodetest.Cmd("SET "+key+" b"))
		if got := c.Reply(); got != fmt.Sprint("*", keys, "|", strings.Repeat("$1|a|", keys)) {
			t.Fatalf("%s: %.80s", mode, got)
		}
		c.WantReply("+OK|")
	}
	c.Send(fmt.Sprint("*", 1+keys, "\r\n$3\r\nDEL\r\n", args))
	c.WantReply("-ERR Protocol error: invalid multibulk length|")
}
