// Command bench compares ringcache with Redis, Redis Cluster, Valkey, twemproxy and memcached. It measures them in
// interleaved rounds, so that drift in the machine's speed affects all alike. On a noisy machine, the most reliable
// metric is server CPU time per request.
//
// Without a subcommand it measures throughput and memory, with redis-benchmark or, for memcached, with bench/load:
//
//	go run ./bench    # GET and SET at pipeline depths 1, 16 and 64
//	go run ./bench -report bin/report -size 32,1024,16384 -clients 50,1,1000
//	go run ./bench -tests default -pipeline 16 -subjects redis-server,ringcache-1
//	go run ./bench -subjects valkey-server@tls,ringcache-1@tls,ringcache-1@acl,ringcache-1
//	go run ./bench -tests set -subjects redis-server@everysec,ringcache-1@everysec    # appendonly; or @always
//
// `bench -h` lists the subcommands. `bench report` generates docs/benchmarks.md; its code is in report*.go.
//
// In -subjects, a subject can be the path of another build of cached (./old/cached), to evaluate a change.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

type options struct {
	launcher
	rounds, requests, keys, memoryKeys int
	threads                            int
	pipelines, sizes, clients          []int
	tests, subjects                    []string
	rtt                                time.Duration
	report                             string // directory for a page and charts; "" = none
}

const exitUsage = 2

const usage = `Usage: bench [SUBCOMMAND] [flags]

  report    measure a fixed suite, and generate docs/benchmarks.md (make bench)
  render    generate that page again from the saved results
  compare   the workloads of that page, against another build
  latency   their latency at equal offered load, or that of GET and SET at a given rate
  scaling   CPU time per request by event loops and nodes; cost of forwarding
  network   pipelines and transactions with a round-trip time of 1 ms
  ratios    CPU time against another build, and of transactions and scripts
  memory    resident memory per key, also after deletion
  sizes     resident memory against value size, as a chart
  replay    misses against memory, for a trace file or a generated load, as a chart
  large     time and memory for large values, and their effect on other clients
  pubsub    throughput and CPU time of messages
  idle      CPU time of idle nodes
  start     time from the start of a process to its first SET
  journal   compaction, backup and loading, with appendonly
  sync      copies between nodes, catching up and BGSAVE, compared with Valkey
  import    time and memory of cachectl import, and of RedisShake

Run bench SUBCOMMAND -h for its flags. Without a subcommand, bench compares throughput and memory:

`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := mainErr(ctx, os.Args[1:])
	stop()
	var reported exitStatusError
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
	case errors.As(err, &reported):
		os.Exit(int(reported))
	case errors.Is(err, errUsage):
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(exitUsage)
	default:
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// errUsage is wrapped by errors about invalid flags.
var errUsage = errors.New("add -h for usage")

func mainErr(ctx context.Context, args []string) error {
	if len(args) > 0 {
		switch args[0] {
		case "report":
			return subcommand(ctx, args[1:], parseReport, runReport)
		case "render":
			return subcommand(ctx, args[1:], parseRender, runRender)
		case "memory":
			return subcommand(ctx, args[1:], parseMemory, runMemory)
		case "sizes":
			return subcommand(ctx, args[1:], parseSizes, runSizes)
		case "replay":
			return subcommand(ctx, args[1:], parseReplay, runReplay)
		case "import":
			return subcommand(ctx, args[1:], parseImport, runImport)
		case "journal":
			return subcommand(ctx, args[1:], parseJournal, runJournal)
		case "sync":
			return subcommand(ctx, args[1:], parseSync, runSync)
		case "compare":
			return subcommand(ctx, args[1:], parseCompare, runCompare)
		case "network":
			return subcommand(ctx, args[1:], parseNetwork, func(ctx context.Context, o *networkOptions, stdout, stderr io.Writer) error {
				return o.withRTT(ctx, func() error { return runNetwork(ctx, o, stdout, stderr) })
			})
		case "latency":
			return subcommand(ctx, args[1:], parseLatency, runLatency)
		case "scaling":
			return subcommand(ctx, args[1:], parseScaling, runScaling)
		case "large":
			return subcommand(ctx, args[1:], parseLarge, runLarge)
		case "pubsub":
			return subcommand(ctx, args[1:], parsePubSub, runPubSub)
		case "idle":
			return subcommand(ctx, args[1:], parseIdle, runIdle)
		case "start":
			return subcommand(ctx, args[1:], parseStart, runStart)
		case "ratios":
			return subcommand(ctx, args[1:], parseRatios, runRatios)
		}
	}
	o, err := parseSpeed(args, os.Stderr)
	if err != nil {
		return err
	}
	return o.withRTT(ctx, func() error { return run(ctx, o, args, os.Stdout, os.Stderr) })
}

