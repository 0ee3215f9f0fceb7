package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestLongWritesDoNotBlockLoop checks that many PINGs are answered during another client's large SORT STORE or BITOP.
func TestLongWritesDoNotBlockLoop(t *testing.T) {
	nodetest.SkipHeavy(t)
	nd := nodetest.Start(t, 1, 1)[0]
	c, other := nd.Client(t), nd.Client(t)
	const step = 10_000
	const steps = 20
	for i := range steps {
		var list strings.Builder
		for j := range step {
			fmt.Fprint(&list, " ", (j*7919+i)%1_000_003)
		}
		c.Want("RPUSH l"+list.String(), fmt.Sprint(":", step*(i+1), "|"))
	}
	const long = 32 << 20
	for _, key := range []string{"{s}a", "{s}b"} {
		c.Want(fmt.Sprint("SETBIT ", key, " ", 8*long-1, " 1"), ":0|")
	}
	for _, write := range []struct{ line, reply string }{
		{"SORT l STORE l", fmt.Sprint(":", step*steps, "|")},
		{"BITOP AND {s}d {s}a {s}b", fmt.Sprint(":", long, "|")},
	} {
		nodetest.WaitFor(t, "others to be answered during "+write.line, func() bool {
			done := make(chan string, 1)
			c.Send(nodetest.Cmd(write.line))
			go func() { done <- c.Reply() }()
			for answers := 0; ; answers++ {
				select {
				case reply := <-done:
					if reply != write.reply {
						t.Fatalf("%s: %q", write.line, reply)
					}
					t.Logf("%s: %d answers meanwhile", write.line, answers)
					return answers > 10
				default:
					other.Want("PING", "+PONG|")
				}
			}
		})
	}
}
