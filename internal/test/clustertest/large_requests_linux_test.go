package clustertest

import (
	"context"
	"fmt"
	"strings"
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
	{"ECHO", 30, func(ctx context.Context, cl *redis.Client, _, data string) error { return cl.Echo(ctx, data).Err() }},
	{"HSET", 22, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.HSet(ctx, key, "field", data).Err()
	}},
	{"RPUSH", 22, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.RPush(ctx, key, inPieces(data)...).Err()
	}},
	{"MSET", 16, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.MSet(ctx, key, data[:len(data)/2], key+"2", data[len(data)/2:]).Err()
	}},
	{"transaction in one slot", 16, largeTransaction("{%s}%d")},
	{"transaction across nodes", 16, largeTransaction("%s%d")},
	{"script", 9, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.Eval(ctx, "return redis.call('SET', KEYS[1], ARGV[1])", []string{key}, data).Err()
	}},
	// It comes last, because it evicts so many keys that the nodes fill unevenly afterwards.
	{"SET", 33, func(ctx context.Context, cl *redis.Client, key, data string) error {
		return cl.Set(ctx, key, data, 0).Err()
	}},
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
			for _, r := range largeRequests {
				for _, via := range []*Node{nodeOfKey(t, c.Cluster, r.name), replicaOf(t, c.Cluster, r.name), c.nodeWithout(r.name)} {
					t.Logf("%s: %d MB were served", r.name, r.largestServed(t, c, via))
					if c.checkMemory(t); t.Failed() {
						return
					}
				}
			}
		})
	}
}

// largestServed raises the size by an eighth until the request is refused.
func (r largeRequest) largestServed(t *testing.T, c *containers, via *Node) (servedMB int) {
	t.Helper()
	cl := via.Client(func(o *redis.Options) { o.MaxRetries, o.ReadTimeout, o.WriteTimeout = -1, time.Minute, time.Minute })
	defer cl.Close()
	for mb := r.servedMB * c.size.limitMB / 512; ; servedMB, mb = mb, mb+mb/8 {
		cl.Del(c.ctx, r.name)
		c.fill()
		err := r.send(c.ctx, cl, r.name, strings.Repeat("x", mb<<20))
		if failIfOutOfMemory(t, c.Nodes); err == nil {
			continue
		}
		if servedMB == 0 {
			t.Errorf("%s of %d MB: %v", r.name, mb, err)
		}
		return servedMB
	}
}
