//go:build front_portable

package roundtrips

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/node"
)

// A workload returns the time that its work takes, or the mean time of its requests. A single client connects to
// node 0.
type workload func(*cluster) time.Duration

func timed(work func()) time.Duration {
	start := time.Now()
	work()
	return time.Since(start)
}

// meanOf runs work n times concurrently, started at an interval, and returns its mean duration.
func meanOf(n int, interval time.Duration, work func(i int)) time.Duration {
	var total atomic.Int64
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { total.Add(int64(timed(func() { work(i) }))) })
		pause(interval)
	}
	wg.Wait()
	return time.Duration(total.Load() / int64(n))
}

// once sends each request after the replies to the previous one, on a new connection.
func once(requests ...request) workload {
	return func(c *cluster) time.Duration {
		cn := c.connect(0)
		return timed(func() {
			for _, r := range requests {
				cn.do(r)
			}
		})
	}
}

// after sends a request before the workload starts.
func (w workload) after(setup request) workload {
	return func(c *cluster) time.Duration {
		c.connect(0).do(setup)
		settle()
		return w(c)
	}
}

// subscribed runs the workload while a client of each other node than the first subscribes to all channels.
func (w workload) subscribed() workload {
	return func(c *cluster) time.Duration {
		var wg sync.WaitGroup
		defer settle()
		defer wg.Wait()
		for node := 1; node < nodeCount; node++ {
			cn := c.connect(node)
			cn.do(cmd("PSUBSCRIBE *", "*3|..."))
			defer cn.client.Conn.Close()
			wg.Go(func() { _, _ = io.Copy(io.Discard, cn.client.Conn) }) // it ends with the connection
		}
		settle()
		return w(c)
	}
}

// inStrictOrder runs the workload with strict-order.
func (w workload) inStrictOrder() workload {
	return func(c *cluster) time.Duration {
		set := func(on bool) {
			for _, nd := range c.nodes {
				nd.ChangeSettings(func(s *node.Settings) { s.StrictOrder, s.AtomicMultiKey = on, on })
			}
		}
		set(true)
		defer set(false)
		return w(c)
	}
}

// leaves checks a reply after the workload has ended.
func (w workload) leaves(line, want string) workload {
	return func(c *cluster) time.Duration {
		took := w(c)
		c.connect(0).do(cmd(line, want))
		return took
	}
}

// during runs the workload while n clients on all nodes repeat a request.
func (w workload) during(n int, r request) workload {
	return func(c *cluster) time.Duration {
		var done atomic.Bool
		var wg sync.WaitGroup
		defer wg.Wait()
		defer done.Store(true)
		for i, cn := range c.connectAll(n) {
			wg.Go(func() {
				for k := i; !done.Load() && !c.t.Failed(); k += n {
					cn.do(r.numbered(k))
				}
			})
			pause(stagger)
		}
		return w(c)
	}
}

// stagger separates the starts of clients. It does not divide the latency, so that few messages arrive at the same
// instant, where the Go scheduler decides their order.
const stagger = rtt / 47

// connectAll spreads n connections over the nodes.
func (c *cluster) connectAll(n int) (conns []*conn) {
	for i := range n {
		conns = append(conns, c.connect(i%nodeCount))
	}
	return conns
}

// clients has each of n clients send a number of requests, one at a time. next gets a different number for each.
func clients(n, requests int, next func(int) request) workload {
	return func(c *cluster) time.Duration {
		conns := c.connectAll(n)
		return meanOf(n, stagger, func(i int) {
			for k := range requests {
				conns[i].do(next(k*n + i))
			}
		}) / time.Duration(requests)
	}
}

// callers has n callers share a connection. Each sends the requests in turn, one at a time, and starts at another one
// than the previous caller.
func callers(n int, requests ...request) workload {
	const rounds = 6
	return func(c *cluster) time.Duration {
		cn := c.connect(0)
		return meanOf(n, stagger, func(i int) {
			for k := range rounds {
				cn.do(requests[(i+k)%len(requests)].numbered(k*n + i))
			}
		}) / rounds
	}
}

// neverIdle sends about five requests per round trip, without waiting, so that the connection always has replies
// pending. The latency grows with n if the cluster does not keep up.
func neverIdle(n int, r request) workload {
	return func(c *cluster) time.Duration {
		cn := c.connect(0)
		return meanOf(n, 10*stagger, func(i int) { cn.do(r.numbered(i)) })
	}
}

// handshake connects as a client library does.
func handshake(c *cluster) time.Duration {
	describe := cmd("CLIENT SETINFO LIB-NAME test", ok).then("CLIENT SETNAME test", ok)
	return timed(func() { once(cmd("HELLO 3 AUTH default any", "%..."), cmd("SELECT 1", ok), describe)(c) })
}

// popped is the reply to a BRPOP that gets the element "job" from the list $1.
const popped = "*2|$#|{#}|$3|job|"

// delivery measures from a push to the list $1 until a client that is blocked on the lists has the element.
func delivery(lists string) workload {
	return func(c *cluster) time.Duration {
		consumer, producer := c.connect(0), c.connect(0)
		var blocked, pushing sync.WaitGroup
		blocked.Go(func() { consumer.do(cmd("BRPOP "+lists+" 0", popped)) })
		settle()
		pushing.Go(func() { producer.do(cmd("LPUSH $1 job", one)) })
		defer pushing.Wait()
		return timed(blocked.Wait)
	}
}

// scan iterates over all keys, with a COUNT of one hundredth of them.
func scan(c *cluster) time.Duration {
	const keys = 20_000
	cn, seen := c.connect(0), map[string]bool{}
	cn.do(variadic("MSET", "@ v", 1000, ok).times(keys / 1000))
	settle()
	start := time.Now()
	for cursor := "0"; ; {
		lines := strings.Split(cn.do(cmd(fmt.Sprintf("SCAN %s COUNT %d", cursor, keys/100), "*2|$#|#|*...")), "|")
		for i := 5; i < len(lines); i += 2 {
			seen[lines[i]] = true
		}
		if c.t.Failed() || lines[2] == "0" {
			break
		}
		cursor = lines[2]
	}
	if len(seen) != keys {
		c.t.Errorf("SCAN returned %d keys, want %d", len(seen), keys)
	}
	return time.Since(start)
}

// readTenOfHundred returns a transaction that reads ten of a hundred keys, chosen by i.
func readTenOfHundred(i int) (r request) {
	for k := range 10 {
		r = r.then(fmt.Sprint("GET item:", (i*37+k*(1+i%9))%100), null)
	}
	return r.multi()
}
