package node

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestSpreadGroups has consumers of one group read streams of three nodes, one of them or several, while others add entries. Each entry is in one reply, and nobody waits while
// there is an entry that the group has not given out.
func TestSpreadGroups(t *testing.T) {
	entries := testenv.Often(6000, 1000)
	seed := testenv.Seed(t)
	nodes, keys := spreadKeys(t)
	w := nodes[0].client(t)
	for _, key := range keys {
		w.want("XGROUP CREATE "+key+" g 0 MKSTREAM", "+OK|")
	}
	var mu sync.Mutex
	times := map[string]int{}
	var readers sync.WaitGroup
	for i := range 6 {
		c := nodes[i%3].client(t)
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
				reply, err := c.tryReplyTo(fmt.Sprint("XREADGROUP GROUP g me COUNT 1 BLOCK ", block, " STREAMS ", names, ids))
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
		w.do(fmt.Sprintf("XADD %s * f entry%d", keys[rnd.IntN(3)], n))
		if rnd.IntN(4) == 0 || n == entries-1 {
			waitFor(t, "all entries to be read", func() bool {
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

// tryReplyTo sends a command, and answers its reply or an error.
func (c *tclient) tryReplyTo(line string) (string, error) {
	if _, err := c.nc.Write([]byte(cmd(line))); err != nil {
		return "", err
	}
	return c.tryReply()
}

// TestSpreadGroupAfterLoss: the owner of one stream may have given out an entry when its link breaks, and another stream has one at the same time. The client gets both,
// whether the first request is withdrawn before the link breaks, while it is held, or when it has been sent again to an owner that cannot look yet.
func TestSpreadGroupAfterLoss(t *testing.T) {
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	entry := func(key string) string { return spreadReply("*2|K|*1|*2|1-1|*2|f|v|", key, "") }
	for _, when := range []string{"before", "held", "repeated", "moved"} {
		t.Run(when, func(t *testing.T) {
			nd, links, nodes := played(t, testSettings)
			peer := awaitLink(t, nd, links, nodes[1])
			c, w := nd.client(t), nd.client(t)
			w.want("XGROUP CREATE "+near+" g 0 MKSTREAM", "+OK|")
			c.send(cmd("XREADGROUP GROUP g me BLOCK 0 STREAMS " + far + " " + near + " > >"))
			line := "XREADGROUP GROUP g me BLOCK 0 STREAMS " + far + " >"
			peer.expect(line)
			id := peer.ids[line]
			waitWaiters(t, nd, 1)
			switch when {
			case "before":
				w.do("XADD " + near + " 1-1 f v")
				peer.request() // the cancel
				peer.nc.Close()
				peer = awaitLink(t, nd, links, nodes[1])
			case "held":
				change(nodes, func(m *ring.Map) { m.Slots[slotOf(far)].Primary = ring.None })
				peer.nc.Close()
				waitHeld(t, nd, 1, 0)
				w.do("XADD " + near + " 1-1 f v")
				waitWaiters(t, nd, 0)
				w.want("PING", "+PONG|") // the batch that has served the second stream is over
				change(nodes, func(m *ring.Map) { m.Slots[slotOf(far)].Primary = 1 })
				peer = awaitLink(t, nd, links, nodes[1])
			default:
				peer.nc.Close()
				peer = awaitLink(t, nd, links, nodes[1])
				repeat := peer.expect(line).ID
				w.do("XADD " + near + " 1-1 f v")
				peer.request() // the cancel
				if when == "moved" {
					peer.moved(repeat, cmd(line))
				} else {
					peer.answer(repeat, "*-1\r\n")
				}
			}
			line = strings.Replace(line, "BLOCK 0", "BLOCK 1", 1)
			h := peer.expect(line)
			if again := peer.ids[line]; h.Flags&bus.FlagRepeat == 0 || again.Origin != id.Origin || again.Number != id.Number {
				t.Errorf("asked by the id %v, and not %v", again, id)
			}
			peer.answer(h.ID, strings.ReplaceAll("*1|"+entry(far), "|", "\r\n"))
			c.wantReply("*2|" + entry(far) + entry(near))
			waitSettled(t, nd)
		})
	}
}
