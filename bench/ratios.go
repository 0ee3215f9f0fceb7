package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

type ratioOptions struct {
	options
	trials       int
	span         time.Duration
	cached, base string
	ratios       []*cpuRatio
}

// cpuRatio compares the CPU time per request of two workloads, or of one workload on two servers.
type cpuRatio struct {
	name    string
	sides   [2]ratioSide // numerator and denominator
	depth   int
	clients int
	rounds  int // in each trial

	micros [2][]float64 // by side and trial
	values []float64    // by trial
	speeds []float64    // ratio of the throughputs, by trial
	err    error
}

type ratioSide struct {
	server string
	work   *ratioWorkload
}

const (
	ratioCluster = subjectCluster + noColocate
	ratioBase    = "base "  // prefix of a server that runs the build of -base
	withModule   = " with " // precedes the path of a peer's module
)

// cpuRatios lists most ratios. Those against -base come first, while both sides have done the same work. They must
// show the smallest differences, and so have the most rounds.
func cpuRatios() (list []*cpuRatio) {
	add := func(name string, depth, rounds int, a, b ratioSide) {
		list = append(list, &cpuRatio{
			name: name, sides: [2]ratioSide{a, b}, depth: depth, clients: ratioClients, rounds: rounds,
		})
	}
	three := func(w *ratioWorkload) ratioSide { return ratioSide{ratioCluster, w} }
	one := func(w *ratioWorkload) ratioSide { return ratioSide{subjectNode, w} }
	for _, w := range []*ratioWorkload{&getWork, &setWork, &msetWork, &oneKeyScript} {
		for _, depth := range []int{1, 16} {
			add("base/"+w.name, depth, 8, three(w), ratioSide{ratioBase + ratioCluster, w})
		}
	}
	for _, w := range []*ratioWorkload{&getWork, &setWork} {
		for _, depth := range []int{1, 16} {
			add("single/"+w.name, depth, 8, one(w), ratioSide{ratioBase + subjectNode, w})
		}
	}
	group := func(w *ratioWorkload, clients int, depths ...int) {
		for _, depth := range depths {
			add(fmt.Sprintf("group/%s, %d conn", w.name, clients), depth, 3, three(w), ratioSide{ratioBase + ratioCluster, w})
			list[len(list)-1].clients = clients
		}
	}
	for _, clients := range []int{1, ratioClients} {
		group(&pushWork, clients, 4, 16, 100)
		group(&enqueueWork, clients, 1, 16)
		group(&moveWork, clients, 1, 16)
		group(&twoKeyScript, clients, 1, 16)
		group(&multiWork, clients, 1, 16)
	}
	for _, w := range []*ratioWorkload{limited(getWork), limited(setWork)} {
		for _, depth := range []int{1, 16} {
			add("maxmemory/"+w.name+", 1 node", depth, 8, one(w), ratioSide{ratioBase + subjectNode, w})
			add("maxmemory/"+w.name+", 3 nodes", depth, 8, three(w), ratioSide{ratioBase + ratioCluster, w})
		}
	}
	for _, depth := range []int{1, 16} {
		const on = "@everysec"
		node, cluster := ratioSide{subjectNode + on, &setWork}, ratioSide{ratioCluster + on, &setWork}
		add("appendonly/SET, 1 node", depth, 8, node, ratioSide{ratioBase + node.server, &setWork})
		add("appendonly/SET, 3 nodes", depth, 8, cluster, ratioSide{ratioBase + cluster.server, &setWork})
		add("appendonly/SET : Valkey", depth, 8, node, ratioSide{subjectValkey + on, &setWork})
	}
	for _, size := range []int{100, 10_000} {
		lru := evictingSet(size, policyLRU)
		for _, w := range []*ratioWorkload{lru, evictingSet(size, policyDensity)} {
			add("evict/"+w.name+" : Valkey", 16, 8, one(w), ratioSide{subjectValkey, lru})
		}
	}
	add("txn/two-key script : one-key", 1, 3, three(&twoKeyScript), three(&oneKeyScript))
	add("txn/two-key script : one-key", 16, 3, three(&twoKeyScript), three(&oneKeyScript))
	add("txn/LMOVE : SET", 1, 3, three(&moveWork), three(&setWork))
	add("txn/MULTI : single node", 16, 3, three(&multiWork), one(&multiWork))
	for _, w := range []*ratioWorkload{&scanScript, &readScript, &readBuiltScript, &deleteScript} {
		add("bulk/"+w.name+", 1 node : Redis", 1, 1, one(w), ratioSide{subjectRedis, w})
		add("bulk/"+w.name+", 3 nodes : Redis", 1, 1, three(w), ratioSide{subjectRedis, w})
	}
	return slices.Concat(list, luaRatios(), sweepRatios())
}

