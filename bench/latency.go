package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

type latencyOptions struct {
	reportOptions
	rows        []comparison // the selected part of the suite; nil for a mix of GET and SET
	loadPercent int          // of the rows; see defaultLoadPercent
	rates       []int        // of the mix, in requests per second
	setPercent  uint64       // of the mix
}

const latencyUsage = `Usage: bench latency [flags]

Measures the rows of make bench at equal offered load. -load and -run apply to these.
With -rate, -set, -clients, -size, -subjects, -tls, -user or -acl, it measures a mix of GET and SET instead.

`

var (
	mixFlags   = []string{"rate", "set", "clients", "size", "subjects", "tls", "user", "acl"}
	suiteFlags = []string{"load", "run"}
)

func parseLatency(args []string, stderr io.Writer) (*latencyOptions, error) {
	var o latencyOptions
	var run regexp.Regexp
	fs := newFlagSet("bench latency", stderr)
	o.addRoundFlags(fs, 5)
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys (fewer with large values)")
	fs.DurationVar(&o.span, "span", 2*time.Second, "duration of each measurement")
	fs.IntVar(&o.loadPercent, "load", defaultLoadPercent, "offered rate, in `percent` of the peak throughput of a row's slowest subject")
	fs.TextVar(&run, "run", regexp.MustCompile(""), "measure only the rows that match this `regexp`, such as 'one-node GET' or 16KB")
	fs.Uint64Var(&o.setPercent, "set", 50, "percent of the requests that are SET; the others are GET")
	rates := fs.String("rate", "20000", "requests per second, comma-separated")
	clients := fs.String("clients", "50", "connection counts, comma-separated")
	sizes := fs.String("size", "32", "value size in bytes, comma-separated")
	subjects := fs.String("subjects", strings.Join(allSubjects, ","), subjectsUsage)
	o.addCachedFlag(fs)
	o.addProgramFlags(fs)
	o.addSecurityFlags(fs)
	fs.Usage = func() {
		fmt.Fprint(stderr, latencyUsage)
		fs.PrintDefaults()
	}
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	isMix := anySet(fs, mixFlags)
	switch {
	case o.rounds < 1 || o.keys < 1 || o.span <= 0 || o.threads < 0:
		return nil, fmt.Errorf("-rounds, -keys and -span must be positive, -threads must not be negative (%w)", errUsage)
	case o.setPercent > 100 || o.loadPercent < 1 || o.loadPercent > 100:
		return nil, fmt.Errorf("-set must be 0 to 100, and -load 1 to 100 (%w)", errUsage)
	case isMix && anySet(fs, suiteFlags):
		return nil, fmt.Errorf("-load and -run cannot be combined with -%s (%w)", strings.Join(mixFlags, ", -"), errUsage)
	case !isMix:
		if o.rows = selectLatencyRows(&run); o.rows == nil {
			return nil, fmt.Errorf("-run: no row matches %q (%w)", &run, errUsage)
		}
	}
	o.subjects = strings.Split(*subjects, ",")
	var errs [3]error
	o.rates, errs[0] = parseCounts("rate", *rates)
	o.clients, errs[1] = parseCounts("clients", *clients)
	o.sizes, errs[2] = parseCounts("size", *sizes)
	return &o, errors.Join(errs[:]...)
}

func anySet(fs *flag.FlagSet, names []string) (set bool) {
	fs.Visit(func(f *flag.Flag) { set = set || slices.Contains(names, f.Name) })
	return set
}

// addCachedFlag adds -cached, whose binary takes the place of a build of this tree.
func (l *launcher) addCachedFlag(fs *flag.FlagSet) {
	fs.Func("cached", "`path` of the cached binary to measure (default: build this tree)", func(path string) error {
		path, err := filepath.Abs(path)
		if err == nil {
			_, err = os.Stat(path)
		}
		l.build = func(_ context.Context, dir string) error { return os.Symlink(path, filepath.Join(dir, "cached")) }
		return err
	})
}

func (c *comparison) rowName(p point) string { return c.name + " " + p.label() }

