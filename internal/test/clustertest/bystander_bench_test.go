//go:build linux

package clustertest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/resp"
)

// BenchmarkBystander reports the longest wait of a GET and of a SET on other slots while a command works on 3 million
// elements. The command goes through each of three nodes in turn: its key's primary, its replica, and neither. Run it
// with -benchtime 1x on a quiet machine.
func BenchmarkBystander(b *testing.B) {
	const elements, key = 3_000_000, "giant"
	member := func(i int) []any { return []any{"m" + strconv.Itoa(i)} }
	pair := func(i int) []any { return []any{i, i} }
	for _, name := range []string{"SPOP", "ZREMRANGEBYSCORE", "RESTORE", "MGET"} {
		b.Run(name, func(b *testing.B) {
			cl := Start(b, Options{Args: []string{"--auto-colocate", "no"}})
			cl.WaitBalanced()
			c := longTimeoutClient(cl.Nodes[0])
			var get, set time.Duration
			for i := range b.N * len(cl.Nodes) {
				args := []string{name, key}
				switch c.FlushAll(b.Context()); name {
				case "SPOP":
					addElements(b, c, elements*4/3, member, "SADD", key)
					args = append(args, strconv.Itoa(elements))
				case "ZREMRANGEBYSCORE":
					addElements(b, c, elements*4/3, pair, "ZADD", key)
					args = append(args, "1", strconv.Itoa(elements))
				case "RESTORE":
					addElements(b, c, elements, member, "SADD", key)
					args = append(args, "0", c.Dump(b.Context(), key).Val(), "REPLACE")
				case "MGET":
					addElements(b, c, elements, pair, "MSET")
					for k := range elements {
						args = append(args, strconv.Itoa(k))
					}
				}
				g, s := bystanderWaits(b, cl, cl.Nodes[i%len(cl.Nodes)], args)
				get, set = max(get, g), max(set, s)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(get.Seconds()*1000, "max-GET-ms")
			b.ReportMetric(set.Seconds()*1000, "max-SET-ms")
		})
	}
}

// addElements sends the command head with n elements, a thousand at a time.
func addElements(b *testing.B, c *redis.Client, n int, element func(int) []any, head ...any) {
	b.Helper()
	for i := 0; i < n; {
		args := slices.Clone(head)
		for end := min(n, i+1000); i < end; i++ {
			args = append(args, element(i)...)
		}
		if err := c.Do(b.Context(), args...).Err(); err != nil {
			b.Fatal(err)
		}
	}
}

// bystanderWaits sends a command through a node, while clients of every node use all slots but that of its first key.
func bystanderWaits(b *testing.B, cl *Cluster, via *Node, args []string) (get, set time.Duration) {
	b.Helper()
	var request resp.Writer
	request.Array(len(args))
	for _, arg := range args {
		request.Bulk([]byte(arg))
	}
	request.Raw([]byte("QUIT\r\n"))
	var wg sync.WaitGroup
	var until atomic.Pointer[time.Time]
	slot, worst := ring.SlotOf([]byte(args[1])), make([]time.Duration, 2*len(cl.Nodes))
	for k := range worst {
		c := longTimeoutClient(cl.Nodes[k%len(cl.Nodes)])
		c.Ping(b.Context())
		wg.Go(func() {
			tick := time.NewTicker(2 * time.Millisecond)
			defer tick.Stop()
			for i := 0; until.Load() == nil || time.Now().Before(*until.Load()); i++ {
				key := fmt.Sprint(k, ":", i)
				if <-tick.C; ring.SlotOf([]byte(key)) == slot {
					continue
				}
				began := time.Now()
				if err := c.Do(b.Context(), [][]any{{"GET", key}, {"SET", key, i}}[k/len(cl.Nodes)]...).Err(); err != nil && !errors.Is(err, redis.Nil) {
					b.Error(err)
					return
				}
				worst[k] = max(worst[k], time.Since(began))
			}
		})
	}
	began := time.Now()
	if err := sendAndDiscard(b.Context(), via.Addr(), request.B); err != nil {
		b.Error(err)
	}
	took := time.Since(began)
	end := time.Now().Add(took + time.Second) // the replica repeats the work after the reply
	until.Store(&end)
	wg.Wait()
	get, set = slices.Max(worst[:len(cl.Nodes)]), slices.Max(worst[len(cl.Nodes):])
	b.Logf("through %s: took %v; longest GET %v, longest SET %v", via.Addr(), took, get, set)
	return get, set
}

// sendAndDiscard reads replies without decoding them, so that this process does not delay its own bystanders.
func sendAndDiscard(ctx context.Context, addr string, request []byte) error {
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer nc.Close()
	if _, err := nc.Write(request); err != nil {
		return err
	}
	in := bufio.NewReader(nc)
	if line, err := in.ReadString('\n'); err != nil || line[0] == '-' {
		return errors.Join(fmt.Errorf("reply %q", line), err)
	}
	_, err = io.Copy(io.Discard, in)
	return err
}
