package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
)

const (
	largeKey = "large"
	// largeTimeout limits one command. It allows several transfers of the largest value at 10 MB/s.
	largeTimeout = 5 * time.Minute
)

// measureLarge starts a subject, and writes and reads a large value under background load. Failed requests are logged
// and counted. It returns an error only if the run cannot continue.
func measureLarge(ctx context.Context, o *largeOptions, dir string, k largeCase, progress io.Writer) (*largeResult, error) {
	s, err := o.startSubject(ctx, dir, k.subject, o.threads)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	d := o.dataset(o.sizes[0])
	if err := s.fillAll(ctx, d); err != nil {
		return nil, err
	}
	nodes, err := s.nodesByRole(ctx, largeKey)
	if err != nil {
		return nil, err
	}
	to := nodes[0]
	if k.through == throughOther {
		to = nodes[len(nodes)-1]
	}
	t := s.trafficToAllNodes(d, o.conns)
	t.Rate = o.rate
	l, err := load.Start(ctx, t)
	if err != nil {
		return nil, err
	}
	r := newLargeResult(len(nodes))
	windows, err := r.measure(ctx, o, s, l, nodes, to, k.megabytes)
	stopped := l.Stop()
	if stopped != nil {
		fmt.Fprintf(progress, "bench: %s, background clients: %v\n", k.subject, stopped)
	}
	r.recordBackground(windows, stopped)
	if err = errors.Join(err, s.checkAlive()); ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		fmt.Fprintf(progress, "bench: %s, %d MB through %s: %v\n", k.subject, k.megabytes, k.through, err)
		r.failed++
	}
	return r, nil
}

func newLargeResult(nodes int) *largeResult {
	none := func() transferResult {
		return transferResult{seconds: math.NaN(), p99Milli: math.NaN(), peaks: slices.Repeat([]float64{math.NaN()}, nodes)}
	}
	return &largeResult{set: none(), get: none(), before: math.NaN()}
}

// largeWindows holds the background load's latencies for each phase.
type largeWindows struct{ before, set, get []*load.Window }

// measure runs SET and GET once each for their peak memory, then repeats each for o.span to time it.
func (r *largeResult) measure(ctx context.Context, o *largeOptions, s *subject, l *load.Load, nodes []int, to, megabytes int) (w largeWindows, err error) {
	if err := sleep(ctx, warmup); err != nil {
		return w, err
	}
	l.Cut()
	if err := sleep(ctx, o.span); err != nil {
		return w, err
	}
	w.before = append(w.before, l.Cut())
	c, err := dialLarge(ctx, addr(s.ports[to]), megabytes)
	if err != nil {
		return w, err
	}
	defer c.close()
	empty, err := s.memory(residentNow)
	if err != nil {
		return w, err
	}
	steps := []struct {
		do      func() error
		to      *transferResult
		windows *[]*load.Window
		took    []float64 // duration of each call, in seconds
	}{{do: c.set, to: &r.set, windows: &w.set}, {do: c.get, to: &r.get, windows: &w.get}}
	for i := range steps {
		step := &steps[i]
		if err := s.resetPeaks(); err != nil {
			return w, err
		}
		l.Cut()
		if step.took, err = repeat(step.do, 0); err != nil {
			return w, err
		}
		*step.windows = append(*step.windows, l.Cut())
		peaks, err := s.memory(residentPeak)
		if err != nil {
			return w, err
		}
		for k, node := range nodes {
			step.to.peaks[k] = mb(max(peaks[node]-empty[node], 0))
		}
	}
	for i := range steps {
		step := &steps[i]
		if left := o.span.Seconds() - step.took[0]; left > 0 {
			l.Cut()
			more, err := repeat(step.do, left)
			if err != nil {
				return w, err
			}
			*step.windows = append(*step.windows, l.Cut())
			step.took = append(step.took, more...)
		}
		step.to.seconds = median(step.took)
	}
	return w, nil
}

// repeat calls do for the given number of seconds, at least once, and returns the duration of each call.
func repeat(do func() error, seconds float64) (took []float64, err error) {
	for began := time.Now(); len(took) == 0 || time.Since(began).Seconds() < seconds; {
		start := time.Now()
		if err := do(); err != nil {
			return nil, err
		}
		took = append(took, time.Since(start).Seconds())
	}
	return took, nil
}

// recordBackground records the background load's p99 and errors. If that load failed, its latencies stay unknown.
func (r *largeResult) recordBackground(w largeWindows, failed error) {
	if failed != nil {
		r.errors++
		return
	}
	for _, part := range []struct {
		windows []*load.Window
		p99     *float64
	}{{w.before, &r.before}, {w.set, &r.set.p99Milli}, {w.get, &r.get.p99Milli}} {
		if len(part.windows) == 0 {
			continue
		}
		all := part.windows[0]
		for _, more := range part.windows[1:] {
			all.Merge(more)
		}
		*part.p99 = all.Milli(99)
		r.errors += all.Errors
	}
}

