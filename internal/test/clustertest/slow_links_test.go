package clustertest

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// A forwarded 100 MB value crosses slow links without causing a failover, a dropped link or a lost write.
func TestLargeValuesOnSlowLinks(t *testing.T) {
	longRunOnly(t, "it takes a minute for each speed")
	for _, speed := range []int{100, 10} {
		t.Run(fmt.Sprintf("%d MB a second", speed), func(t *testing.T) {
			c, net := StartInNamespaces(t, Options{})
			before := c.WaitBalanced()
			for _, n := range c.Nodes {
				net.Throttle(n, speed)
			}
			ctx, cancel := context.WithCancel(context.Background())
			var writing sync.WaitGroup
			defer writing.Wait()
			defer cancel()
			writes := 0
			writing.Go(func() { // an unpipelined background writer
				small := c.Nodes[0].Client()
				for ctx.Err() == nil {
					if err := small.Incr(context.Background(), "small").Err(); err != nil {
						t.Errorf("INCR after %d: %v", writes, err)
						break
					}
					writes++
				}
			})
			value := bytes.Repeat([]byte("0123456789abcdef"), 100<<20/16)
			large := c.nodeWithout("large").Client(func(o *redis.Options) { o.ReadTimeout, o.WriteTimeout = 5*time.Minute, 5*time.Minute })
			if err := large.Set(ctx, "large", value, 0).Err(); err != nil {
				t.Fatalf("SET: %v", err)
			}
			if got, err := large.Get(ctx, "large").Bytes(); err != nil || !bytes.Equal(got, value) {
				t.Fatalf("GET: %d bytes, %v", len(got), err)
			}
			cancel()
			writing.Wait()
			if got := c.Nodes[1].Client().Get(context.Background(), "small").Val(); got != fmt.Sprint(writes) {
				t.Errorf("%d writes of others were acknowledged, and %s are there", writes, got)
			}
			after, err := c.Nodes[0].Status(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			if after.Epoch != before.Epoch || after.Leader != before.Leader {
				t.Errorf("epoch %d and leader %.8s before, %d and %.8s after", before.Epoch, before.Leader, after.Epoch, after.Leader)
			}
			for i, n := range c.Nodes {
				for line := range strings.Lines(n.Log()) {
					if strings.Contains(line, "lost") {
						t.Errorf("node %d: %s", i, line)
					}
				}
			}
		})
	}
}
