package server

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
)

// TestSpreadGroups has consumers of one group read streams of three nodes, one of them or several, while others add entries. Each entry is in one reply, and nobody waits while
// there is an entry that the group has not given out.
func TestSpreadGroups(t *testing.T) {
	entries := testenv.Often(6000, 1000)
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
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
