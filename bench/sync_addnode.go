package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/client"
)

// The add row of `bench sync`: the latency of an open-loop load while a subject gains a node.

const (
	// syncStartBytes is the replication traffic, beyond handshakes and maps, that shows that a full sync has begun.
	syncStartBytes = 256 << 10
	// syncIdleBytes is the traffic per poll, excluding client writes, below which a full sync may be over.
	syncIdleBytes = 256 << 10
	// requestOverhead is an upper bound on the size of a write without its key and value, in bytes.
	requestOverhead = 100
)

// addResult is the result of adding one node. Its windows are complete once the load has stopped.
type addResult struct {
	total                          time.Duration // from the new node's start until it is in sync
	transfer                       time.Duration // time in which data flowed; 0 if too short to observe
	bytes                          int64         // replication traffic, including client writes
	before, joining, during, after *load.Window  // latencies by phase; joining ends when data starts to flow
}

// mbPerSecond returns the transfer speed, or NaN if the transfer was too short to observe.
func (s *addResult) mbPerSecond() float64 {
	if s.transfer == 0 {
		return math.NaN()
	}
	return mb(s.bytes) / s.transfer.Seconds()
}

// p99Ratio returns the p99 latency during the transfer, relative to before.
func (s *addResult) p99Ratio() float64 { return s.during.Milli(99) / s.before.Milli(99) }

func (s *addResult) errors() (n uint64) {
	for _, w := range []*load.Window{s.before, s.joining, s.during, s.after} {
		n += w.Errors
	}
	return n
}

// writeAdded prints the table of the add row.
func (o *syncOptions) writeAdded(w io.Writer, size int, runs map[string][]*addResult) {
	fmt.Fprintf(w, "add, %s: %.0f ops/s of %d clients, half GET and half SET; latency is measured from the scheduled send time.\n"+
		"A cluster gains a node and rebalances; a single server gains its first replica. These are %s; worst and errors cover all rounds.\n\n",
		o.sizeName(size), o.rate, o.conns, roundsOf(runs))
	fmt.Fprintln(w, "| subject | in sync after s | sent MB | MB/s | p50 ms before, joining, during, after | p99 ms | p99.9 ms | worst ms | p99 during/before | errors |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|---|")
	for _, name := range o.subjects {
		all := runs[name]
		if len(all) == 0 {
			continue
		}
		values := func(f func(*addResult) float64) (v []float64) {
			for _, s := range all {
				v = append(v, f(s))
			}
			return v
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s |", name, formatCell(median(values(func(s *addResult) float64 { return s.total.Seconds() })), 2),
			formatCell(median(values(func(s *addResult) float64 { return mb(s.bytes) })), 1), formatCell(median(values((*addResult).mbPerSecond)), 0))
		for _, q := range []float64{50, 99, 99.9, 100} {
			of := median
			if q == 100 {
				of = slices.Max[[]float64]
			}
			var four []string
			for _, window := range []func(*addResult) *load.Window{
				func(s *addResult) *load.Window { return s.before }, func(s *addResult) *load.Window { return s.joining },
				func(s *addResult) *load.Window { return s.during }, func(s *addResult) *load.Window { return s.after },
			} {
				four = append(four, formatCell(of(values(func(s *addResult) float64 { return window(s).Milli(q) })), 2))
			}
			fmt.Fprintf(w, " %s |", strings.Join(four, ", "))
		}
		failed := uint64(0)
		for _, s := range all {
			failed += s.errors()
		}
		fmt.Fprintf(w, " %s | %d |\n", formatCell(median(values((*addResult).p99Ratio)), 2), failed)
	}
	fmt.Fprintln(w)
}

// measureAdd fills a subject, puts it under load and gives it one more node.
func (o *syncOptions) measureAdd(ctx context.Context, dir, name string, size int) (*addResult, error) {
	s, err := o.startSubject(ctx, dir, name, o.threads)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	d := o.datasetFor(name, size)
	if err := s.fillAll(ctx, &d); err != nil {
		return nil, err
	}
	t := s.traffic(&d, o.conns, 50)
	t.Addrs, t.Rate = addrs(s.ports), o.rate
	l, err := load.Start(ctx, t)
	if err != nil {
		return nil, err
	}
	r := new(addResult)
	err = func() error {
		if err := sleep(ctx, o.span); err != nil { // warm up
			return err
		}
		l.Cut()
		if err := sleep(ctx, o.span); err != nil {
			return err
		}
		r.before = l.Cut()
		ctx, cancel := withSyncTimeout(ctx, &d)
		defer cancel()
		if err := s.grow(ctx, o, filepath.Join(dir, "cached"), l, r); err != nil {
			return err
		}
		r.during = l.Cut()
		if err := sleep(ctx, o.span); err != nil {
			return err
		}
		r.after = l.Cut()
		return s.checkAlive()
	}()
	if err := errors.Join(err, l.Stop()); err != nil {
		return nil, err
	}
	return r, expectAll(ctx, s.ports[len(s.ports)-1], &d)
}

