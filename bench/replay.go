package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/chart"
	"github.com/ringcache/ringcache/bench/trace"
)

const (
	policyDensity = "allkeys-density" // only ringcache has it
	policyLRU     = "allkeys-lru"

	defaultReplayRequests = 150_000
	maxReplayServers      = 100 // at once: ports and memory are finite
	maxReplayMemoryMB     = 1 << 20
	minReplayMemoryMB     = 4 // memcached refuses less than twice its largest item
	maxSkew, maxSigma     = 4, 4
	lateDivisor           = 10 // a replay that takes a tenth longer than planned gets a warning
)

// replayPolicies are the policies that evict keys without a TTL. The index is the policy's dash pattern in charts.
var replayPolicies = []string{policyDensity, policyLRU, "allkeys-lfu", "allkeys-random"}

var generatedLoads = map[string]trace.Load{"zipf": {}, "zipf-scan": {Scans: true}, "zipf-shift": {Shifts: true}}

type replayOptions struct {
	cacheOptions
	traces, policies []string
	memoryMB         []int // ascending
	span             time.Duration
	load             trace.Load // Requests is 0 without -requests
	median           int
	sigma            float64
}

func parseReplay(args []string, stderr io.Writer) (*replayOptions, error) {
	var o replayOptions
	fs := newFlagSet("bench replay", stderr)
	traces := fs.String("trace", "zipf,zipf-scan,zipf-shift",
		"traces, comma-separated: these generated loads, or files (text or gzip) with lines of KEY or KEY BYTES")
	policies := fs.String("policies", strings.Join(replayPolicies[:3], ","),
		"eviction policies, comma-separated, of these and allkeys-random; each server runs those it has, and memcached its own")
	memory := fs.String("memory", "16,32,64", "memory limits in MB, comma-separated")
	fs.DurationVar(&o.span, "for", 55*time.Second, "duration of each trace; under 20s, policies can hardly tell old keys from new ones")
	fs.IntVar(&o.load.Requests, "requests", 0, fmt.Sprintf("requests per trace (default: a whole file, or %d generated ones)", defaultReplayRequests))
	fs.IntVar(&o.load.Keys, "keys", 50_000, "number of keys of a generated load, before scans and shifts")
	fs.Float64Var(&o.load.Skew, "skew", 0.9, "Zipf exponent of a generated load")
	fs.Uint64Var(&o.load.Seed, "seed", 1, "random seed for generated loads and sizes")
	fs.IntVar(&o.median, "value", 1500, "median value size in bytes, where a trace gives none")
	fs.Float64Var(&o.sigma, "sigma", 1, "standard deviation of the logarithm of these sizes; 0 makes them equal")
	o.addFlags(fs)
	err := parseFlags(fs, args)
	if err != nil {
		return nil, err
	}
	o.traces, o.policies = strings.Split(*traces, ","), strings.Split(*policies, ",")
	if o.memoryMB, err = parseCounts("memory", *memory); err != nil {
		return nil, err
	}
	o.memoryMB = slices.Compact(slices.Sorted(slices.Values(o.memoryMB)))
	if problem := o.problem(); problem != "" {
		return nil, fmt.Errorf("%s (%w)", problem, errUsage)
	}
	return &o, nil
}

