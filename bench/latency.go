package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

type latencyOptions struct {
	options
	rates      []int // requests per second
	span       time.Duration
	setPercent uint64
}

func parseLatency(args []string, stderr io.Writer) (*latencyOptions, error) {
	var o latencyOptions
	fs := newFlagSet("bench latency", stderr)
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys (fewer with large values)")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 uses the default")
	fs.DurationVar(&o.span, "span", 5*time.Second, "duration of each measurement")
	fs.Uint64Var(&o.setPercent, "set", 50, "percent of the requests that are SET; the others are GET")
	rates := fs.String("rate", "20000", "requests per second, comma-separated")
	clients := fs.String("clients", "50", "connection counts, comma-separated")
	sizes := fs.String("size", "32", "value size in bytes, comma-separated")
	subjects := fs.String("subjects", strings.Join(allSubjects, ","), "subjects, comma-separated; PATH or SUBJECT:PATH selects another cached binary")
	o.addProgramFlags(fs)
	o.addSecurityFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.keys < 1 || o.threads < 0 || o.span <= 0 || o.setPercent > 100 {
		return nil, fmt.Errorf("-rounds, -keys and -span must be positive, -set must be 0 to 100 (%w)", errUsage)
	}
	o.subjects = strings.Split(*subjects, ",")
	for _, list := range []struct {
		name, text string
		to         *[]int
	}{{"rate", *rates, &o.rates}, {"clients", *clients, &o.clients}, {"size", *sizes, &o.sizes}} {
		var err error
		if *list.to, err = parseCounts(list.name, list.text); err != nil {
			return nil, err
		}
	}
	return &o, nil
}

// latencyResult is the result of a fixed-rate load. Values are NaN if there were no replies.
type latencyResult struct {
	rps                                     float64 // replies per second
	p50Milli, p99Milli, p999Milli, maxMilli float64 // measured from each request's scheduled time
	cpuMicro                                float64 // CPU time per reply, over all processes
}

const warmup = 500 * time.Millisecond

// measureLatency sends requests at a fixed rate, and measures for span after a warm-up.
func (s *subject) measureLatency(ctx context.Context, t load.Options, rate int, span time.Duration) (r latencyResult, err error) {
	t.Rate = float64(rate)
	l, err := load.Start(ctx, t)
	if err != nil {
		return r, err
	}
	w, err := func() (*load.Window, error) {
		if err := sleep(ctx, warmup); err != nil {
			return nil, err
		}
		l.Cut()
		before, err := s.cpuMicros()
		if err != nil {
			return nil, err
		}
		began := time.Now()
		if err := sleep(ctx, span); err != nil {
			return nil, err
		}
		w, took := l.Cut(), time.Since(began)
		after, err := s.cpuMicros()
		r.rps, r.cpuMicro = float64(w.Replies)/took.Seconds(), math.NaN()
		if w.Replies > 0 {
			r.cpuMicro = float64(after-before) / float64(w.Replies)
		}
		return w, err
	}()
	if stopped := l.Stop(); stopped != nil {
		return r, stopped // the load generator's error is the likely cause of err
	}
	if err != nil {
		return r, err
	}
	if w.Errors > 0 {
		return r, fmt.Errorf("%d requests failed: %s", w.Errors, w.FirstError)
	}
	r.p50Milli, r.p99Milli, r.p999Milli, r.maxMilli = w.Milli(50), w.Milli(99), w.Milli(99.9), w.Milli(100)
	return r, nil
}

// medians returns the median of each metric, but the maximum of maxMilli.
func medians(runs []latencyResult) (m latencyResult) {
	values := func(f func(*latencyResult) float64) (v []float64) {
		for i := range runs {
			v = append(v, f(&runs[i]))
		}
		return v
	}
	return latencyResult{
		rps:       median(values(func(r *latencyResult) float64 { return r.rps })),
		p50Milli:  median(values(func(r *latencyResult) float64 { return r.p50Milli })),
		p99Milli:  median(values(func(r *latencyResult) float64 { return r.p99Milli })),
		p999Milli: median(values(func(r *latencyResult) float64 { return r.p999Milli })),
		maxMilli:  slices.Max(values(func(r *latencyResult) float64 { return r.maxMilli })),
		cpuMicro:  median(values(func(r *latencyResult) float64 { return r.cpuMicro })),
	}
}

