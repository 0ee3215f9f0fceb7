package blocking

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestMultiNodeConsumerGroup has one group read streams on three nodes while entries are added. Each entry must be
// delivered exactly once, and no consumer may stay blocked while an entry is undelivered.
func TestMultiNodeConsumerGroup(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodetest.Raced(t)
	entries := testenv.Iterations(6000, 1000)
	seed := testenv.Seed(t)
	nodes, keys := startWithKeyPerNode(t)
	w := nodes[0].Client(t)
	for _, key := range keys {
		w.Want("XGROUP CREATE "+key+" g 0 MKSTREAM", "+OK|")
	}
	var mu sync.Mutex
	times := map[string]int{}
	var readers sync.WaitGroup
	for i := range 6 {
		c := nodes[i%3].Client(t)
		readers.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, uint64(i)))
			for {
				names, ids, block := keys[i%3], " >", 0
				if i >= 3 {
					block = 1 + rnd.IntN(20)
				}
				for i >= 3 && rnd.IntN(3) > 0 {
					names += " " + keys[rnd.IntN(3)]
					ids += " >"
				}
				reply, err := c.TryDo(fmt.Sprint("XREADGROUP GROUP g me COUNT 1 BLOCK ", block, " STREAMS ", names, ids))
				if err != nil || strings.Contains(reply, "|end|") {
					return
				}
				mu.Lock()
				for word := range strings.SplitSeq(reply, "|") {
					if strings.HasPrefix(word, "entry") {
						times[word]++
					}
				}
				mu.Unlock()
			}
		})
	}
	rnd := rand.New(rand.NewPCG(seed, 100))
	for n := range entries {
		w.Do(fmt.Sprintf("XADD %s * f entry%d", keys[rnd.IntN(3)], n))
		if rnd.IntN(4) == 0 || n == entries-1 {
			nodetest.WaitFor(t, "all entries to be read", func() bool {
				mu.Lock()
				defer mu.Unlock()
				return len(times) == n+1
			})
		}
	}
	mu.Lock() // the readers go on until their connections are closed
	defer mu.Unlock()
	for what, n := range times {
		if n != 1 {
			t.Errorf("%s was read %d times", what, n)
		}
	}
}

// TestMultiNodeGroupAfterLinkLoss breaks the link to a primary that may have delivered an entry, while a second stream
// gets one too. The client must get both, whether the first request is cancelled before the break, while held, or after
// being resent.
func TestMultiNodeGroupAfterLinkLoss(t *testing.T) {
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	entry := func(key string) string { return bulkReply("*2|K|*1|*2|1-1|*2|f|v|", key, "") }
	for _, when := range []string{"before", "held", "repeated", "moved"} {
		t.Run(when, func(t *testing.T) {
			nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
			peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
			c, w := nd.Client(t), nd.Client(t)
			w.Want("XGROUP CREATE "+near+" g 0 MKSTREAM", "+OK|")
			c.Send(nodetest.Cmd("XREADGROUP GROUP g me BLOCK 0 STREAMS " + far + " " + near + " > >"))
			line := "XREADGROUP GROUP g me BLOCK 0 STREAMS " + far + " >"
			peer.Expect(line)
			id := peer.IDs[line]
			nodetest.WaitForWaiters(t, nd, 1)
			switch when {
			case "before":
				w.Do("XADD " + near + " 1-1 f v")
				peer.ReadRequest() // the cancel
				peer.Conn.Close()
				peer = nodetest.AwaitPeer(t, nd, links, nodes[1])
			case "held":
				nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(far)].Primary = ring.None })
				peer.Conn.Close()
				nodetest.WaitForHeld(t, nd, 1, 0)
				w.Do("XADD " + near + " 1-1 f v")
				nodetest.WaitForWaiters(t, nd, 0)
				w.Want("PING", "+PONG|") // the batch that has served the second stream is over
				nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(far)].Primary = 1 })
				peer = nodetest.AwaitPeer(t, nd, links, nodes[1])
			default:
				peer.Conn.Close()
				peer = nodetest.AwaitPeer(t, nd, links, nodes[1])
				repeat := peer.Expect(line).ID
				w.Do("XADD " + near + " 1-1 f v")
				peer.ReadRequest() // the cancel
				if when == "moved" {
					peer.SendMoved(repeat, nodetest.Cmd(line))
				} else {
					peer.SendReply(repeat, "*-1\r\n")
				}
			}
			line = strings.Replace(line, "BLOCK 0", "BLOCK 1", 1)
			h := peer.Expect(line)
			if again := peer.IDs[line]; h.Flags&bus.FlagRetry == 0 || again.Origin != id.Origin || again.Number != id.Number {
				t.Errorf("asked by the id %v, and not %v", again, id)
			}
			peer.SendReply(h.ID, strings.ReplaceAll("*1|"+entry(far), "|", "\r\n"))
			c.WantReply("*2|" + entry(far) + entry(near))
			waitSettled(t, nd)
		})
	}
}