// problem describes the first invalid flag, or returns "".
func (o *replayOptions) problem() string {
	within := func(v, low, high float64) bool { return low <= v && v <= high } // false for NaN
	switch servers := len(o.series()) * len(o.memoryMB); {
	case slices.ContainsFunc(o.policies, func(p string) bool { return !slices.Contains(replayPolicies, p) }):
		return "-policies: choose from " + strings.Join(replayPolicies, ", ")
	case o.memoryMB[0] < minReplayMemoryMB || slices.Max(o.memoryMB) > maxReplayMemoryMB:
		return fmt.Sprintf("-memory must be %d to %d MB", minReplayMemoryMB, maxReplayMemoryMB)
	case !within(float64(o.load.Requests), 0, trace.MaxRequests) || !within(float64(o.load.Keys), 1, trace.MaxRequests):
		return fmt.Sprintf("-requests and -keys must be 1 to %d", trace.MaxRequests)
	case !within(float64(o.median), 1, trace.MaxValue):
		return fmt.Sprintf("-value must be 1 to %d bytes", trace.MaxValue)
	case !within(o.load.Skew, 0, maxSkew) || !within(o.sigma, 0, maxSigma):
		return fmt.Sprintf("-skew must be 0 to %d, and -sigma 0 to %d", maxSkew, maxSigma)
	case o.span <= 0:
		return "-for must be positive"
	case servers == 0:
		return "-policies: only ringcache has " + policyDensity
	case servers > maxReplayServers:
		return fmt.Sprintf("-subjects, -policies and -memory make %d servers, and at most %d can run at once", servers, maxReplayServers)
	}
	return ""
}

// series returns each server with each policy that it has.
func (o *replayOptions) series() (list []cacheConfig) {
	for _, server := range o.servers {
		if server == subjectMemcached {
			list = append(list, cacheConfig{server: server})
			continue
		}
		for _, policy := range o.policies {
			if policy != policyDensity || server == subjectNode {
				list = append(list, cacheConfig{server: server, policy: policy})
			}
		}
	}
	return list
}

func (c cacheConfig) title() string {
	return strings.TrimSpace(serverTitles[c.server] + " " + c.policy)
}

// replayRun is one trace and its results.
type replayRun struct {
	name     string
	requests []trace.Request
	results  [][]replayResult // by series and memory limit
}