// String formats the result as table cells.
func (r latencyResult) String() string {
	return strings.Join([]string{
		formatCell(r.rps, 0), formatCell(r.p50Milli, 2), formatCell(r.p99Milli, 2), formatCell(r.p999Milli, 2), formatCell(r.maxMilli, 2), formatCell(r.cpuMicro, 2),
	}, " | ") + " |"
}

const latencyHeader = "replies/s | p50 ms | p99 ms | p99.9 ms | max ms | CPU µs/request |"

const latencyCaption = "latency is measured from the scheduled send time; max covers all rounds"

// latencyCase identifies a row of `bench latency`.
type latencyCase struct {
	rate, size, clients int
	subject             string
}

type latencyTable struct {
	rows []latencyCase
	runs map[latencyCase][]latencyResult
}

// runLatency applies the same loads to each subject, in interleaved rounds.
func runLatency(ctx context.Context, o *latencyOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	all := latencyTable{runs: make(map[latencyCase][]latencyResult)}
	var missing []string
	for round := 0; round < o.rounds && err == nil; round++ {
		missing, err = o.forEachSubject(ctx, dir, func(s *subject) error { return o.measureAll(ctx, s, &all, round+1, stderr) })
	}
	for _, m := range missing {
		fmt.Fprintf(stdout, "skipped: %s\n", m)
	}
	if len(all.rows) > 0 {
		all.write(stdout, o)
	}
	if err != nil {
		return fmt.Errorf("incomplete run: %w", err)
	}
	return nil
}

// measureAll runs every case once against s.
func (o *latencyOptions) measureAll(ctx context.Context, s *subject, all *latencyTable, round int, progress io.Writer) error {
	for _, size := range o.sizes {
		d := o.dataset(size)
		if err := s.fillAll(ctx, d); err != nil {
			return err
		}
		for _, clients := range o.clients {
			t, err := s.traffic(ctx, d, clients, o.setPercent)
			if err != nil {
				return err
			}
			for _, rate := range o.rates {
				r, err := s.measureLatency(ctx, t, rate, o.span)
				if err != nil {
					return err
				}
				k := latencyCase{rate, size, clients, s.name}
				if all.runs[k] == nil {
					all.rows = append(all.rows, k)
				}
				all.runs[k] = append(all.runs[k], r)
				fmt.Fprintf(progress, "round %d  %-22s %7d/s %5d B %4d clients  p99 %6.2f ms  %5.2f µs CPU/request\n", round, s.name, rate, size,
					clients, r.p99Milli, r.cpuMicro)
			}
		}
	}
	return nil
}

func (all *latencyTable) write(w io.Writer, o *latencyOptions) {
	fmt.Fprintf(w, "%d%% SET and %d%% GET of up to %d keys, at a fixed rate for %v; %s; %s\n\n",
		o.setPercent, 100-o.setPercent, o.keys, o.span, roundsOf(all.runs), latencyCaption)
	fmt.Fprintln(w, "| offered/s | bytes | clients | subject |", latencyHeader)
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|---|")
	slices.SortStableFunc(all.rows, func(a, b latencyCase) int {
		return cmp.Or(cmp.Compare(a.size, b.size), cmp.Compare(a.clients, b.clients), cmp.Compare(a.rate, b.rate))
	})
	for _, k := range all.rows {
		fmt.Fprintf(w, "| %d | %d | %d | %s | %s\n", k.rate, k.size, k.clients, k.subject, medians(all.runs[k]))
	}
}
