package main

import (
	"context"
	"fmt"
	"io"
	"time"
)

type idleOptions struct {
	options
	nodes []int
	span  time.Duration
}

func parseIdle(args []string, stderr io.Writer) (*idleOptions, error) {
	var o idleOptions
	fs := newFlagSet("bench idle", stderr)
	o.addRoundFlags(fs, 3)
	fs.DurationVar(&o.span, "span", 10*time.Second, "duration of the warm-up, and of the measurement")
	nodes := fs.String("nodes", "3,10,20", "node counts, comma-separated")
	subjects := fs.String("subjects", subjectRedis+","+subjectNode,
		"subjects, comma-separated: ringcache-1 forms a cluster, redis-server runs independent servers; a path selects another cached binary")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.threads < 0 || o.span <= 0 {
		return nil, fmt.Errorf("-rounds and -span must be positive, -threads must not be negative (%w)", errUsage)
	}
	var err error
	if o.subjects, err = parseSingleProcess(*subjects); err != nil {
		return nil, err
	}
	o.nodes, err = parseCounts("nodes", *nodes)
	return &o, err
}

// runIdle measures the CPU time of idle nodes.
func runIdle(ctx context.Context, o *idleOptions, stdout, stderr io.Writer) error {
	t := &sheet{caption: "CPU time of empty, idle nodes.", columns: []column{{title: "% of a core, total", places: 2}}, progress: stderr}
	wait := func() error { return sleep(ctx, o.span) }
	measure := func(s *subject) error {
		if err := wait(); err != nil { // lets startup work finish
			return err
		}
		micros, took, err := s.cpuDuring(wait)
		if err == nil {
			t.add(plural(len(s.ports), "node"), s.name, 100*micros/float64(took.Microseconds()))
		}
		return err
	}
	return o.inRounds(ctx, stdout, func(dir string) error {
		for _, nodes := range o.nodes {
			for _, name := range o.subjects {
				if err := skipMissing(stderr, o.withNodes(ctx, dir, name, nodes, threadFlags(o.threads), measure)); err != nil {
					return err
				}
			}
		}
		return nil
	}, t)
}
