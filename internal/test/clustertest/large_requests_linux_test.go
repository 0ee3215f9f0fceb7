package clustertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// largeRequest is a shape of request that a node copies differently from the others.
type largeRequest struct {
	name     string
	servedMB int // what a full node of 512 MB serves
	send     func(ctx context.Context, cl *redis.Client, key, data string) error
}

// inPieces returns data in parts of 20 KB.
func inPieces(data string) (pieces []any) {
	const size = 20 << 10
	for ; len(data) >= size; data = data[size:] {
		pieces = append(pieces, data[:size])
	}
	return pieces
}

func largeTransaction(keyFormat string) func(context.Context, *redis.Client, string, string) error {
	return func(ctx context.Context, cl *redis.Client, key, data string) error {
		tx := cl.TxPipeline()
		for i, piece := range inPieces(data) {
			tx.Set(ctx, fmt.Sprintf(keyFormat, key, i), piece, 0)
		}
		_, err := tx.Exec(ctx)
		return err
	}
}

var largeRequests = []largeRequest{
	{"ECHO", 100, func(ctx context.Context, cl *redis.Client, _, data string) error { return cl.Echo(ctx, data).Err() }},
	{"HSET", 68, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.HSet(ctx, key, "field", data).Err()
	}},
	{"RPUSH", 68, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.RPush(ctx, key, inPieces(data)...).Err()
	}},
	{"MSET", 40, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.MSet(ctx, key, data[:len(data)/2], key+"2", data[len(data)/2:]).Err()
	}},
	{"transaction in one slot", 40, largeTransaction("{%s}%d")},
	{"transaction across nodes", 40, largeTransaction("%s%d")},
	{"transaction mostly in one slot", 40, func(ctx context.Context, cl *redis.Client, key, data string) error {
		tx := cl.TxPipeline()
		tx.RPush(ctx, key, inPieces(data)...)
		for i := range 20 {
			tx.Set(ctx, fmt.Sprint(key, i), "small", 0)
		}
		_, err := tx.Exec(ctx)
		return err
	}},
	{"function", 24, func(ctx context.Context, cl *redis.Client, key, data string) error {
		const library = "#!lua name=large\nredis.register_function('put', function(k, a) return redis.call('SET', k[1], a[1]) end)"
		if err := cl.FunctionLoadReplace(ctx, library).Err(); err != nil {
			return err
		}
		return cl.FCall(ctx, "put", []string{key}, data).Err()
	}},
	{"script", 24, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.Eval(ctx, "return redis.call('SET', KEYS[1], ARGV[1])", []string{key}, data).Err()
	}},
	{"SET", 100, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.Set(ctx, key, data, 0).Err()
	}},
}

// TestConcurrentLargeRequests has clients of all nodes send the same shape at once. All must be served in turn.
func TestConcurrentLargeRequests(t *testing.T) {
	testenv.SoakOnly(t, "it sends gigabytes")
	const clients, rounds = 6, 3
	c := startContainers(t, 3, advisedSize(512), "--threads", "4")
	c.WaitBalanced()
	for _, r := range largeRequests {
		passed := t.Run(r.name, func(t *testing.T) {
			c.fill(t)
			data := strings.Repeat("x", r.servedMB<<20/2)
			var running sync.WaitGroup
			for i := range clients {
				cl := patientClient(c.Nodes[i%len(c.Nodes)])
				running.Go(func() {
					defer cl.Close()
					for round := range rounds {
						if err := r.send(c.ctx, cl, fmt.Sprint(r.name, i, ":", round), data); err != nil {
							t.Error(err)
							return
						}
					}
				})
			}
			running.Wait()
			c.checkMemory(t)
		})
		if !passed {
			return
		}
	}
}

// TestLargeValuesMeetAtReplica has two primaries each receive a write at the same time. Their replica cannot refuse
// either, and must evict more than half of its keys to hold both.
func TestLargeValuesMeetAtReplica(t *testing.T) {
	testenv.SoakOnly(t, "it sends hundreds of megabytes")
	for command, write := range map[string]struct {
		values []string
		reply  string
	}{
		"SET":   {[]string{strings.Repeat("x", 160<<20)}, "+OK"},
		"RPUSH": {slices.Repeat([]string{strings.Repeat("x", 20<<10)}, 3400), ":3400"},
	} {
		t.Run(command, func(t *testing.T) {
			c := startContainers(t, 3, advisedSize(512))
			c.WaitBalanced()
			c.fill(t)
			primaries, replica := c.Nodes[:2], c.Nodes[2]
			var sent, answered sync.WaitGroup
			sent.Add(len(primaries))
			for _, primary := range primaries {
				key := "large"
				for !slices.Equal(c.holders(key), []*Node{primary, replica}) {
					key += "r"
				}
				answered.Go(func() {
					args := append([]string{command, key}, write.values...)
					if err := writeWithPause(primary, args, write.reply, func() { sent.Done(); sent.Wait() }); err != nil {
						t.Errorf("%s through %s: %v", command, primary.Addr(), err)
					}
				})
			}
			answered.Wait()
		})
	}
}