func subcommand[O any](ctx context.Context, args []string, parse func([]string, io.Writer) (*O, error),
	run func(context.Context, *O, io.Writer, io.Writer) error,
) error {
	o, err := parse(args, os.Stderr)
	if err != nil {
		return err
	}
	return run(ctx, o, os.Stdout, os.Stderr)
}

func newFlagSet(name string, stderr io.Writer) *flag.FlagSet {
	fs := flag.NewFlagSet(name, flag.ContinueOnError)
	fs.SetOutput(stderr)
	return fs
}

// parseFlags parses args and rejects positional arguments.
func parseFlags(fs *flag.FlagSet, args []string) error {
	if err := fs.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return err
		}
		return fmt.Errorf("%w (%w)", err, errUsage)
	}
	if fs.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q (%w)", fs.Arg(0), errUsage)
	}
	return nil
}

// parseCounts parses a comma-separated list of positive integers.
func parseCounts(flagName, text string) ([]int, error) {
	var list []int
	for s := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("-%s: %q is not a positive integer (%w)", flagName, s, errUsage)
		}
		list = append(list, n)
	}
	return list, nil
}

const subjectsUsage = "subjects, comma-separated; PATH or SUBJECT:PATH selects another cached binary"

// addRoundFlags adds -rounds, with the given default, and -threads.
func (o *options) addRoundFlags(fs *flag.FlagSet, rounds int) {
	fs.IntVar(&o.rounds, "rounds", rounds, "number of interleaved rounds")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 uses the default")
}

func parseSpeed(args []string, stderr io.Writer) (*options, error) {
	var o options
	fs := newFlagSet("bench", stderr)
	o.addRoundFlags(fs, 3)
	fs.IntVar(&o.requests, "requests", 1_000_000, "requests per round at pipeline 16 (fewer at smaller pipelines and with large values)")
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys (fewer with large values)")
	fs.IntVar(&o.memoryKeys, "memory-keys", memoryKeyCount, "number of keys for the memory measurement; 0 skips it")
	fs.StringVar(&o.report, "report", "", "also write the tables, with charts, to this `directory`")
	pipelines := fs.String("pipeline", "1,16,64", "pipeline depths, comma-separated")
	sizes := fs.String("size", "32", "value size in bytes, comma-separated")
	clients := fs.String("clients", "50", "connection counts, comma-separated")
	tests := fs.String("tests", "get,set",
		"tests, comma-separated: any redis-benchmark test, default (its default list), script, or the transactions multi and multi-apart")
	subjects := fs.String("subjects", strings.Join(allSubjects, ","),
		subjectsUsage+"; all: "+strings.Join(knownSubjects, ","))
	fs.Usage = func() {
		fmt.Fprint(stderr, usage)
		fs.PrintDefaults()
	}
	fs.StringVar(&o.serverCPUs, "server-cpus", "", "`list` of CPUs for all servers, as for taskset -c; start bench on the others")
	o.addProgramFlags(fs)
	o.addSecurityFlags(fs)
	fs.DurationVar(&o.rtt, "rtt", 0, rttUsage)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.requests < 1 || o.keys < 1 || o.memoryKeys < 0 || o.threads < 0 {
		return nil, fmt.Errorf("-rounds, -requests and -keys must be positive, -memory-keys and -threads must not be negative (%w)", errUsage)
	}
	o.tests, o.subjects = strings.Split(*tests, ","), strings.Split(*subjects, ",")
	if *tests == "default" {
		o.tests = redisDefault
	}
	var errs [3]error
	o.pipelines, errs[0] = parseCounts("pipeline", *pipelines)
	o.sizes, errs[1] = parseCounts("size", *sizes)
	o.clients, errs[2] = parseCounts("clients", *clients)
	return &o, errors.Join(errs[:]...)
}
