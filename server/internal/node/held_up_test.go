package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/testenv"
)

// TestLongWritesHoldNobodyUp has one client sort a list into itself and combine long strings, while another one of the same loop says PING again and again: it has
// many answers before the first client has one.
func TestLongWritesHoldNobodyUp(t *testing.T) {
	slowUnderRace(t)
	nd := startNodes(t, 1, 1)[0]
	c, other := nd.client(t), nd.client(t)
	const step = 10_000
	steps := testenv.Raced(20, 5)
	for i := range steps {
		var list strings.Builder
		for j := range step {
			fmt.Fprint(&list, " ", (j*7919+i)%1_000_003)
		}
		c.want("RPUSH l"+list.String(), fmt.Sprint(":", step*(i+1), "|"))
	}
	long := testenv.Raced(32, 8) << 20
	for _, key := range []string{"{s}a", "{s}b"} {
		c.want(fmt.Sprint("SETBIT ", key, " ", 8*long-1, " 1"), ":0|")
	}
	for _, write := range []struct{ line, reply string }{
		{"SORT l STORE l", fmt.Sprint(":", step*steps, "|")},
		{"BITOP AND {s}d {s}a {s}b", fmt.Sprint(":", long, "|")},
	} {
		waitFor(t, "others to be answered during "+write.line, func() bool {
			done := make(chan string, 1)
			c.send(cmd(write.line))
			go func() { done <- c.reply() }()
			for answers := 0; ; answers++ {
				select {
				case reply := <-done:
					if reply != write.reply {
						t.Fatalf("%s: %q", write.line, reply)
					}
					t.Logf("%s: %d answers meanwhile", write.line, answers)
					return answers > 10
				default:
					other.want("PING", "+PONG|")
				}
			}
		})
	}
}
