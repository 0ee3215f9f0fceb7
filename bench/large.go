package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"
)

type largeOptions struct {
	options
	megabytes []int         // value sizes
	rate      float64       // background requests per second
	conns     int           // background connections
	span      time.Duration // how long each command is repeated
}

// maxMegabytes is Redis's default limit on the size of a value.
const maxMegabytes = 512

func parseLarge(args []string, stderr io.Writer) (*largeOptions, error) {
	o := largeOptions{options: options{sizes: []int{32}}}
	fs := newFlagSet("bench large", stderr)
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys of the background clients")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 uses the default")
	fs.Float64Var(&o.rate, "rate", 5000, "requests per second of the background clients, half GET and half SET of small values")
	fs.DurationVar(&o.span, "span", 2*time.Second, "duration of each phase: baseline, SET and GET")
	megabytes := fs.String("mb", "1,10,100,512", "sizes of the large value in MB of 2^20 bytes, comma-separated")
	fs.IntVar(&o.conns, "clients", 50, "connections of the background clients")
	subjects := fs.String("subjects", subjectRedis+","+subjectCluster,
		"subjects, comma-separated: redis-server, or nodes of ringcache; PATH or SUBJECT:PATH selects another cached binary")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.keys < 1 || o.conns < 1 || o.threads < 0 || !(o.rate > 0) || o.span <= 0 {
		return nil, fmt.Errorf("-rounds, -keys, -rate, -clients and -span must be positive (%w)", errUsage)
	}
	var err error
	if o.subjects, err = parseRingcacheOrRedis(*subjects); err != nil {
		return nil, err
	}
	if o.megabytes, err = parseCounts("mb", *megabytes); err != nil {
		return nil, err
	}
	for _, n := range o.megabytes {
		if n > maxMegabytes {
			return nil, fmt.Errorf("-mb: the maximum value size is %d MB (%w)", maxMegabytes, errUsage)
		}
	}
	return &o, nil
}

// largeCase identifies a row of `bench large`.
type largeCase struct {
	megabytes int
	subject   string
	through   string // throughPrimary or throughOther
}

// The nodes that a client may send a large value to.
const (
	throughPrimary = "the primary"
	throughOther   = "another node" // a node that is neither primary nor replica of the key
)

// largeResult is the result of one largeCase. Failed measurements are NaN.
type largeResult struct {
	set, get transferResult
	before   float64 // baseline p99 of the background load, in ms
	failed   int     // large SETs or GETs that failed
	errors   uint64  // background errors; an aborted load counts as one
}

// transferResult is the result of a large SET or GET.
type transferResult struct {
	seconds  float64   // median duration
	p99Milli float64   // p99 latency of the background load during the transfer
	peaks    []float64 // each node's peak RSS growth in MB: the key's primary, its replicas, then the rest
}

// runLarge measures the transfer time of large values, and their effect on other clients.
func runLarge(ctx context.Context, o *largeOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	runs := make(map[largeCase][]*largeResult)
	var rows []largeCase
	for round := 0; round < o.rounds && err == nil; round++ {
		for _, k := range o.cases() {
			var r *largeResult
			if r, err = measureLarge(ctx, o, dir, k, stderr); errors.Is(err, errMissing) {
				fmt.Fprintln(stderr, "bench: skipped:", err)
				err = nil
				continue
			}
			if err != nil {
				err = fmt.Errorf("incomplete run: %s: %w", k.subject, err)
				break
			}
			if runs[k] == nil {
				rows = append(rows, k)
			}
			runs[k] = append(runs[k], r)
			fmt.Fprintf(stderr, "round %d  %-20s %4d MB through %-12s  SET %s ms, GET %s ms\n", round+1, k.subject, k.megabytes, k.through,
				formatCell(r.set.seconds*1000, 2), formatCell(r.get.seconds*1000, 2))
		}
	}
	if len(rows) > 0 {
		o.write(stdout, rows, runs)
	}
	return err
}

func (o *largeOptions) cases() (all []largeCase) {
	for _, megabytes := range o.megabytes {
		for _, name := range o.subjects {
			all = append(all, largeCase{megabytes, name, throughPrimary})
			if !single(name) {
				all = append(all, largeCase{megabytes, name, throughOther})
			}
		}
	}
	return all
}

// write prints one row per case. Ratios are relative to the first subject in the same round.
func (o *largeOptions) write(w io.Writer, rows []largeCase, runs map[largeCase][]*largeResult) {
	fmt.Fprintf(w, "Large values, each on freshly started nodes. Meanwhile %d background clients at all nodes send %.0f ops/s, half GET and half SET; their\n"+
		"latency is measured from the scheduled send time. Memory is each node's peak growth. These are\n"+
		"%s; memory is the maximum, and failures are the total. Ratios are to %s in the same round.\n\n",
		o.conns, o.rate, roundsOf(runs), o.subjects[0])
	fmt.Fprintln(w, "| MB | subject | through | SET ms | ratio | GET ms | ratio | background p99 ms before, SET, GET | MB in a SET: primary, replica, others | MB in a GET | failed | background errors |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|---|---|---|")
	for _, k := range rows {
		base := runs[largeCase{k.megabytes, o.subjects[0], throughPrimary}]
		values := func(f func(*largeResult) float64) (v []float64) {
			for _, r := range runs[k] {
				v = append(v, f(r))
			}
			return v
		}
		ratio := func(f func(*largeResult) float64) string {
			var v []float64
			for i, r := range runs[k] {
				if i < len(base) {
					v = append(v, f(r)/f(base[i]))
				}
			}
			return formatCell(median(v), 2)
		}
		set, get := func(r *largeResult) float64 { return r.set.seconds * 1000 }, func(r *largeResult) float64 { return r.get.seconds * 1000 }
		failed, errs := 0, uint64(0)
		var inSet, inGet [][]float64
		for _, r := range runs[k] {
			failed, errs = failed+r.failed, errs+r.errors
			inSet, inGet = append(inSet, r.set.peaks), append(inGet, r.get.peaks)
		}
		fmt.Fprintf(w, "| %d | %s | %s | %s | %s | %s | %s | %s, %s, %s | %s | %s | %d | %d |\n", k.megabytes, k.subject, k.through,
			formatCell(median(values(set)), 2), ratio(set), formatCell(median(values(get)), 2), ratio(get),
			formatCell(median(values(func(r *largeResult) float64 { return r.before })), 2), formatCell(median(values(func(r *largeResult) float64 { return r.set.p99Milli })), 2),
			formatCell(median(values(func(r *largeResult) float64 { return r.get.p99Milli })), 2), columnMaxima(inSet), columnMaxima(inGet), failed, errs)
	}
}

// columnMaxima formats the maximum of each column as a comma-separated list.
func columnMaxima(rows [][]float64) string {
	var cells []string
	for i := range rows[0] {
		high := math.Inf(-1)
		for _, row := range rows {
			high = max(high, row[i])
		}
		cells = append(cells, formatCell(high, 0))
	}
	return strings.Join(cells, ", ")
}