// nodesByRole returns the indexes of all nodes: first the primary of key, then its replicas, then the rest.
func (s *subject) nodesByRole(ctx context.Context, key string) ([]int, error) {
	if len(s.ports) == 1 {
		return []int{0}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	c, err := client.Dial(ctx, addr(s.port), client.Options{})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ranges, err := c.Slots(ctx)
	if err != nil {
		return nil, err
	}
	slot := int(ring.SlotOf([]byte(key)))
	at := slices.IndexFunc(ranges, func(r client.SlotRange) bool { return r.Start <= slot && slot <= r.End })
	if at < 0 {
		return nil, fmt.Errorf("slot %d has no primary", slot)
	}
	var nodes []int
	for _, n := range append([]client.SlotNode{ranges[at].Primary}, ranges[at].Replicas...) {
		i := slices.IndexFunc(s.ports, func(port int) bool { return addr(port) == n.Addr })
		if i < 0 {
			return nil, fmt.Errorf("%s, which has slot %d, is not a node of this run", n.Addr, slot)
		}
		nodes = append(nodes, i)
	}
	for i := range s.ports {
		if !slices.Contains(nodes, i) {
			nodes = append(nodes, i)
		}
	}
	return nodes, nil
}

// largeConn writes and reads one large value, which consists of a repeated 1 MB chunk.
type largeConn struct {
	nc        net.Conn
	rd        *bufio.Reader
	stop      func() bool
	chunk, in []byte
	times     int
}

func dialLarge(ctx context.Context, address string, megabytes int) (*largeConn, error) {
	d := net.Dialer{Timeout: replyTimeout}
	nc, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	chunk := (&dataset{valueLen: 1 << 20, seed: 1}).appendValue(nil, 0)
	return &largeConn{
		nc: nc, rd: bufio.NewReader(nc), stop: context.AfterFunc(ctx, func() { nc.Close() }), chunk: chunk, in: make([]byte, len(chunk)), times: megabytes,
	}, nil
}

func (c *largeConn) close() {
	c.stop()
	c.nc.Close()
}

func (c *largeConn) set() error {
	if err := c.nc.SetDeadline(time.Now().Add(largeTimeout)); err != nil {
		return err
	}
	head := appendBulkHead([]byte("*3\r\n$3\r\nSET\r\n$"+strconv.Itoa(len(largeKey))+"\r\n"+largeKey+"\r\n"), len(c.chunk)*c.times)
	if _, err := c.nc.Write(head); err != nil {
		return fmt.Errorf("SET: %w", err)
	}
	for range c.times {
		if _, err := c.nc.Write(c.chunk); err != nil {
			return errors.Join(fmt.Errorf("SET: %w", err), c.errorReply())
		}
	}
	if _, err := c.nc.Write([]byte("\r\n")); err != nil {
		return errors.Join(fmt.Errorf("SET: %w", err), c.errorReply())
	}
	return c.expect("SET", "+OK\r\n")
}

// errorReply returns the error, if any, that the server sent before closing the connection.
func (c *largeConn) errorReply() error {
	if line, err := c.rd.ReadSlice('\n'); err == nil {
		return fmt.Errorf("the server answered %q", firstLine(line))
	}
	return nil
}

func (c *largeConn) get() error {
	if err := c.nc.SetDeadline(time.Now().Add(largeTimeout)); err != nil {
		return err
	}
	if _, err := c.nc.Write([]byte("*2\r\n$3\r\nGET\r\n$" + strconv.Itoa(len(largeKey)) + "\r\n" + largeKey + "\r\n")); err != nil {
		return fmt.Errorf("GET: %w", err)
	}
	if err := c.expect("GET", string(appendBulkHead(nil, len(c.chunk)*c.times))); err != nil {
		return err
	}
	for i := range c.times {
		if _, err := io.ReadFull(c.rd, c.in); err != nil {
			return fmt.Errorf("GET, after %d MB: %w", i, err)
		}
		if !bytes.Equal(c.in, c.chunk) {
			return fmt.Errorf("GET: MB %d of the value is not what was set", i+1)
		}
	}
	return c.expect("GET", "\r\n")
}

func (c *largeConn) expect(command, want string) error {
	line, err := c.rd.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	if string(line) != want {
		return fmt.Errorf("%s: the server answered %q, not %q", command, firstLine(line), want)
	}
	return nil
}
