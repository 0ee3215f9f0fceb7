package load

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// MaxDepth is the maximum pipeline depth.
const MaxDepth = 10_000

// Closed runs a closed-loop load of n requests, like redis-benchmark: each connection sends depth requests and waits
// for their replies. It ignores Rate, and gives each request the latency of its pipeline. Use it to measure peak
// throughput, and [Start] to measure latency.
func Closed(ctx context.Context, o Options, depth int, n uint64) (w *Window, took time.Duration, err error) {
	if depth < 1 || depth > MaxDepth {
		return nil, 0, fmt.Errorf("pipeline depth is %d, but must be 1 to %d", depth, MaxDepth)
	}
	o.setDefaults()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	conns, err := dial(ctx, &o)
	if err != nil {
		return nil, 0, err
	}
	c := closedLoop{opt: o, depth: depth}
	c.left.Store(int64(n))
	c.mu.w = newWindow()
	defer context.AfterFunc(ctx, func() { // interrupts blocked I/O
		for _, nc := range conns {
			nc.Close()
		}
	})()
	began := time.Now()
	var wg sync.WaitGroup
	for i, nc := range conns {
		wg.Go(func() {
			defer nc.Close()
			if err := c.client(nc, uint64(i)); err != nil {
				cancel(fmt.Errorf("a reply from %v: %w", nc.RemoteAddr(), err)) // only the first cause is kept
			}
		})
	}
	wg.Wait()
	return c.mu.w, time.Since(began), context.Cause(ctx)
}

type closedLoop struct {
	opt   Options
	depth int
	left  atomic.Int64 // requests that no connection has claimed yet

	mu struct {
		sync.Mutex
		w *Window
	}
}

// client drives connection i, which sends requests i, i+Conns, and so on.
func (c *closedLoop) client(nc net.Conn, i uint64) error {
	rd := bufio.NewReaderSize(nc, 16<<10)
	var out []byte
	var messages []string
	for {
		n := min(c.left.Add(-int64(c.depth))+int64(c.depth), int64(c.depth))
		if n <= 0 {
			return nil
		}
		out = out[:0]
		for range n {
			out = c.opt.Request(out, i)
			i += uint64(c.opt.Conns)
		}
		began := time.Now()
		if err := nc.SetDeadline(began.Add(c.opt.Timeout)); err != nil {
			return err
		}
		if _, err := nc.Write(out); err != nil {
			return err
		}
		messages = messages[:0]
		for range n {
			message, err := c.opt.Reply(rd)
			if err != nil {
				return err
			}
			if message != "" {
				messages = append(messages, message)
			}
		}
		c.record(time.Since(began), n, messages)
	}
}

// record counts the n replies to a pipeline. messages holds the error replies among them.
func (c *closedLoop) record(took time.Duration, n int64, messages []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.w.Replies += uint64(n)
	for _, m := range messages {
		c.mu.w.record(took, m)
	}
	_ = c.mu.w.Latency.RecordValues(min(max(took.Microseconds(), lowest), highest), n-int64(len(messages)))
}