// grow adds a node, waits until it has its data, and records the transfer in r.
func (s *subject) grow(ctx context.Context, o *syncOptions, cached string, l *load.Load, r *addResult) error {
	if !isRingcache(s.name) {
		s.countSnapshotBytes(ctx)
	}
	from := s.ports
	sent, err := sumStat(ctx, from, statSent)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := s.addReplica(ctx, cached, o.threads); err != nil {
		return err
	}
	var moved time.Duration
	if len(from) > 1 {
		moved, err = s.rebalance(ctx, int64(o.limit*(1<<20)), l, r)
	} else {
		moved, err = s.awaitFullSync(ctx, o, sent, l, r)
	}
	if err != nil {
		return err
	}
	r.total, r.transfer = time.Since(began), moved
	now, err := sumStat(ctx, from, statSent)
	r.bytes = now - sent
	return err
}

// awaitFullSync waits until the first replica is in sync, and returns the duration of the transfer.
func (s *subject) awaitFullSync(ctx context.Context, o *syncOptions, sent int64, l *load.Load, r *addResult) (time.Duration, error) {
	writes := int64(o.rate * pollEvery.Seconds() * float64(o.data.keyLen+o.data.valueLen+requestOverhead))
	var moving time.Time // the last poll before data flowed; up to pollEvery early, so the speed is never overstated
	looked, last := time.Now(), sent
	for {
		at := time.Now()
		now, err := sumStat(ctx, s.ports[:1], statSent)
		if err != nil {
			return 0, err
		}
		if moving.IsZero() && now-sent > syncStartBytes {
			moving, r.joining = looked, l.Cut()
		}
		if now-last < syncIdleBytes+writes && s.replicated(ctx) { // query only when idle, so as not to add latency
			if moving.IsZero() {
				r.joining = l.Cut()
				return 0, nil
			}
			return time.Since(moving), nil
		}
		looked, last = at, now
		if err := sleep(ctx, pollEvery); err != nil {
			return 0, err
		}
	}
}

// rebalance waits for the new node to join, runs a rebalance, and returns its duration.
func (s *subject) rebalance(ctx context.Context, bytesPerSecond int64, l *load.Load, r *addResult) (time.Duration, error) {
	c, err := client.Dial(ctx, addr(s.port), client.Options{})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	if err := pollUntil(ctx, func() (bool, error) {
		st, err := c.Status(ctx)
		return err == nil && st.Settled(len(s.procs)), err
	}); err != nil {
		return 0, err
	}
	r.joining = l.Cut()
	began := time.Now()
	plan, err := c.Rebalance(ctx, bytesPerSecond)
	if err != nil || plan.ID == 0 { // plan ID 0 means that there is nothing to move
		return 0, err
	}
	err = pollUntil(ctx, func() (bool, error) {
		st, err := c.RebalanceStatus(ctx)
		if err != nil || st.ID < plan.ID || st.Running() { // this node may not know the plan yet
			return false, err
		}
		if st.ID > plan.ID || st.State != "done" {
			return false, fmt.Errorf("the rebalance is %s: %d of %d slots moved", st.State, st.SlotsDone, st.Slots)
		}
		return true, nil
	})
	return time.Since(began), err
}

// addReplica starts a process that replicates the first one, or joins its cluster.
func (s *subject) addReplica(ctx context.Context, cached string, threads int) error {
	if !isRingcache(s.name) {
		if err := s.startReplica(ctx); err != nil {
			return err
		}
		return s.attachReplica(ctx)
	}
	_, build := cutBuild(s.name)
	return s.addNode(cmp.Or(build, cached), freePorts(1)[0], threadFlags(threads))
}

// replicated reports whether the first replica is in sync. A failed query counts as false.
func (s *subject) replicated(ctx context.Context) bool {
	if isRingcache(s.name) {
		st, err := s.status(ctx)
		return err == nil && st.Settled(len(s.procs))
	}
	// Ask the replica, because the primary reports it online before it has loaded the data.
	info, err := query(ctx, s.ports[len(s.ports)-1], "INFO", "replication")
	return err == nil && strings.Contains(info.Str, "master_link_status:up")
}
