package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

type networkOptions struct {
	reportOptions
	workloads []networkWorkload
}

func parseNetwork(args []string, stderr io.Writer) (*networkOptions, error) {
	var o networkOptions
	var run regexp.Regexp
	fs := newFlagSet("bench network", stderr)
	fs.DurationVar(&o.rtt, "rtt", time.Millisecond, rttUsage)
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	fs.DurationVar(&o.span, "span", 400*time.Millisecond, "minimum duration of one measurement")
	fs.IntVar(&o.keys, "keys", 100_000, "number of keys for SCAN")
	fs.TextVar(&run, "run", regexp.MustCompile(""), "measure only the workloads that match this `regexp`")
	cached := fs.String("cached", "", "`path` of the cached binary to measure (default: build this tree)")
	base := fs.String("base", "", "`path` of another cached binary, for one more column")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.span <= 0 || o.keys < 1 {
		return nil, fmt.Errorf("-rounds, -span and -keys must be positive (%w)", errUsage)
	}
	o.workloads = slices.DeleteFunc(networkWorkloads(o.keys), func(w networkWorkload) bool { return !run.MatchString(w.name) })
	if len(o.workloads) == 0 {
		return nil, fmt.Errorf("-run: no workload matches %q (%w)", &run, errUsage)
	}
	o.subjects = []string{subjectApart + ":" + *cached, subjectRedis, subjectRedisCluster}
	if *base != "" {
		o.subjects = append(o.subjects, subjectApart+":"+*base)
	}
	return &o, nil
}

// runNetwork prints a table with the mean latency of each workload on each subject.
func runNetwork(ctx context.Context, o *networkOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	millis := map[[2]string][]float64{} // by workload and subject
	for round := range o.rounds {
		err := o.withEach(ctx, dir, o.subjects, func(s *subject) error {
			fmt.Fprintf(stderr, "round %d  %s\n", round+1, s.name)
			for _, w := range o.workloads {
				ms, err := o.measureLatency(ctx, s, &w)
				if err != nil {
					return fmt.Errorf("%s: %w", w.name, cmp.Or(context.Cause(ctx), err))
				}
				k := [2]string{w.name, s.name}
				millis[k] = append(millis[k], ms)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	env, redis := detectMachine(), versionNumber.FindString(o.firstOutput(ctx, subjectRedis, "--version"))
	fmt.Fprintf(stdout, "%v added to each round trip; %s; %d cores (%s); Redis %s\n\n",
		o.rtt, roundsOf(millis), env.processors, env.processor, redis)
	columns := []string{"ringcache", "Redis", "Redis Cluster", "base"}[:len(o.subjects)]
	fmt.Fprintf(stdout, "| mean latency, ms | %s |\n|---|%s\n", strings.Join(columns, " | "), strings.Repeat("--:|", len(columns)))
	for _, w := range o.workloads {
		fmt.Fprintf(stdout, "| %s |", w.name)
		for _, name := range o.subjects {
			fmt.Fprintf(stdout, " %s |", formatCell(median(millis[[2]string{w.name, name}]), 1))
		}
		fmt.Fprintln(stdout)
	}
	return nil
}

// measureLatency returns the mean latency of w in milliseconds, or NaN if the subject cannot run it.
func (o *networkOptions) measureLatency(ctx context.Context, s *subject, w *networkWorkload) (float64, error) {
	if w.crossSlot && s.clusterAware {
		return math.NaN(), nil
	}
	ctx, cancel := context.WithCancel(ctx) // closes the connections
	defer cancel()
	routes, err := s.routes(ctx)
	if err != nil {
		return 0, err
	}
	if err := cmp.Or(s.flush(ctx), routes.loadScripts(ctx)); err != nil {
		return 0, err
	}
	callers := make([]func() error, max(w.callers, 1))
	var c *networkClient
	for i := range callers {
		if i == 0 || !w.multiplexed {
			if c, err = routes.connect(ctx, i); err != nil {
				return 0, err
			}
		}
		if callers[i], err = w.prepare(ctx, c, i); err != nil {
			return 0, err
		}
	}
	if _, err := meanLatency(callers, 1, o.span/4); err != nil { // warm up
		return 0, err
	}
	return meanLatency(callers, len(primaryTags), o.span)
}

// meanLatency runs the callers concurrently, in whole cycles of calls, until span has passed. It returns milliseconds.
func meanLatency(callers []func() error, cycle int, span time.Duration) (float64, error) {
	var calls, total atomic.Int64
	var wg sync.WaitGroup
	errs, began := make([]error, len(callers)), time.Now()
	for i, call := range callers {
		wg.Go(func() {
			for more := true; more; more = errs[i] == nil && time.Since(began) < span {
				for range cycle {
					errs[i] = cmp.Or(errs[i], call())
					calls.Add(1)
				}
			}
			total.Add(int64(time.Since(began)))
		})
	}
	wg.Wait()
	return float64(total.Load()/calls.Load()) / float64(time.Millisecond), cmp.Or(errs...)
}
