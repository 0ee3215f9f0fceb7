package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"time"
)

type compareOptions struct {
	reportOptions
	cached, base string
	run          regexp.Regexp
}

func parseCompare(args []string, stderr io.Writer) (*compareOptions, error) {
	var o compareOptions
	fs := newFlagSet("bench compare", stderr)
	fs.IntVar(&o.rounds, "rounds", 5, "number of interleaved rounds")
	fs.DurationVar(&o.span, "span", 400*time.Millisecond, "target duration of one measurement")
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys (fewer with large values)")
	fs.StringVar(&o.cached, "cached", "", "`path` of the cached binary to measure (default: build this tree)")
	fs.StringVar(&o.base, "base", "HEAD", "git `revision`, or path of a cached binary, to compare it with")
	fs.TextVar(&o.run, "run", regexp.MustCompile(""), "measure only the rows that match this `regexp`, such as 'aware SET' or MULTI")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.span <= 0 || o.keys < 1 {
		return nil, fmt.Errorf("-rounds, -span and -keys must be positive (%w)", errUsage)
	}
	for _, name := range reportSubjects {
		if isRingcache(name) && len(o.points(name)) > 0 {
			o.subjects = append(o.subjects, name)
		}
	}
	if len(o.subjects) == 0 {
		return nil, fmt.Errorf("-run: no row matches %q (%w)", &o.run, errUsage)
	}
	return &o, nil
}

// points returns the report's workloads of a subject that -run selects.
func (o *compareOptions) points(subject string) []point {
	return slices.DeleteFunc(suitePoints(subject), func(p point) bool { return !o.run.MatchString(subject + " " + p.label()) })
}

// runCompare measures the report's workloads on two builds, and prints each row when it is complete.
func runCompare(ctx context.Context, o *compareOptions, stdout, _ io.Writer) error {
	dir, err := o.newWorkDir(ctx, []string{subjectNode + ":" + o.cached})
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if _, err := os.Stat(o.base); err != nil {
		if o.base, err = o.buildRevision(ctx, dir, o.base); err != nil {
			return err
		}
	}
	fmt.Fprintln(stdout, "| workload | driver | ops/s | CPU µs | ops/s ratio | CPU ratio |\n|---|---|--:|--:|---|---|")
	for _, name := range o.subjects {
		err := o.withEach(ctx, dir, []string{name + ":" + o.cached}, func(ours *subject) error {
			return o.withEach(ctx, dir, []string{name + ":" + o.base}, func(base *subject) error {
				ours.name = name // differs from the other even if the paths are equal
				return o.compareBuilds(ctx, ours, base, stdout)
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *compareOptions) compareBuilds(ctx context.Context, ours, base *subject, stdout io.Writer) error {
	r, t := new(results), newTable()
	for _, p := range o.points(ours.name) {
		order := []*subject{ours, base}
		for round := range o.rounds {
			for _, s := range order {
				if err := o.measurePoint(ctx, s, p, r); err != nil {
					return fmt.Errorf("%s on %s: %w", p.label(), s.name, err)
				}
				k := cell{s.name, p}
				t.add(s.name, p, measurement{rps: r.values(k, metricOps)[round], cpuMicro: r.values(k, metricCPU)[round]})
			}
			slices.Reverse(order)
		}
		k, against := cell{ours.name, p}, cell{base.name, p}
		fmt.Fprintf(stdout, "| %-46s | %-15s | %7.0f | %6.2f | %s | %s |\n", ours.name+" "+p.label(), p.driver,
			t.median(k, rps), t.median(k, cpu), t.spread(k, against, rps), t.spread(k, against, cpu))
	}
	return nil
}
