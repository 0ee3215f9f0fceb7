package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"time"
)

type scalingOptions struct {
	options
	nodes, loops []int // cluster sizes; event loops per node
	rate         int   // requests per second in the forwarding test
	span         time.Duration
}

func parseScaling(args []string, stderr io.Writer) (*scalingOptions, error) {
	o := scalingOptions{options: options{subjects: []string{subjectAware}}}
	fs := newFlagSet("bench scaling", stderr)
	fs.IntVar(&o.rounds, "rounds", 5, "number of interleaved rounds")
	fs.IntVar(&o.requests, "requests", 1_000_000, "requests per round at pipeline 16 (fewer at smaller pipelines)")
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys")
	fs.IntVar(&o.rate, "rate", 10_000, "requests per second at which forwarded requests are compared with direct ones; 0 skips that")
	fs.DurationVar(&o.span, "span", 2*time.Second, "duration of each fixed-rate measurement")
	nodes := fs.String("nodes", "1,2,3", "node counts, comma-separated")
	loops := fs.String("threads", "1,2,4", "event loops per node, comma-separated")
	pipelines := fs.String("pipeline", "16", "pipeline depths, comma-separated")
	o.addCachedFlag(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.requests < 1 || o.keys < 1 || o.span <= 0 || o.rate < 0 {
		return nil, fmt.Errorf("-rounds, -requests, -keys and -span must be positive, -rate must not be negative (%w)", errUsage)
	}
	var errs [3]error
	o.nodes, errs[0] = parseCounts("nodes", *nodes)
	o.loops, errs[1] = parseCounts("threads", *loops)
	o.pipelines, errs[2] = parseCounts("pipeline", *pipelines)
	return &o, errors.Join(errs[:]...)
}

// runScaling measures CPU time per request by nodes and event loops, and the cost of forwarding. It prints no ratio of
// throughputs, because that reflects the machine's cores and the load generator's single thread.
func runScaling(ctx context.Context, o *scalingOptions, stdout, stderr io.Writer) error {
	clusters := &sheet{
		caption: fmt.Sprintf("%d cluster-aware clients, %d-byte values. The nodes share %d cores with a single-threaded load generator,\n"+
			"so the table shows what event loops and nodes cost in CPU time, and not how throughput scales.", fewClients, smallValue, runtime.NumCPU()),
		columns:  []column{{title: "CPU µs/request", places: 3, ratio: true}, {title: "ops/s"}, {title: "generator's cores", places: 2}},
		progress: stderr,
	}
	forwarding := &sheet{caption: "Clients of one of two nodes without replicas. " + latencyCaption, columns: latencyColumns, progress: stderr}
	return o.inRounds(ctx, stdout, func(dir string) error {
		for _, nodes := range o.nodes {
			for _, loops := range o.loops {
				if err := o.withNodes(ctx, dir, subjectNode, nodes, threadFlags(loops), func(s *subject) error {
					s.name = fmt.Sprintf("%s × %s", plural(nodes, "node"), plural(loops, "event loop"))
					return o.measureCluster(ctx, s, clusters)
				}); err != nil {
					return err
				}
			}
		}
		if o.rate == 0 {
			return nil
		}
		return o.withNodes(ctx, dir, subjectNode, 2, []string{"--replicas", "0"}, func(s *subject) error {
			return o.measureForwarding(ctx, s, forwarding)
		})
	}, clusters, forwarding)
}

func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

func (o *scalingOptions) measureCluster(ctx context.Context, s *subject, t *sheet) error {
	s.clusterAware = true
	for _, depth := range o.pipelines {
		// redis-benchmark rejects a cluster of one node, and its thread count varies with the nodes.
		for _, p := range byOwnDriver(workloads(depth, smallValue, fewClients, "get", "set")) {
			m, err := measure(ctx, &o.options, s, &p)
			if err != nil {
				return err
			}
			t.add(p.label(), s.name, m.cpuMicro, m.rps, m.clientCores)
		}
	}
	return nil
}

// measureForwarding asks one of two nodes for its own keys, and then for the other's.
func (o *scalingOptions) measureForwarding(ctx context.Context, s *subject, t *sheet) error {
	d := o.dataset(smallValue)
	if err := s.fillAll(ctx, d); err != nil {
		return err
	}
	primaries, keys, err := s.keysByPrimary(ctx, d)
	if err != nil {
		return err
	}
	for i, route := range []string{"direct", "forwarded"} {
		traffic := s.requests(d, fewClients, 50, func(_, r uint64) uint64 { return keys[i][r%uint64(len(keys[i]))] })
		traffic.Addrs = primaries[:1]
		l, err := s.measureLatency(ctx, traffic, 1, float64(o.rate), o.span)
		if err != nil {
			return err
		}
		t.add("half GET, half SET", route, l.figures()...)
	}
	return nil
}