// loadTrace generates the named load, or reads the named file.
func (o *replayOptions) loadTrace(name string) (*replayRun, error) {
	run := &replayRun{name: strings.TrimSuffix(strings.TrimSuffix(filepath.Base(name), ".gz"), ".txt")}
	if kind, ok := generatedLoads[name]; ok {
		load := o.load
		load.Scans, load.Shifts = kind.Scans, kind.Shifts
		if load.Requests == 0 {
			load.Requests = defaultReplayRequests
		}
		run.requests = load.Generate()
	} else {
		file, err := os.Open(name)
		if err != nil {
			return nil, fmt.Errorf("-trace: %q is not zipf, zipf-scan, zipf-shift or a file: %w", name, err)
		}
		defer file.Close()
		if run.requests, err = trace.Read(file, o.load.Requests); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	trace.FillSizes(run.requests, o.median, o.sigma, o.load.Seed)
	return run, nil
}

// runReplay replays one trace after the other, each on all servers at once.
func runReplay(ctx context.Context, o *replayOptions, stdout, stderr io.Writer) error {
	var runs []*replayRun
	for _, name := range o.traces {
		run, err := o.loadTrace(name)
		if err != nil {
			return err
		}
		runs = append(runs, run)
	}
	dir, err := o.prepare(ctx)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, run := range runs {
		fmt.Fprintf(stderr, "replaying %s for %v\n", run.name, o.span)
		if err := o.measure(ctx, dir, run); err != nil {
			return fmt.Errorf("%s: %w", run.name, err)
		}
		o.print(stdout, stderr, run)
	}
	return o.writeResults(stdout, "misses", o.rows(runs), o.chart(runs).SVG())
}

func (o *replayOptions) measure(ctx context.Context, dir string, run *replayRun) error {
	series, sizes := o.series(), len(o.memoryMB)
	results := make([]replayResult, len(series)*sizes)
	run.results = slices.Collect(slices.Chunk(results, sizes))
	return inParallel(ctx, len(results), len(results), func(ctx context.Context, i int) error {
		config := series[i/sizes]
		config.memoryMB = o.memoryMB[i%sizes]
		s, err := o.startCache(ctx, dir, config)
		if err != nil {
			return err
		}
		defer s.stop()
		if results[i], err = s.replay(ctx, run.requests, o.span); err == nil {
			results[i].resident, err = s.residentMemory()
		}
		if err != nil {
			return fmt.Errorf("%s with %d MB: %w", config.title(), config.memoryMB, err)
		}
		return nil
	})
}

func (o *replayOptions) print(stdout, stderr io.Writer, run *replayRun) {
	keys, size := trace.WorkingSet(run.requests)
	fmt.Fprintf(stdout, "\n%s: %d reads of %d keys with %.0f MB of values; percent of misses (resident MB)\n\n", run.name, len(run.requests), keys, mb(size))
	head := []string{"subject"}
	for _, limit := range o.memoryMB {
		head = append(head, fmt.Sprintf("%d MB", limit))
	}
	printHead(stdout, head)
	var longest time.Duration
	for i, config := range o.series() {
		row := []string{config.title()}
		for _, r := range run.results[i] {
			row, longest = append(row, fmt.Sprintf("%.1f (%.0f)", r.missPercent(), mb(r.resident))), max(longest, r.took)
		}
		printRow(stdout, row)
	}
	if longest > o.span+o.span/lateDivisor {
		fmt.Fprintf(stderr, "bench: the slowest replay took %v, so the servers ran at different paces: raise -for\n", longest.Round(time.Millisecond))
	}
}

func (o *replayOptions) rows(runs []*replayRun) [][]string {
	rows := [][]string{{
		"trace", "server", "version", "policy", "limit_mb", "resident_mb", "reads", "misses", "miss_percent", "missed_bytes_percent",
		"refused_writes", "seconds",
	}}
	for _, run := range runs {
		for i, config := range o.series() {
			for k, r := range run.results[i] {
				rows = append(rows, []string{
					run.name, serverTitles[config.server], o.versions[config.server], config.policy, strconv.Itoa(o.memoryMB[k]),
					formatCell(mb(r.resident), 1), strconv.FormatInt(r.reads, 10), strconv.FormatInt(r.misses, 10), formatCell(r.missPercent(), 2),
					formatCell(100*float64(r.missedBytes)/float64(r.readBytes), 2), strconv.FormatInt(r.refused, 10), formatCell(r.took.Seconds(), 1),
				})
			}
		}
	}
	return rows
}

// chart plots misses against the limit, and against resident memory, because the servers count different things
// towards their limits.
func (o *replayOptions) chart(runs []*replayRun) *chart.Curves {
	c := &chart.Curves{Title: "Misses against memory", Note: "One server, with a cache-aside client. Lower is better."}
	for _, config := range o.series() {
		c.Series = append(c.Series, chart.Series{
			Name: config.title(), Color: slices.Index(cacheServers, config.server), Dash: max(0, slices.Index(replayPolicies, config.policy)),
		})
	}
	for _, run := range runs {
		_, size := trace.WorkingSet(run.requests)
		plot := func(title, unit string, x func(k int, r *replayResult) float64) chart.Plot {
			p := chart.Plot{Title: title, XUnit: unit, YUnit: "misses, % of reads", Curves: make([][]chart.Point, len(run.results))}
			for i, results := range run.results {
				for k := range results {
					p.Curves[i] = append(p.Curves[i], chart.Point{X: x(k, &results[k]), Y: results[k].missPercent()})
				}
			}
			p.Ticks = chart.LogTicks(p.Curves, 2, chart.Number)
			return p
		}
		c.Rows = append(c.Rows, []chart.Plot{
			plot(fmt.Sprintf("%s, %.0f MB of values", run.name, mb(size)), "memory limit, MB", func(k int, _ *replayResult) float64 { return float64(o.memoryMB[k]) }),
			plot("The same runs, by the process's memory", "resident memory, MB", func(_ int, r *replayResult) float64 { return mb(r.resident) }),
		})
	}
	return c
}
