package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

// Bounds of the flags of `bench sync`.
const (
	maxSyncLimit = 1_000_000 // MB per second
	maxSyncMB    = 1 << 20
	maxSyncKeys  = 1 << 40
)

// profileVariable reaches the nodes through their environment.
const profileVariable = "RINGCACHE_CPU_PROFILE"

type syncOptions struct {
	launcher
	rounds, threads int
	rows, subjects  []string
	sizes           []int // MB per node if perNode is set, and otherwise keys in all
	perNode         bool
	data            dataset // without a number of keys
	rate, writes    float64 // requests per second
	limit           float64 // MB per second
	conns, depth    int
	span, away      time.Duration
	compress        bool
}

func parseSync(args []string, stderr io.Writer) (*syncOptions, error) {
	var o syncOptions
	fs := newFlagSet("bench sync", stderr)
	rows := fs.String("rows", strings.Join(syncRowNames(), ","), "rows to measure, comma-separated")
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	keys := fs.String("keys", "", "numbers of keys in all, comma-separated (default 2000000)")
	megabytes := fs.String("mb", "", "MB of keys and values per node, replicas included, comma-separated; instead of -keys")
	fs.IntVar(&o.data.keyLen, "key", 17, "key size in bytes")
	fs.IntVar(&o.data.valueLen, "value", 32, "value size in bytes")
	fs.Uint64Var(&o.data.seed, "seed", 1, "random seed for values")
	fs.Float64Var(&o.rate, "rate", 10_000, "add: requests per second of the background load, half GET and half SET")
	fs.Float64Var(&o.limit, "limit", 0, "add: --rate of the rebalance, in MB per second; 0 means unlimited")
	fs.IntVar(&o.conns, "clients", 50, "connections")
	fs.IntVar(&o.depth, "pipeline", 16, "load: pipeline depth")
	fs.Float64Var(&o.writes, "writes", 1000, "pause, restart: small writes per second")
	fs.DurationVar(&o.away, "pause", 10*time.Second, "pause: how long the node is stopped")
	fs.DurationVar(&o.span, "span", 5*time.Second, "add, load: duration of the measurements before and after the sync")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 uses the default")
	fs.BoolVar(&o.compress, "rdbcompression", true, "leave rdbcompression on in Valkey and Redis; the values are incompressible")
	cached := fs.String("cached", "", "`path` of the cached binary to measure (default: build this tree)")
	subjects := fs.String("subjects", subjectValkey+","+subjectCluster,
		"subjects, comma-separated: valkey-server, redis-server or ringcache; PATH or SUBJECT:PATH selects another cached binary")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	o.rows, o.subjects = strings.Split(*rows, ","), strings.Split(*subjects, ",")
	for i, name := range o.subjects {
		if _, build := cutBuild(name); isRingcache(name) && build == "" && *cached != "" {
			o.subjects[i] += ":" + *cached
		}
	}
	var err error
	switch {
	case *keys != "" && *megabytes != "":
		err = fmt.Errorf("give -keys or -mb, not both (%w)", errUsage)
	case *megabytes != "":
		o.perNode = true
		o.sizes, err = parseCounts("mb", *megabytes)
	case *keys != "":
		o.sizes, err = parseCounts("keys", *keys)
	default:
		o.sizes = []int{memoryKeyCount}
	}
	if err != nil {
		return nil, err
	}
	slices.Sort(o.sizes)
	o.sizes = slices.Compact(o.sizes)
	return &o, o.check()
}

func (o *syncOptions) check() error {
	largest, profile := slices.Max(o.sizes), os.Getenv(profileVariable)
	switch { // the negated comparisons also refuse NaN
	case !(o.limit >= 0 && o.limit <= maxSyncLimit):
		return fmt.Errorf("-limit must be between 0 and %d (%w)", maxSyncLimit, errUsage)
	case !(o.rate > 0 && o.rate <= load.MaxRate && o.writes > 0 && o.writes <= load.MaxRate):
		return fmt.Errorf("-rate and -writes must be positive and at most %d (%w)", load.MaxRate, errUsage)
	case min(o.rounds, o.conns, o.depth) < 1 || o.threads < 0 || min(o.span, o.away) < 0:
		return fmt.Errorf("-rounds, -clients and -pipeline must be positive; -threads, -span and -pause must not be negative (%w)", errUsage)
	case o.perNode && largest > maxSyncMB || int64(largest) > maxSyncKeys:
		return fmt.Errorf("-mb is at most %d, and -keys at most %d (%w)", maxSyncMB, int64(maxSyncKeys), errUsage)
	case profile != "" && !strings.Contains(profile, "%p"):
		return fmt.Errorf("%s needs %%p, or the nodes overwrite each other's profiles (%w)", profileVariable, errUsage)
	}
	for _, row := range o.rows {
		if !slices.Contains(syncRowNames(), row) {
			return fmt.Errorf("-rows: %q is not one of %s (%w)", row, strings.Join(syncRowNames(), ", "), errUsage)
		}
	}
	for _, name := range o.subjects {
		if name != subjectRedis && name != subjectValkey && !isRingcache(name) {
			return fmt.Errorf("-subjects: %s is not %s, %s or ringcache (%w)", name, subjectValkey, subjectRedis, errUsage)
		}
		d := o.datasetFor(name, largest)
		if err := d.check(); err != nil {
			return err
		}
	}
	return nil
}

