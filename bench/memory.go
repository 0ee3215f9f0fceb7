package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
)

type memoryOptions struct {
	launcher
	sizes    []int // key counts to measure, one run each
	subjects []string
	threads  int
	data     dataset // template: each run sets data.keys from sizes
}

func parseMemory(args []string, stderr io.Writer) (*memoryOptions, error) {
	var o memoryOptions
	fs := newFlagSet("bench memory", stderr)
	sizes := fs.String("keys", strconv.Itoa(memoryKeyCount), "key counts, comma-separated")
	subjects := fs.String("subjects", subjectRedis+","+subjectNode,
		"subjects, comma-separated; PATH or SUBJECT:PATH selects another cached binary")
	fs.IntVar(&o.data.keyLen, "key", memoryKeyLen, "key size in bytes")
	fs.IntVar(&o.data.valueLen, "value", memoryValueLen, "value size in bytes")
	fs.BoolVar(&o.data.ttl, "ttl", false, "give each key a TTL of several hours")
	fs.Uint64Var(&o.data.deletePercent, "delete", 0, "percent of the keys that are then deleted at random")
	fs.Uint64Var(&o.data.seed, "seed", 1, "random seed for values, TTLs and deletions")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 uses the default")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	var err error
	if o.subjects, err = parseSingleProcess(*subjects); err != nil {
		return nil, err
	}
	if o.data.deletePercent > 99 {
		return nil, fmt.Errorf("-delete: %d is not 0 to 99 percent (%w)", o.data.deletePercent, errUsage)
	}
	if o.sizes, err = parseCounts("keys", *sizes); err != nil {
		return nil, err
	}
	for _, n := range o.sizes {
		o.data.keys = uint64(n)
		if err := o.data.check(); err != nil {
			return nil, err
		}
	}
	return &o, nil
}

// check validates the key and value lengths.
func (d *dataset) check() error {
	if d.valueLen < 0 || d.valueLen > maxValue {
		return fmt.Errorf("-value: %d is not 0 to %d bytes (%w)", d.valueLen, maxValue, errUsage)
	}
	if least := minKeyLen(d.keys); d.keyLen < least || d.keyLen > maxKey {
		return fmt.Errorf("-key: %d is not %d to %d bytes, for %d keys (%w)", d.keyLen, least, maxKey, d.keys, errUsage)
	}
	return nil
}

// runMemory measures each subject at each size, in one fresh process at a time.
func runMemory(ctx context.Context, o *memoryOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var all []footprint
	for _, n := range o.sizes {
		for _, name := range o.subjects {
			f, err := measureMemory(ctx, o, dir, name, uint64(n), stderr)
			if errors.Is(err, errMissing) {
				fmt.Fprintln(stderr, "bench: skipped:", err)
				continue
			}
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			all = append(all, f)
		}
	}
	printFootprints(stdout, &o.data, all)
	return nil
}

// measureMemory fills one subject. With -delete, it then deletes keys and compares the result with a fresh process.
func measureMemory(ctx context.Context, o *memoryOptions, dir, name string, keys uint64, progress io.Writer,
) (f footprint, err error) {
	d := o.data
	d.keys = keys
	f = footprint{subject: name, keys: int64(keys)}
	s, err := o.startSubject(ctx, dir, name, o.threads)
	if err != nil {
		return f, err
	}
	defer s.stop()
	if f.loaded, err = s.load(ctx, &d, func(uint64) bool { return true }); err != nil {
		return f, err
	}
	fmt.Fprintf(progress, "%-14s %9d keys  %7.1f MB resident, %.1f before  %8.0f SET/s  %.2f µs CPU/SET\n", name, keys,
		mb(f.loaded.resident.bytes), mb(f.loaded.empty.bytes), f.loaded.rate(), f.loaded.cpuMicro())
	if d.deletePercent == 0 {
		return f, nil
	}

	if f.reduced, err = s.reduce(ctx, &d); err != nil {
		return f, fmt.Errorf("delete: %w", err)
	}
	s.stop()
	fmt.Fprintf(progress, "%-14s %9d keys  %7.1f MB resident after the others were deleted; steady: %v\n", name, f.reduced.keys,
		mb(f.reduced.resident.bytes), f.reduced.resident)
	rest, err := o.startSubject(ctx, dir, name, o.threads)
	if err != nil {
		return f, err
	}
	defer rest.stop()
	if f.fresh, err = rest.load(ctx, &d, func(i uint64) bool { return !d.isDeleted(i) }); err != nil {
		return f, fmt.Errorf("load the rest: %w", err)
	}
	fmt.Fprintf(progress, "%-14s %9d keys  %7.1f MB resident in a fresh process\n", name, f.fresh.keys, mb(f.fresh.resident.bytes))
	if f.fresh.keys != f.reduced.keys {
		return f, fmt.Errorf("%d keys were left, a fresh process was given %d", f.reduced.keys, f.fresh.keys)
	}
	return f, nil
}

