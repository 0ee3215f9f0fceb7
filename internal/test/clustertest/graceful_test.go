package clustertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// deliveries counts how often each numbered item has reached one kind of consumer.
type deliveries struct {
	mu    sync.Mutex
	count map[string]int
}

func (d *deliveries) add(item string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count == nil {
		d.count = map[string]int{}
	}
	d.count[item]++
}

// check returns how many of the first n items have not arrived, and how many have arrived more than once.
func (d *deliveries) check(n int64) (missing, repeated int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range n {
		if count := d.count[strconv.FormatInt(i, 10)]; count == 0 {
			missing++
		} else if count > 1 {
			repeated++
		}
	}
	return missing, repeated
}

// TestGracefulRestartsLoseNothing restarts two of three nodes in turn. A producer, stream readers and subscribers use
// the node that stays; blocking workers use all nodes. Every acknowledged job, entry, message and event arrives once.
func TestGracefulRestartsLoseNothing(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--notify-keyspace-events", "E$", "--auto-colocate", "no"}})
	c.WaitHealthy()
	stays := c.Nodes[0].Client()
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	// repeat runs one client until the test ends. Only a client whose node restarts may get errors.
	repeat := func(mayFail bool, step func() error) {
		clients.Go(func() {
			for ctx.Err() == nil {
				if err := step(); err != nil && !errors.Is(err, redis.Nil) && ctx.Err() == nil && !mayFail {
					t.Errorf("a client of the node that stays: %v", err)
					return
				}
			}
		})
	}

	const kinds, block = 6, 200 * time.Millisecond
	var queues, streams []string
	for i := range kinds {
		queues, streams = append(queues, fmt.Sprint("queue", i)), append(streams, fmt.Sprint("stream", i))
		if err := stays.XGroupCreateMkStream(ctx, streams[i], "group", "$").Err(); err != nil {
			t.Fatal(err)
		}
	}
	var jobs, entries, groupEntries, messages, events deliveries
	for i, n := range c.Nodes {
		worker := n.Client()
		for _, keys := range [][]string{queues, queues[:1], queues[1:2], queues[2:3]} {
			repeat(i > 0, func() error {
				job, err := worker.BRPop(ctx, time.Second, keys...).Result()
				if err == nil {
					jobs.add(job[1])
				}
				return err
			})
		}
	}
	after := slices.Repeat([]string{"0"}, kinds)
	repeat(false, func() error {
		got, err := stays.XRead(ctx, &redis.XReadArgs{Streams: slices.Concat(streams, after), Block: block}).Result()
		for _, s := range got {
			for _, m := range s.Messages {
				entries.add(m.Values["n"].(string))
				after[slices.Index(streams, s.Stream)] = m.ID
			}
		}
		return err
	})
	repeat(false, func() error {
		unread := slices.Concat(streams, slices.Repeat([]string{">"}, kinds))
		got, err := stays.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "group", Consumer: "c", Streams: unread, Block: block, NoAck: true}).Result()
		for _, s := range got {
			for _, m := range s.Messages {
				groupEntries.add(m.Values["n"].(string))
			}
		}
		return err
	})
	for pattern, to := range map[string]*deliveries{"channel*": &messages, "__keyevent@0__:set": &events} {
		sub := stays.PSubscribe(ctx, pattern)
		context.AfterFunc(ctx, func() { sub.Close() })
		if _, err := sub.Receive(ctx); err != nil {
			t.Fatal(err)
		}
		repeat(false, func() error {
			m, err := sub.ReceiveMessage(ctx)
			if err == nil {
				to.add(m.Payload)
			}
			return err
		})
	}
	var acknowledged atomic.Int64
	repeat(false, func() error {
		n := acknowledged.Load()
		_, err := stays.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.LPush(ctx, queues[n%kinds], n)
			p.XAdd(ctx, &redis.XAddArgs{Stream: streams[n%kinds], Values: []any{"n", n}})
			p.Set(ctx, strconv.FormatInt(n, 10), 1, 0)
			p.Publish(ctx, fmt.Sprint("channel", n%kinds), n)
			return nil
		})
		if err == nil {
			acknowledged.Add(1)
		}
		return err
	})

	restarts := testenv.Iterations(20, 2)
	for i := range restarts {
		n := c.Nodes[1+i%2]
		n.Stop()
		n.Start()
		c.WaitHealthy()
		goal := acknowledged.Load() + 200
		Eventually(t, readyTimeout, "the producer to go on", func() bool { return acknowledged.Load() >= goal })
	}
	total := acknowledged.Load()
	for name, d := range map[string]*deliveries{
		"jobs": &jobs, "entries": &entries, "entries of the group": &groupEntries, "messages": &messages, "events": &events,
	} {
		Eventually(t, readyTimeout, "all "+name+" to arrive", func() bool { missing, _ := d.check(total); return missing == 0 })
		if _, repeated := d.check(total); repeated > 0 {
			t.Errorf("%d %s arrived more than once", repeated, name)
		}
	}
	t.Logf("%d restarts, %d items of each kind", restarts, total)
}
