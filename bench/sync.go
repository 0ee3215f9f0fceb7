package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

const maxSyncLimit = 1_000_000 // MB per second

type syncOptions struct {
	launcher
	rounds   int
	subjects []string
	rate     float64 // requests per second
	limit    float64 // MB per second
	conns    int
	span     time.Duration // how long latency is measured before and after the sync
	threads  int
	data     dataset
}

func parseSync(args []string, stderr io.Writer) (*syncOptions, error) {
	var o syncOptions
	fs := newFlagSet("bench sync", stderr)
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	keys := fs.String("keys", "2000000", "number of keys")
	fs.IntVar(&o.data.keyLen, "key", 17, "key size in bytes")
	fs.IntVar(&o.data.valueLen, "value", 32, "value size in bytes")
	fs.Uint64Var(&o.data.seed, "seed", 1, "random seed for values")
	fs.Float64Var(&o.rate, "rate", 10_000, "requests per second of the background load, half GET and half SET")
	fs.Float64Var(&o.limit, "limit", 0, "--rate of the rebalance, in MB per second; 0 means unlimited")
	fs.IntVar(&o.conns, "clients", 50, "connections")
	fs.DurationVar(&o.span, "span", 5*time.Second, "duration of the latency measurements before and after the sync")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 uses the default")
	subjects := fs.String("subjects", subjectRedis+","+subjectNode+","+subjectCluster,
		"subjects, comma-separated: a cluster gains a node, a single server its first replica; PATH or SUBJECT:PATH selects another cached binary")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if !(o.limit >= 0 && o.limit <= maxSyncLimit) { // also refuses NaN
		return nil, fmt.Errorf("-limit must be between 0 and %d (%w)", maxSyncLimit, errUsage)
	}
	var err error
	if o.subjects, err = parseRingcacheOrRedis(*subjects); err != nil {
		return nil, err
	}
	n, err := parseCounts("keys", *keys)
	if err != nil {
		return nil, err
	}
	o.data.keys = uint64(n[0])
	return &o, o.data.check()
}

// syncResult is the result of adding one node. Its windows are complete once the load has stopped.
type syncResult struct {
	total                          time.Duration // from the new node's start until it is in sync
	transfer                       time.Duration // time in which data flowed; 0 if too short to observe
	bytes                          int64         // replication traffic, including client writes
	before, joining, during, after *load.Window  // latencies by phase; joining ends when data starts to flow
}

// mbPerSecond returns the transfer speed, or NaN if the transfer was too short to observe.
func (s *syncResult) mbPerSecond() float64 {
	if s.transfer == 0 {
		return math.NaN()
	}
	return mb(s.bytes) / s.transfer.Seconds()
}

// p99Ratio returns the p99 latency during the transfer, relative to before.
func (s *syncResult) p99Ratio() float64 { return s.during.Milli(99) / s.before.Milli(99) }

func (s *syncResult) errors() (n uint64) {
	for _, w := range []*load.Window{s.before, s.joining, s.during, s.after} {
		n += w.Errors
	}
	return n
}

// runSync measures adding a node under load.
func runSync(ctx context.Context, o *syncOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	runs := make(map[string][]*syncResult)
	for round := range o.rounds {
		for _, name := range o.subjects {
			var s *syncResult
			s, err = measureSync(ctx, o, dir, name)
			if errors.Is(err, errMissing) {
				fmt.Fprintln(stderr, "bench: skipped:", err)
				err = nil
				continue
			}
			if err != nil {
				err = fmt.Errorf("incomplete run: %s: %w", name, err)
				break
			}
			runs[name] = append(runs[name], s)
			fmt.Fprintf(stderr, "round %d  %-20s %6.1f MB, %4s MB/s  p99 %.2f ms before, %s ms during\n", round+1, name, mb(s.bytes), formatCell(s.mbPerSecond(), 0),
				s.before.Milli(99), formatCell(s.during.Milli(99), 2))
		}
		if err != nil {
			break
		}
	}
	if len(runs) > 0 {
		o.write(stdout, runs)
	}
	return err
}

func (o *syncOptions) write(w io.Writer, runs map[string][]*syncResult) {
	fmt.Fprintf(w, "%d keys of %d bytes with values of %d bytes; %.0f ops/s of %d clients, half GET and half SET; latency is measured from the scheduled\n"+
		"send time. A cluster gains a node and rebalances; a single server gains its first replica. These are %s; worst and errors cover all rounds.\n\n",
		o.data.keys, o.data.keyLen, o.data.valueLen, o.rate, o.conns, roundsOf(runs))
	fmt.Fprintln(w, "| subject | in sync after s | sent MB | MB/s | p50 ms before, joining, during, after | p99 ms | p99.9 ms | worst ms | p99 during/before | errors |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|---|")
	for _, name := range o.subjects {
		all := runs[name]
		if len(all) == 0 {
			continue
		}
		values := func(f func(*syncResult) float64) (v []float64) {
			for _, s := range all {
				v = append(v, f(s))
			}
			return v
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s |", name, formatCell(median(values(func(s *syncResult) float64 { return s.total.Seconds() })), 2),
			formatCell(median(values(func(s *syncResult) float64 { return mb(s.bytes) })), 1), formatCell(median(values((*syncResult).mbPerSecond)), 0))
		for _, q := range []float64{50, 99, 99.9, 100} {
			of := median
			if q == 100 {
				of = slices.Max[[]float64]
			}
			var four []string
			for _, window := range []func(*syncResult) *load.Window{
				func(s *syncResult) *load.Window { return s.before }, func(s *syncResult) *load.Window { return s.joining },
				func(s *syncResult) *load.Window { return s.during }, func(s *syncResult) *load.Window { return s.after },
			} {
				four = append(four, formatCell(of(values(func(s *syncResult) float64 { return window(s).Milli(q) })), 2))
			}
			fmt.Fprintf(w, " %s |", strings.Join(four, ", "))
		}
		failed := uint64(0)
		for _, s := range all {
			failed += s.errors()
		}
		fmt.Fprintf(w, " %s | %d |\n", formatCell(median(values((*syncResult).p99Ratio)), 2), failed)
	}
}

// measureSync fills a subject, puts it under load and gives it one more node.
func measureSync(ctx context.Context, o *syncOptions, dir, name string) (*syncResult, error) {
	s, err := o.startSubject(ctx, dir, name, o.threads)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	d := o.data
	if err := s.fillAll(ctx, &d); err != nil {
		return nil, err
	}
	t := s.trafficToAllNodes(&d, o.conns)
	t.Rate = o.rate
	l, err := load.Start(ctx, t)
	if err != nil {
		return nil, err
	}
	r := new(syncResult)
	err = func() error {
		if err := sleep(ctx, o.span); err != nil { // warm up
			return err
		}
		l.Cut()
		if err := sleep(ctx, o.span); err != nil {
			return err
		}
		r.before = l.Cut()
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
	return r, errors.Join(err, l.Stop())
}

// sleep waits for d or until ctx is done.
func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.C:
		return nil
	}
}