// fillResult is the cost of loading keys into an empty process.
type fillResult struct {
	keys            int64
	empty, resident settledRSS // RSS before and after the keys were loaded
	used            int64      // growth of used_memory, in bytes
	took            time.Duration
	micros          int64 // server CPU time
}

func (l *fillResult) rate() float64     { return float64(l.keys) / l.took.Seconds() }
func (l *fillResult) cpuMicro() float64 { return float64(l.micros) / float64(l.keys) }

type deleteResult struct {
	keys     int64
	resident settledRSS
}

// load sets the keys of d that pick accepts.
func (s *subject) load(ctx context.Context, d *dataset, pick func(i uint64) bool) (l fillResult, err error) {
	if l.empty, err = s.settle(ctx); err != nil {
		return l, err
	}
	usedBefore, err := s.usedMemory(ctx)
	if err != nil {
		return l, err
	}
	microsBefore, err := s.cpuMicros()
	if err != nil {
		return l, err
	}
	start := time.Now()
	if l.keys, err = send(ctx, addr(s.port), d.keys, "+OK\r\n", func(b []byte, i uint64) []byte {
		if pick(i) {
			return d.appendSet(b, i)
		}
		return b
	}); err != nil {
		return l, err
	}
	l.took = time.Since(start)
	microsAfter, err := s.cpuMicros()
	if err != nil {
		return l, err
	}
	l.micros = microsAfter - microsBefore
	if l.resident, err = s.settle(ctx); err != nil {
		return l, err
	}
	usedAfter, err := s.usedMemory(ctx)
	l.used = usedAfter - usedBefore
	return l, errors.Join(err, s.expectKeys(ctx, l.keys))
}

// reduce deletes the keys that d.isDeleted selects.
func (s *subject) reduce(ctx context.Context, d *dataset) (r deleteResult, err error) {
	order := d.deletionOrder()
	gone, err := send(ctx, addr(s.port), d.keys, ":1\r\n", func(b []byte, j uint64) []byte {
		if i := order(j); d.isDeleted(i) {
			return d.appendDel(b, i)
		}
		return b
	})
	if err != nil {
		return r, err
	}
	r.keys = int64(d.keys) - gone
	if r.resident, err = s.settle(ctx); err != nil {
		return r, err
	}
	return r, s.expectKeys(ctx, r.keys)
}

// query runs one command on a new connection.
func query(ctx context.Context, port int, args ...string) (client.Value, error) {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	c, err := client.Dial(ctx, addr(port), client.Options{})
	if err != nil {
		return client.Value{}, err
	}
	defer c.Close()
	return c.Do(ctx, args...)
}

// expectKeys reports an error if the subject does not hold n keys.
func (s *subject) expectKeys(ctx context.Context, n int64) error {
	v, err := query(ctx, s.port, "DBSIZE")
	if err == nil && v.Int != n {
		err = fmt.Errorf("the server holds %d keys, not %d", v.Int, n)
	}
	return err
}

func (s *subject) usedMemory(ctx context.Context) (int64, error) {
	return queryInfo(ctx, s.port, "memory", "used_memory")
}

// queryInfo returns an integer field of INFO.
func queryInfo(ctx context.Context, port int, section, field string) (int64, error) {
	v, err := query(ctx, port, "INFO", section)
	if err != nil {
		return 0, err
	}
	return infoInt(v.Str, field)
}

func infoInt(text, field string) (int64, error) {
	for line := range strings.SplitSeq(text, "\r\n") {
		if value, ok := strings.CutPrefix(line, field+":"); ok {
			return strconv.ParseInt(value, 10, 64)
		}
	}
	return 0, fmt.Errorf("INFO has no %s", field)
}
