package messaging

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestCoalescedWritesKeepOrder has enough subscribers on a loop that writes are coalesced, and two thirds also send
// commands. Messages and replies must stay in order, and the last message must be flushed without further traffic.
func TestCoalescedWritesKeepOrder(t *testing.T) {
	nodetest.SkipHeavy(t)
	const subscribers, messages, long = 24, 300, 100
	nodes := nodetest.StartReplicated(t)
	channel := nodetest.KeyOn(1, 3, "ch")
	body := func(n int) string {
		if n%long == long/2 {
			return strings.Repeat("x", 70<<10) // sent zero-copy, and must not overtake buffered messages
		}
		return strconv.Itoa(n)
	}
	var wg sync.WaitGroup
	for i := range subscribers * len(nodes[0].Loops) {
		c, counter := nodes[0].Client(t), nodetest.KeyOn(i/3%3, 3, "n"+strconv.Itoa(i))
		c.Do("HELLO 3")
		c.Do("SUBSCRIBE " + channel)
		wg.Go(func() {
			for received, sent, answered := 0, 0, 0; received < messages || answered < sent; {
				switch got, err := c.TryReply(); {
				case err != nil:
					t.Errorf("subscriber %d, after %d messages and %d of %d replies: %v", i, received, answered, sent, err)
					return
				case got == ":"+strconv.Itoa(answered+1)+"|":
					answered++
				case got != nodetest.Push(">", "message", channel, body(received)):
					t.Errorf("subscriber %d, after %d messages and %d replies: %.100q", i, received, answered, got)
					return
				default:
					if received++; i%3 != 0 && received%7 == i%7 {
						c.Send(nodetest.Cmd("INCR " + counter))
						sent++
					}
				}
			}
		})
	}
	publisher, all := nodes[1].Client(t), ":"+strconv.Itoa(subscribers*len(nodes[0].Loops))+"|"
	for n := range messages {
		publisher.Want("PUBLISH "+channel+" "+body(n), all)
	}
	wg.Wait()
}