// nodeCount returns the number of nodes with which a subject starts.
func nodeCount(name string) int {
	of, _ := cutBuild(name)
	kind, _, _ := strings.Cut(of, "@")
	return max(1, nodesOf[kind])
}

// datasetFor returns a subject's keys at one of o.sizes. A cluster stores each key twice.
func (o *syncOptions) datasetFor(name string, size int) dataset {
	d := o.data
	d.keys = uint64(size)
	if o.perNode {
		nodes := uint64(nodeCount(name))
		d.keys = max(1, (d.keys<<20)*nodes/min(2, nodes)/uint64(max(1, d.keyLen+d.valueLen)))
	}
	return d
}

func (o *syncOptions) sizeName(size int) string {
	if o.perNode {
		return fmt.Sprintf("%d MB", size)
	}
	return fmt.Sprintf("%d keys", size)
}

// withSyncTimeout allows five minutes, and one more second for each MB.
func withSyncTimeout(ctx context.Context, d *dataset) (context.Context, context.CancelFunc) {
	limit := 5*time.Minute + time.Duration(mb(d.bytes()))*time.Second
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("not in sync after %v", limit))
}

// syncCell identifies one line of the results.
type syncCell struct {
	row     string
	size    int
	subject string
}

// syncResults holds the results of all rounds.
type syncResults struct {
	cells  []syncCell
	copies map[syncCell][]*copyResult
	added  map[int]map[string][]*addResult // by size and subject
}

// runSync measures each row on fresh processes. After an error, it still prints the rows that are complete.
func runSync(ctx context.Context, o *syncOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	all := &syncResults{cells: o.cells(stderr), copies: map[syncCell][]*copyResult{}, added: map[int]map[string][]*addResult{}}
	if len(all.cells) == 0 {
		return errors.New("no subject can run these rows")
	}
	defer o.write(stdout, all)
	for round := range o.rounds {
		for _, c := range all.cells {
			summary, err := o.measureCell(ctx, dir, c, all)
			if err != nil {
				return fmt.Errorf("incomplete run: %s, %s, %s: %w", c.row, o.sizeName(c.size), c.subject, err)
			}
			fmt.Fprintf(stderr, "round %d  %-8s %s  %-20s %s\n", round+1, c.row, o.sizeName(c.size), c.subject, summary)
		}
	}
	return nil
}

// cells lists what to measure, and reports what it skips.
func (o *syncOptions) cells(stderr io.Writer) (cells []syncCell) {
	subjects := slices.DeleteFunc(slices.Clone(o.subjects), func(name string) bool {
		if isRingcache(name) {
			return false
		}
		err := o.requireProgram(name)
		if err != nil {
			fmt.Fprintln(stderr, "bench: skipped:", err)
		}
		return err != nil
	})
	for _, row := range o.rows {
		for _, size := range o.sizes {
			for _, name := range subjects {
				if isRingcache(name) && nodeCount(name) == 1 && row != rowAdd && row != rowSave {
					fmt.Fprintf(stderr, "bench: skipped: %s needs a cluster, and %s is one node\n", row, name)
					continue
				}
				cells = append(cells, syncCell{row, size, name})
			}
		}
	}
	return cells
}

func (o *syncOptions) measureCell(ctx context.Context, dir string, c syncCell, all *syncResults) (summary string, err error) {
	if c.row == rowAdd {
		r, err := o.measureAdd(ctx, dir, c.subject, c.size)
		if err != nil {
			return "", err
		}
		if all.added[c.size] == nil {
			all.added[c.size] = map[string][]*addResult{}
		}
		all.added[c.size][c.subject] = append(all.added[c.size][c.subject], r)
		return fmt.Sprintf("%.1f MB, p99 %.2f ms before, %s ms during", mb(r.bytes), r.before.Milli(99), formatCell(r.during.Milli(99), 2)), nil
	}
	r, err := o.measureCopy(ctx, dir, c)
	if err != nil {
		return "", err
	}
	all.copies[c] = append(all.copies[c], r)
	summary = fmt.Sprintf("%.1f MB, %.2f s, %.2f CPU s/GB", r.movedMB(), r.seconds(), r.cpuPerGB())
	if os.Getenv(profileVariable) != "" && isRingcache(c.subject) {
		summary += fmt.Sprintf("; profiles of ports %v, with the receiver last", r.ports)
	}
	return summary, nil
}
