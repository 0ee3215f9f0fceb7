// Command bench compares ringcache with Redis, Redis Cluster, twemproxy and memcached. It measures these subjects in
// interleaved rounds, so that drift in the machine's speed affects all alike. On a noisy machine, the most reliable
// metric is server CPU time per request.
//
// Without a subcommand it measures throughput and memory, with redis-benchmark or, for memcached, with bench/load:
//
//	go run ./bench    # GET and SET at pipeline depths 1, 16 and 64
//	go run ./bench -report docs/benchmarks -size 32,1024,16384 -clients 50,1,1000
//	go run ./bench -tests default -pipeline 16 -subjects redis-server,ringcache-1
//
// The subcommands are:
//
//	latency -rate 20000               # latency at a fixed request rate
//	scaling                           # gain from nodes and threads; cost of forwarding
//	memory -keys 2000000 -delete 90   # resident memory per key, and after deletion
//	sync -keys 2000000                # full sync and rebalance, and their effect on clients
//	large -mb 1,10,100,512            # time and memory for large values, and their effect on clients
//	pubsub -subscribers 1,100,10000   # message throughput and CPU time
//	idle -nodes 3,10,20               # CPU time of idle nodes
//
// Except in scaling, a subject can be the path of another build of cached (./old/cached), to evaluate a change.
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
)

type options struct {
	launcher
	rounds, requests, keys, memoryKeys int
	threads                            int
	pipelines, sizes, clients          []int
	tests, subjects                    []string
	report                             string // directory for the report page and charts; "" = no report
}

const exitUsage = 2

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := mainErr(ctx, os.Args[1:])
	stop()
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
	case errors.Is(err, errUsage):
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(exitUsage)
	default:
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// errUsage is wrapped by errors about invalid flags.
var errUsage = errors.New("bench -h and bench latency|scaling|memory|sync|large|pubsub|idle -h show how")

func mainErr(ctx context.Context, args []string) error {
	if len(args) > 0 {
		switch args[0] {
		case "memory":
			return subcommand(ctx, args[1:], parseMemory, runMemory)
		case "idle":
			return subcommand(ctx, args[1:], parseIdle, runIdle)
		case "pubsub":
			return subcommand(ctx, args[1:], parsePubSub, runPubSub)
		case "large":
			return subcommand(ctx, args[1:], parseLarge, runLarge)
		case "sync":
			return subcommand(ctx, args[1:], parseSync, runSync)
		case "latency":
			return subcommand(ctx, args[1:], parseLatency, runLatency)
		case "scaling":
			return subcommand(ctx, args[1:], parseScaling, runScaling)
		}
	}
	o, err := parseSpeed(args, os.Stderr)
	if err != nil {
		return err
	}
	return run(ctx, o, args, os.Stdout, os.Stderr)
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
		return fmt.Errorf("%q is not expected (%w)", fs.Arg(0), errUsage)
	}
	return nil
}

// parseCounts parses a comma-separated list of positive integers.
func parseCounts(flagName, text string) ([]int, error) {
	var list []int
	for s := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("-%s: %q is no positive number (%w)", flagName, s, errUsage)
		}
		list = append(list, n)
	}
	return list, nil
}

func parseSpeed(args []string, stderr io.Writer) (*options, error) {
	var o options
	fs := newFlagSet("bench", stderr)
	fs.IntVar(&o.rounds, "rounds", 3, "rounds, interleaved")
	fs.IntVar(&o.requests, "requests", 1_000_000, "requests a round at pipeline 16 (less at smaller pipelines and with large values)")
	fs.IntVar(&o.keys, "keys", 100_000, "different keys (less with large values)")
	fs.IntVar(&o.memoryKeys, "memory-keys", 1_000_000, "keys with which memory is measured; 0 = not at all")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 = its default")
	fs.StringVar(&o.report, "report", "", "directory for a page with charts; none = tables are printed only")
	pipelines := fs.String("pipeline", "1,16,64", "pipeline depths, comma separated")
	sizes := fs.String("size", "32", "bytes of a value, comma separated")
	clients := fs.String("clients", "50", "numbers of connections, comma separated")
	tests := fs.String("tests", "get,set",
		"tests, comma separated: those of redis-benchmark, or default for its default list; script; and for transactions multi, multi-apart, "+strings.Join(fixedTests, ", "))
	subjects := fs.String("subjects", strings.Join(allSubjects, ","),
		"what to measure, comma separated; a path is another build of cached, and may follow a subject and a colon; all: "+strings.Join(knownSubjects, ","))
	fs.Usage = func() {
		fmt.Fprintln(stderr, "bench compares speed and memory. Flags:")
		fs.PrintDefaults()
		fmt.Fprintln(stderr, "Other measurements have flags of their own: bench latency|scaling|memory|sync|large|pubsub|idle -h")
	}
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.requests < 1 || o.keys < 1 || o.memoryKeys < 0 || o.threads < 0 {
		return nil, fmt.Errorf("-rounds, -requests and -keys are over 0, -memory-keys and -threads not under it (%w)", errUsage)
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