// writeWithPause sends a write, and calls pause once, before the request's last bytes.
func writeWithPause(n *Node, args []string, want string, pause func()) error {
	pause = sync.OnceFunc(pause)
	defer pause()
	conn, err := dialLoadConn(n.Addr(), replyTimeout)
	if err != nil {
		return err
	}
	defer conn.close()
	conn.nc.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(conn.nc, "*%d", len(args)) // the read below sees a failure
	for _, arg := range args {
		fmt.Fprintf(conn.nc, "\r\n$%d\r\n", len(arg))
		io.WriteString(conn.nc, arg)
	}
	pause()
	io.WriteString(conn.nc, "\r\n")
	if reply, err := conn.r.ReadString('\n'); reply != want+"\r\n" {
		return fmt.Errorf("the reply is %q: %v", reply, err)
	}
	return nil
}

func patientClient(n *Node) *redis.Client {
	return n.Client(func(o *redis.Options) { o.MaxRetries, o.ReadTimeout, o.WriteTimeout = -1, time.Minute, time.Minute })
}

// largeRead reads a value once other keys have filled the memory that was freed for it.
func largeRead(c *containers) largeRequest {
	return largeRequest{"GET", 100, func(ctx context.Context, cl *redis.Client, key, data string) error {
		if err := cl.Set(ctx, key, data, 0).Err(); err != nil {
			return err
		}
		if err := c.tryFill(); err != nil {
			return err
		}
		value, err := cl.Get(ctx, key).Result()
		if err == nil && value != data {
			return errWrongReply
		}
		return err
	}}
}

// TestLargeRequests sends full nodes ever larger requests, through a key's primary, its replica and a third node. They
// must serve the sizes in largeRequests, and refuse a request before it gets any node killed.
func TestLargeRequests(t *testing.T) {
	testenv.SoakOnly(t, "it sends gigabytes")
	for _, limitMB := range []int{512, 1024} {
		t.Run(fmt.Sprint(limitMB, "MB"), func(t *testing.T) {
			if _, err := newMemoryGroup(t, limitMB); err != nil {
				testenv.SkipUnprivileged(t, "a memory cgroup: "+err.Error())
			}
			c := startContainers(t, 3, advisedSize(limitMB))
			c.WaitBalanced()
			for _, r := range append(largeRequests, largeRead(c)) {
				if !t.Run(r.name, func(t *testing.T) { r.sendThroughEachNode(t, c) }) {
					return
				}
			}
		})
	}
}

func (r largeRequest) sendThroughEachNode(t *testing.T, c *containers) {
	for _, via := range []*Node{nodeOfKey(t, c.Cluster, r.name), replicaOf(t, c.Cluster, r.name), c.nodeWithout(r.name)} {
		t.Logf("%d MB were served", r.largestServed(t, c, via))
		if c.checkMemory(t); t.Failed() {
			return
		}
	}
}

// largestServed raises the size until the request is refused: up to what it must serve in quarters, and then by
// eighths.
func (r largeRequest) largestServed(t *testing.T, c *containers, via *Node) (servedMB int) {
	t.Helper()
	cl := patientClient(via)
	defer cl.Close()
	least := r.servedMB * c.size.limitMB / 512
	for mb := least / 4; ; servedMB, mb = mb, max(min(mb+least/4, least), mb+mb/8) {
		cl.Del(c.ctx, r.name)
		c.fill(t)
		err := r.send(c.ctx, cl, r.name, strings.Repeat("x", mb<<20))
		if failIfOutOfMemory(t, c.Nodes); err == nil {
			continue
		}
		if mb <= least || errors.Is(err, errWrongReply) {
			t.Errorf("%s of %d MB: %v", r.name, mb, err)
		}
		return servedMB
	}
}
