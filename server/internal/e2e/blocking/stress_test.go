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
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestBlockedStress has clients on three nodes take a few keys amid writes, timeouts, disconnects, unblocks and slot
// moves. Each value must be taken once, still exist, or have been lost with a disconnected client.
func TestBlockedStress(t *testing.T) {
	nodetest.Raced(t)
	for _, moving := range []bool{false, true} {
		t.Run(fmt.Sprint("moving slots ", moving), func(t *testing.T) { stressBlocked(t, moving) })
	}
}

func stressBlocked(t *testing.T, moving bool) {
	rounds := testenv.Iterations(300, 120)
	seed := testenv.Seed(t)
	nodes := nodetest.Start(t, 3, 2)
	keys := []string{nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b"), nodetest.KeyOn(2, 3, "c")}
	var mu sync.Mutex
	popCounts := map[string]int{}
	var made, gone atomic.Int64
	var producers, consumers sync.WaitGroup
	var over atomic.Bool
	for i := range 9 {
		consumers.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, uint64(i)))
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
				key := keys[rnd.IntN(3)]
				fmt.Fprint(c.Conn, nodetest.Cmd(fmt.Sprintf("TAKE %s 0.%03d", key, 1+rnd.IntN(40))))
				if rnd.IntN(20) == 0 {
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
					mu.Lock()
					popCounts[reply]++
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
	producers.Go(func() { // unblocks all clients, repeatedly
		c := nodes[1].Client(t)
		for n := 0; !over.Load(); {
			for _, client := range nodes[1].Node().Clients() {
				n++
				c.Do(fmt.Sprintf("CLIENT UNBLOCK %d %s", client.ID, []string{"TIMEOUT", "ERROR"}[n%2]))
			}
		}
	})
	for i := range 3 {
		consumers.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, uint64(100+i)))
			c := nodes[i].Client(t)
			for n := range rounds {
				key := keys[rnd.IntN(3)]
				switch reply := c.Do(fmt.Sprintf("SET %s %d-%d NX", key, i, n)); {
				case reply == "+OK|":
					made.Add(1)
				case reply != "$-1|":
					t.Errorf("SET: %q", reply)
				}
			}
			if i == 0 {
				over.Store(true)
			}
		})
	}
	if moving {
		producers.Go(func() {
			rnd, c := rand.New(rand.NewPCG(seed, 200)), nodes[2].Client(t)
			for !over.Load() {
				key := keys[rnd.IntN(3)]
				c.Do("EXISTS " + key) // paces the map changes
				moveEmpty(nodes, nodetest.SlotOf(key))
			}
		})
	}
	consumers.Wait()
	over.Store(true)
	producers.Wait()
	for _, nd := range nodes {
		nodetest.WaitForWaiters(t, nd, 0)
	}
	c := nodes[0].Client(t)
	left := int64(0)
	for _, key := range keys {
		if c.Do("EXISTS "+key) == ":1|" {
			left++
		}
	}
	n := int64(0)
	for what, times := range popCounts {
		if times != 1 {
			t.Errorf("%q was taken %d times", what, times)
		}
		n++
	}
	if missing := made.Load() - n - left; missing < 0 || missing > gone.Load() {
		t.Errorf("%d made, %d taken, %d left, %d clients gone", made.Load(), n, left, gone.Load())
	}
	t.Logf("%d made, %d taken, %d left, %d clients gone", made.Load(), n, left, gone.Load())
}

// TestBlockedWakesUp checks that no wake-up is lost: clients block without a timeout while keys are set with NX and
// slots move, and every key must be taken.
func TestBlockedWakesUp(t *testing.T) {
	nodetest.Raced(t)
	rounds := testenv.Iterations(400, 100)
	nodes := nodetest.Start(t, 3, 2)
	keys := []string{nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b"), nodetest.KeyOn(2, 3, "c")}
	var over atomic.Bool
	var consumers, producers sync.WaitGroup
	for i := range 9 {
		c := nodes[i%3].Client(t)
		consumers.Go(func() {
			for !over.Load() {
				if reply := c.Do("TAKE " + keys[i/3] + " 0"); !strings.HasPrefix(reply, "*2|") {
					t.Errorf("got %q", reply)
				}
			}
		})
	}
	for i := range 3 {
		c := nodes[i].Client(t)
		producers.Go(func() {
			for n := range rounds {
				key := keys[n%3]
				c.Do(fmt.Sprintf("SET %s v NX", key))
				if i == 0 && n%20 == 0 {
					moveEmpty(nodes, nodetest.SlotOf(key))
				}
			}
		})
	}
	producers.Wait()
	c := nodes[0].Client(t)
	for _, key := range keys {
		nodetest.WaitFor(t, "the key to be taken", func() bool { return c.Do("EXISTS "+key) == ":0|" })
	}
	over.Store(true)
	done := make(chan struct{})
	go func() { consumers.Wait(); close(done) }()
	nodetest.WaitFor(t, "the consumers to end", func() bool {
		for _, key := range keys {
			c.Do("SET " + key + " v NX")
		}
		select {
		case <-done:
			return true
		default:
			return false
		}
	})
}

// moveEmpty gives a slot to the next node by a handoff, unless it holds a key.
func moveEmpty(nodes []*nodetest.Node, slot uint16) {
	from := nodes[0].Map().Slots[slot].Primary
	to := (from + 1) % ring.Index(len(nodes))
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = to })
	nd := nodes[from]
	nd.Mu.Lock()
	free := nd.Released[slot]
	delete(nd.Released, slot)
	nd.Mu.Unlock()
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		m.Slots[slot].Next = ring.None
		if free {
			m.Slots[slot].Primary = to
		}
	})
}
