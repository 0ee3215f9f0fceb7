package blocking

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestMultiNodeStress pops from lists on three nodes amid pushes, timeouts, disconnects, unblocks and slot moves. Each
// element must be popped once, in push order, unless it was lost with a disconnected worker.
func TestMultiNodeStress(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodetest.Raced(t)
	for _, moving := range []bool{false, true} {
		t.Run(fmt.Sprint("moving slots ", moving), func(t *testing.T) { stressMultiNode(t, moving) })
	}
}

func stressMultiNode(t *testing.T, moving bool) {
	rounds := testenv.Iterations(1500, 200)
	seed := testenv.Seed(t)
	nodes, keys := startWithKeyPerNode(t)
	var mu sync.Mutex
	times := map[string]int{} // pops per element
	var gone atomic.Int64
	var over atomic.Bool
	var pushers, workers, others sync.WaitGroup
	for i := range 9 {
		workers.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, uint64(i)))
			last := map[string]int{}
			var c *nodetest.Client
			for !over.Load() {
				if c == nil {
					nc, err := net.Dial("tcp", nodes[i%3].Addr)
					if err != nil {
						t.Error(err)
						return
					}
					c = &nodetest.Client{TB: t, Conn: nc, Reader: bufio.NewReader(nc)}
				}
				order := rnd.Perm(3)
				fmt.Fprint(c.Conn, nodetest.Cmd(fmt.Sprintf("BLPOP %s %s %s 0.%03d", keys[order[0]], keys[order[1]], keys[order[2]], 1+rnd.IntN(40))))
				if rnd.IntN(50) == 0 {
					for range rnd.IntN(200) {
						runtime.Gosched() // disconnect before, while or after blocking
					}
					c.Conn.Close()
					gone.Add(1)
					c = nil
					continue
				}
				reply, err := c.TryReply()
				switch {
				case err != nil:
					t.Errorf("%v", err)
					return
				case strings.HasPrefix(reply, "*2|"):
					words := strings.Split(reply, "|")
					var pusher, n int
					fmt.Sscanf(words[4], "%d-%d", &pusher, &n)
					if from := fmt.Sprint(words[2], pusher); last[from] >= n {
						t.Errorf("got %q behind element %d of the same pusher", reply, last[from])
					} else {
						last[from] = n
					}
					mu.Lock()
					times[words[4]]++
					mu.Unlock()
				case reply != "*-1|" && !strings.HasPrefix(reply, "-UNBLOCKED"):
					t.Errorf("got %q", reply)
				}
			}
			if c != nil {
				c.Conn.Close()
			}
		})
	}
	others.Go(func() { // unblocks all clients, repeatedly
		c := nodes[1].Client(t)
		for n := 0; !over.Load(); {
			for _, client := range nodes[1].Node().Clients() {
				n++
				c.Do(fmt.Sprintf("CLIENT UNBLOCK %d %s", client.ID, []string{"TIMEOUT", "ERROR"}[n%2]))
			}
		}
	})
	if moving {
		others.Go(func() {
			rnd, c := rand.New(rand.NewPCG(seed, 200)), nodes[2].Client(t)
			for !over.Load() {
				key := keys[rnd.IntN(3)]
				c.Do("EXISTS " + key) // paces the map changes
				moveEmpty(nodes, nodetest.SlotOf(key))
			}
		})
	}
	for i := range 3 {
		pushers.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, uint64(100+i)))
			c := nodes[i].Client(t)
			for n := range rounds {
				if reply := c.Do(fmt.Sprintf("RPUSH %s %d-%d", keys[rnd.IntN(3)], i, n+1)); reply[0] != ':' {
					t.Errorf("RPUSH: %q", reply)
				}
			}
		})
	}
	pushers.Wait()
	c, left := nodes[0].Client(t), 0
	nodetest.WaitFor(t, "the lists to be empty", func() bool {
		left = 0
		for _, key := range keys {
			var n int
			fmt.Sscanf(c.Do("LLEN "+key), ":%d|", &n)
			left += n
		}
		return left == 0
	})
	over.Store(true)
	workers.Wait()
	others.Wait()
	waitAllWaiters(t, nodes, 0)
	for what, n := range times {
		if n != 1 {
			t.Errorf("%s was taken %d times", what, n)
		}
	}
	if missing := int64(3*rounds - len(times)); missing < 0 || missing > gone.Load() {
		t.Errorf("%d elements pushed, %d taken, %d workers gone", 3*rounds, len(times), gone.Load())
	}
	t.Logf("%d elements pushed, %d taken, %d workers gone", 3*rounds, len(times), gone.Load())
}
