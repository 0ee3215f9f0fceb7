package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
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
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 uses the default")
	fs.DurationVar(&o.span, "span", 10*time.Second, "duration of the warm-up, and of the measurement")
	nodes := fs.String("nodes", "3,10,20", "node counts, comma-separated")
	subjects := fs.String("subjects", subjectRedis+","+subjectNode,
		"subjects, comma-separated: ringcache-1 forms a cluster, redis-server runs independent servers; a path selects another cached binary")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.threads < 0 || o.span <= 0 {
		return nil, fmt.Errorf("-rounds and -span must be positive (%w)", errUsage)
	}
	var err error
	if o.subjects, err = parseSingleProcess(*subjects); err != nil {
		return nil, err
	}
	o.nodes, err = parseCounts("nodes", *nodes)
	return &o, err
}

type idleCase struct {
	nodes   int
	subject string
}

// runIdle measures the CPU time of idle nodes.
func runIdle(ctx context.Context, o *idleOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	runs := make(map[idleCase][]float64)
	var rows []idleCase
	for round := 0; round < o.rounds && err == nil; round++ {
		for _, nodes := range o.nodes {
			for _, name := range o.subjects {
				k := idleCase{nodes, name}
				var percent float64
				if percent, err = o.measureIdle(ctx, dir, k); errors.Is(err, errMissing) {
					fmt.Fprintln(stderr, "bench: skipped:", err)
					err = nil
					continue
				}
				if err != nil {
					err = fmt.Errorf("incomplete run: %d of %s: %w", nodes, name, err)
					break
				}
				if runs[k] == nil {
					rows = append(rows, k)
				}
				runs[k] = append(runs[k], percent)
				fmt.Fprintf(stderr, "round %d  %3d of %-14s %7.2f%% of a core\n", round+1, nodes, name, percent)
			}
			if err != nil {
				break
			}
		}
	}
	if len(rows) == 0 {
		return err
	}
	fmt.Fprintf(stdout, "CPU time of empty, idle nodes, over %v; %s\n\n", o.span, roundsOf(runs))
	fmt.Fprintln(stdout, "| nodes | subject | % of a core, total |\n|---|---|---|")
	for _, k := range rows {
		fmt.Fprintf(stdout, "| %d | %s | %s |\n", k.nodes, k.subject, formatCell(median(runs[k]), 2))
	}
	return err
}

// measureIdle starts nodes and returns their total idle CPU use, in percent of one core.
func (o *idleOptions) measureIdle(ctx context.Context, dir string, k idleCase) (float64, error) {
	s, err := o.newSubject(dir, k.subject)
	if err != nil {
		return 0, err
	}
	defer s.stop()
	if k.subject == subjectRedis {
		for range k.nodes {
			if err := s.startRedis(ctx); err != nil {
				return 0, err
			}
		}
	} else {
		_, build := cutBuild(k.subject)
		if err := s.startRingcache(ctx, cmp.Or(build, filepath.Join(dir, "cached")), k.nodes, threadFlags(o.threads)); err != nil {
			return 0, err
		}
	}
	if err := sleep(ctx, o.span); err != nil { // let startup work finish
		return 0, err
	}
	before, err := s.cpuMicros()
	if err != nil {
		return 0, err
	}
	began := time.Now()
	if err := sleep(ctx, o.span); err != nil {
		return 0, err
	}
	took := time.Since(began)
	after, err := s.cpuMicros()
	return float64(after-before) / float64(took.Microseconds()) * 100, err
}