func selectLatencyRows(run *regexp.Regexp) (rows []comparison) {
	for _, c := range suite {
		c.points = slices.DeleteFunc(c.latencyPoints(), func(p point) bool { return !run.MatchString(c.rowName(p)) })
		if len(c.points) > 0 {
			rows = append(rows, c)
		}
	}
	return rows
}

// runLatency offers the same loads to each subject, in interleaved rounds.
func runLatency(ctx context.Context, o *latencyOptions, stdout, stderr io.Writer) error {
	t := &sheet{columns: latencyColumns, progress: stderr, against: map[string]string{}}
	if o.rows != nil {
		return o.runSuite(ctx, t, stdout, stderr)
	}
	t.caption = fmt.Sprintf("%d%% SET and %d%% GET of up to %d keys. %s", o.setPercent, 100-o.setPercent, o.keys, latencyCaption)
	return o.inRounds(ctx, stdout, func(dir string) error {
		return o.forEachInstalled(ctx, dir, stderr, func(s *subject) error { return o.measureMix(ctx, s, t) })
	}, t)
}

func (o *latencyOptions) measureMix(ctx context.Context, s *subject, t *sheet) error {
	for _, size := range o.sizes {
		d := o.dataset(size)
		if err := s.fillAll(ctx, d); err != nil {
			return err
		}
		for _, clients := range o.clients {
			traffic, err := s.routedTraffic(ctx, d, clients, o.setPercent)
			if err != nil {
				return err
			}
			for _, rate := range o.rates {
				l, err := s.measureLatency(ctx, traffic, 1, float64(rate), o.span)
				if err != nil {
					return err
				}
				t.add(fmt.Sprintf("%d/s, %d B, %d clients", rate, size, clients), s.name, l.figures()...)
			}
		}
	}
	return nil
}

// runSuite measures the selected rows. The first round begins with their peak throughput, which sets the rates.
func (o *latencyOptions) runSuite(ctx context.Context, t *sheet, stdout, stderr io.Writer) error {
	if err := o.requireProgram("redis-benchmark"); err != nil {
		return err
	}
	t.caption = fmt.Sprintf("Each row is offered %d%% of its slowest subject's peak throughput. Ratios are to the peer with the highest.\n%s",
		o.loadPercent, latencyCaption)
	var peaks *results
	return o.inRounds(ctx, stdout, func(dir string) error {
		if peaks == nil {
			peaks = &results{runInfo: runInfo{LoadPercent: o.loadPercent}}
			if err := o.measurePeaks(ctx, dir, peaks, stderr); err != nil {
				return err
			}
		}
		for _, c := range o.rows {
			if err := o.measureAtEqualLoad(ctx, dir, &c, peaks, func(subject string, p point, l *latencyResult) {
				t.against[c.rowName(p)] = peaks.fastestPeer(&c, p)
				t.add(c.rowName(p), subject, l.figures()...)
			}); err != nil {
				return err
			}
		}
		return nil
	}, t)
}

// measurePeaks measures the throughput of each row once. It drops the peers that are not installed, and the rows that
// have no other.
func (o *latencyOptions) measurePeaks(ctx context.Context, dir string, peaks *results, stderr io.Writer) error {
	var rows []comparison
	for _, c := range o.rows {
		measure := func(s *subject) error {
			fmt.Fprintf(stderr, "measuring the peak throughput of %s for %s\n", s.name, c.name)
			for _, p := range c.points {
				if err := o.measurePoint(ctx, s, p, peaks); err != nil {
					return fmt.Errorf("%s: %w", p.label(), err)
				}
			}
			return nil
		}
		var installed []string
		for _, peer := range c.peers {
			switch err := o.withEach(ctx, dir, []string{peer}, measure); {
			case errors.Is(err, errMissing):
				fmt.Fprintln(stderr, "bench: skipped:", err)
			case err != nil:
				return err
			default:
				installed = append(installed, peer)
			}
		}
		if c.peers = installed; installed == nil {
			continue
		}
		if err := o.withEach(ctx, dir, []string{c.ours}, measure); err != nil {
			return err
		}
		rows = append(rows, c)
	}
	if o.rows = rows; rows == nil {
		return errors.New("no peer of the selected rows is installed")
	}
	return nil
}
