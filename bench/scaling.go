package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

type scalingOptions struct {
	options
	nodes, perNode []int // cluster sizes; threads per node
	rate           int   // requests per second in the forwarding test
	span           time.Duration
}

func parseScaling(args []string, stderr io.Writer) (*scalingOptions, error) {
	o := scalingOptions{options: options{tests: []string{"get", "set"}, clients: []int{50}, sizes: []int{32}, subjects: []string{subjectAware}}}
	fs := newFlagSet("bench scaling", stderr)
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	fs.IntVar(&o.requests, "requests", 1_000_000, "requests per round at pipeline 16 (fewer at smaller pipelines)")
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys")
	fs.IntVar(&o.rate, "rate", 10_000, "requests per second at which forwarded requests are compared with direct ones")
	fs.DurationVar(&o.span, "span", 5*time.Second, "duration of each fixed-rate measurement")
	nodes := fs.String("nodes", "1,2,3", "node counts, comma-separated")
	threads := fs.String("threads", "1,2", "thread counts per node, comma-separated")
	pipelines := fs.String("pipeline", "16", "pipeline depths, comma-separated")
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.requests < 1 || o.keys < 1 || o.rate < 1 || o.span <= 0 {
		return nil, fmt.Errorf("all numbers must be positive (%w)", errUsage)
	}
	var errs [3]error
	o.nodes, errs[0] = parseCounts("nodes", *nodes)
	o.perNode, errs[1] = parseCounts("threads", *threads)
	o.pipelines, errs[2] = parseCounts("pipeline", *pipelines)
	return &o, errors.Join(errs[:]...)
}

// runScaling measures clusters of several sizes, and the cost of forwarding a request.
func runScaling(ctx context.Context, o *scalingOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	t, direct, proxied := newTable(), []latencyResult(nil), []latencyResult(nil)
	for round := range o.rounds {
		// Run one cluster at a time, because even idle ones use CPU time.
		for _, nodes := range o.nodes {
			for _, threads := range o.perNode {
				if err := o.measureCluster(ctx, dir, t, nodes, threads); err != nil {
					return fmt.Errorf("%d nodes: %w", nodes, err)
				}
				fmt.Fprintf(stderr, "round %d  %d nodes with %d threads\n", round+1, nodes, threads)
			}
		}
		d, p, err := o.measureForwarding(ctx, dir)
		if err != nil {
			return err
		}
		direct, proxied = append(direct, d), append(proxied, p)
	}
	fmt.Fprintf(stdout, "%d cluster-aware bench/load clients, values of %d bytes; %s; ratios to the first line of a test.\n"+
		"Nodes and clients share the cores.\n\n", o.clients[0], o.sizes[0], roundsOf(t.runs))
	fmt.Fprintln(stdout, "| test | P | cluster | ops/s | p99 ms | CPU µs/request | ops/s ratio | CPU ratio |")
	fmt.Fprintln(stdout, "|---|---|---|---|---|---|---|---|")
	for _, p := range t.points {
		for _, name := range t.subjects {
			k, base := cell{name, p}, cell{t.subjects[0], p}
			fmt.Fprintf(stdout, "| %s | %d | %s | %s | %s | %s | %s | %s |\n", p.test, p.depth, name, formatCell(t.median(k, rps), 0), formatCell(t.median(k, p99), 2),
				formatCell(t.median(k, cpu), 2), formatCell(t.ratio(k, base, rps), 2), formatCell(t.ratio(k, base, cpu), 2))
		}
	}
	fmt.Fprintf(stdout, "\nOne of two nodes without replicas, half GET and half SET, %d ops/s; %s; %s\n\n", o.rate,
		roundsOf(map[string][]latencyResult{"direct": direct}), latencyCaption)
	fmt.Fprintln(stdout, "| keys of |", latencyHeader)
	fmt.Fprintln(stdout, "|---|---|---|---|---|---|---|")
	fmt.Fprintf(stdout, "| the connected node | %s\n| the other node | %s\n", medians(direct), medians(proxied))
	return nil
}

// measureCluster starts a cluster, and measures it once.
func (o *scalingOptions) measureCluster(ctx context.Context, dir string, t *table, nodes, threads int) error {
	s, err := o.newSubject(dir, fmt.Sprintf("%d nodes with %d threads", nodes, threads))
	if err != nil {
		return err
	}
	defer s.stop()
	s.clusterAware = true
	if err := s.startRingcache(ctx, filepath.Join(dir, "cached"), nodes, threadFlags(threads)); err != nil {
		return err
	}
	t.addSubject(s.name)
	for _, p := range o.plan()[0] {
		p.driver = driverOwn // redis-benchmark rejects one-node clusters, and its thread count varies with the nodes
		m, err := measure(ctx, &o.options, s, &p)
		if err != nil {
			return err
		}
		t.add(s.name, p, m)
	}
	return nil
}

// measureForwarding queries one of two nodes, first for its own keys and then for the other's.
func (o *scalingOptions) measureForwarding(ctx context.Context, dir string) (direct, proxied latencyResult, err error) {
	s, err := o.newSubject(dir, "two nodes")
	if err != nil {
		return direct, proxied, err
	}
	defer s.stop()
	s.clusterAware = true
	if err := s.startRingcache(ctx, filepath.Join(dir, "cached"), 2, []string{"--replicas", "0"}); err != nil {
		return direct, proxied, err
	}
	d := o.dataset(o.sizes[0])
	if err := s.fillAll(ctx, d); err != nil {
		return direct, proxied, err
	}
	addrs, keys, err := s.keysByPrimary(ctx, d)
	if err != nil {
		return direct, proxied, err
	}
	for i, to := range []*latencyResult{&direct, &proxied} {
		t := s.requests(d, o.clients[0], 50, func(_, r uint64) uint64 { return keys[i][r%uint64(len(keys[i]))] })
		t.Addrs = addrs[:1]
		if *to, err = s.measureLatency(ctx, t, o.rate, o.span); err != nil {
			return direct, proxied, err
		}
	}
	return direct, proxied, nil
}