func parseRatios(args []string, stderr io.Writer) (*ratioOptions, error) {
	var o ratioOptions
	fs := newFlagSet("bench ratios", stderr)
	fs.IntVar(&o.trials, "trials", 6, "number of trials, each with new processes")
	fs.IntVar(&o.rounds, "rounds", 0, "interleaved rounds in each trial; 0 uses 1 to 8, depending on the ratio")
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys")
	fs.DurationVar(&o.span, "span", 120*time.Millisecond, "approximate duration of one measurement")
	fs.StringVar(&o.cached, "cached", "", "`path` of the cached binary to measure (default: build this tree)")
	fs.StringVar(&o.base, "base", "HEAD", "git `revision`, or path of a cached binary, for base/, single/, group/, maxmemory/ and appendonly/")
	run := fs.String("run", "", "measure only the ratios that match this `regexp`, such as base/, evict/, txn/, bulk/, lua/, types/ or sweep/")
	var jsonModule, bloomModule string
	fs.Func("json-module", "`path` of valkey-json, without which types/ omits JSON", absolute(&jsonModule))
	fs.Func("bloom-module", "`path` of RedisBloom, without which types/ omits the comparisons with it", absolute(&bloomModule))
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.trials < 1 || o.keys < 1 || o.span <= 0 || o.rounds < 0 {
		return nil, fmt.Errorf("-trials, -keys and -span must be positive, -rounds must not be negative (%w)", errUsage)
	}
	pattern, err := regexp.Compile(*run)
	if err != nil {
		return nil, fmt.Errorf("-run: %w (%w)", err, errUsage)
	}
	all := append(cpuRatios(), typeRatios(jsonModule, bloomModule)...)
	if o.ratios = slices.DeleteFunc(all, func(r *cpuRatio) bool { return !pattern.MatchString(r.name) }); len(o.ratios) == 0 {
		return nil, fmt.Errorf("-run: no ratio matches %q (%w)", *run, errUsage)
	}
	return &o, nil
}

// runRatios measures the ratios and prints them, even after an interrupt or a failed request.
func runRatios(ctx context.Context, o *ratioOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, []string{subjectNode + ":" + o.cached})
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if _, err := os.Stat(o.base); err != nil && strings.HasPrefix(o.ratios[0].sides[1].server, ratioBase) {
		if o.base, err = o.buildRevision(ctx, dir, o.base); err != nil {
			return err
		}
	}
	for range o.trials {
		o.runTrial(ctx, dir, stderr)
	}
	fmt.Fprintf(stdout, "CPU time of all servers per request; %d keys; geometric means with 95%% confidence intervals\n\n", o.keys)
	fmt.Fprintln(stdout, "| name | pipeline | µs | against µs | ratio | interval | ops/s ratio |\n|---|---|---|---|---|---|---|")
	for _, r := range o.ratios {
		mean, low, high := confidenceInterval(r.values)
		fmt.Fprintf(stdout, "| %-30s | %3d | %9s | %8s | %7s | %s to %s | %s |\n", r.name, r.depth, formatCell(median(r.micros[0]), 1),
			formatCell(median(r.micros[1]), 1), formatCell(mean, 3), formatCell(low, 3), formatCell(high, 3),
			formatCell(median(r.speeds), 2))
		err = errors.Join(err, r.err)
	}
	return errors.Join(err, ctx.Err())
}

// buildRevision builds cached from a git revision, below dir, and returns its path.
func (l launcher) buildRevision(ctx context.Context, dir, revision string) (string, error) {
	archive, source := filepath.Join(dir, "base.tar"), filepath.Join(dir, "base")
	for _, args := range [][]string{
		{"git", "archive", "--prefix", "base/", "--output", archive, "--end-of-options", revision},
		{"tar", "-x", "-f", archive, "-C", dir},
		{"go", "build", "-C", source, "-trimpath", "./cmd/cached"},
	} {
		if out, err := l.command(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("cannot build -base; run bench in the repository's root: %s: %w\n%s", strings.Join(args, " "), err, out)
		}
	}
	return filepath.Join(source, "cached"), nil
}

// runTrial adds one value to each ratio. It starts new servers, because memory layout makes a process consistently
// faster or slower.
func (o *ratioOptions) runTrial(ctx context.Context, dir string, stderr io.Writer) {
	servers := ratioServers{options: o, dir: dir, running: map[string]*ratioServer{}}
	defer servers.stop()
	for _, r := range o.ratios {
		if r.err != nil {
			continue
		}
		switch err := servers.compare(ctx, r); {
		case ctx.Err() != nil:
			return
		case err != nil:
			r.err = fmt.Errorf("%s: %w", r.name, err)
			fmt.Fprintln(stderr, "bench:", r.err)
			servers.stop() // they may still be busy
		default:
			fmt.Fprintf(stderr, "trial %d  %-30s  pipeline %2d  %7.3f\n", len(r.values), r.name, r.depth, r.values[len(r.values)-1])
		}
	}
}

// confidenceInterval returns the geometric mean of ratios and its 95% confidence interval, which is NaN for one value.
func confidenceInterval(ratios []float64) (mean, low, high float64) {
	n, sum, squares := float64(len(ratios)), 0.0, 0.0
	for _, r := range ratios {
		sum += math.Log(r)
	}
	mean = sum / n
	for _, r := range ratios {
		squares += (math.Log(r) - mean) * (math.Log(r) - mean)
	}
	df := n - 1
	student := 1.96 + (2.37+(2.82+5.56/df)/df)/df // approximates the 97.5% quantile of Student's t
	margin := student * math.Sqrt(squares/df/n)
	return math.Exp(mean), math.Exp(mean - margin), math.Exp(mean + margin)
}
