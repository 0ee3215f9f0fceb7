package main

import (
	"bytes"
	"context"
	"encoding/json"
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
	options // sizes are the key counts to measure, one run each
	hashes  bool
	limitMB int     // maxmemory; 0 = none
	data    dataset // template: each run sets data.keys from sizes
}

func parseMemory(args []string, stderr io.Writer) (*memoryOptions, error) {
	var o memoryOptions
	fs := newFlagSet("bench memory", stderr)
	sizes := fs.String("keys", strconv.Itoa(memoryKeyCount), "key counts, comma-separated")
	subjects := fs.String("subjects", subjectRedis+","+subjectNode, subjectsUsage)
	fs.IntVar(&o.data.keyLen, "key", memoryKeyLen, "key size in bytes")
	fs.IntVar(&o.data.valueLen, "value", memoryValueLen, "value size in bytes")
	fs.BoolVar(&o.data.ttl, "ttl", false, "give each key a TTL of several hours")
	fs.Uint64Var(&o.data.deletePercent, "delete", 0, "percent of the keys that are then deleted at random")
	fs.Uint64Var(&o.data.seed, "seed", 1, "random seed for values, TTLs and deletions")
	fs.BoolVar(&o.hashes, "hash", false, "store hashes of two fields: a short one, and one with the value")
	text := fs.String("text", "", "take the values from random places of this `file`, such as a JSON document")
	fs.IntVar(&o.limitMB, "maxmemory", 0, "`MB` at which the servers evict by LRU; -keys must exceed it")
	o.addRoundFlags(fs, 1)
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	var err error
	if o.subjects, err = parseSingleProcess(*subjects, subjectValkey, subjectNode+compressed); err != nil {
		return nil, err
	}
	switch {
	case o.rounds < 1 || o.limitMB < 0 || o.limitMB > maxLimitMB:
		return nil, fmt.Errorf("-rounds must be positive, and -maxmemory 0 to %d (%w)", maxLimitMB, errUsage)
	case o.hashes && o.data.ttl, o.limitMB > 0 && o.data.deletePercent > 0:
		return nil, fmt.Errorf("-hash cannot be combined with -ttl, nor -maxmemory with -delete (%w)", errUsage)
	case o.limitMB > 0:
		o.serverFlags = []string{"--maxmemory", strconv.Itoa(o.limitMB << 20), "--maxmemory-policy", policyLRU}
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
	if *text != "" {
		o.data.text, err = readValues(*text, o.data.valueLen)
	}
	return &o, err
}

const (
	maxLimitMB = 1 << 20
	maxText    = 64 << 20 // bytes that are read from the file of -text
)

// readValues returns the beginning of a file. If that is JSON, it removes the indentation, which would flatter
// compression.
func readValues(path string, valueLen int) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("-text: %w", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxText))
	if err != nil {
		return "", fmt.Errorf("-text: %w", err)
	}
	if compact := new(bytes.Buffer); json.Compact(compact, text) == nil {
		text = compact.Bytes()
	}
	if len(text) < valueLen {
		return "", fmt.Errorf("-text: %s has %d bytes, but a value has %d (%w)", path, len(text), valueLen, errUsage)
	}
	return string(text), nil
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
	t := &sheet{
		caption:  "Growth of resident memory for the keys that a server holds.",
		columns:  []column{{title: "bytes/key", places: 1, ratio: true}, {title: "keys/GB", ratio: true}},
		progress: stderr,
	}
	if o.limitMB > 0 {
		t.columns = append(t.columns, column{title: "growth/maxmemory", places: 2}, column{title: "at the peak", places: 2})
	}
	var all []footprint
	err := o.inRounds(ctx, stdout, func(dir string) error {
		for _, n := range o.sizes {
			for _, name := range o.subjects {
				f, err := measureMemory(ctx, o, dir, name, uint64(n), stderr)
				if err == nil {
					all = append(all, f)
					t.add(fmt.Sprint(n, " keys"), name, f.loaded.figures(o.limitMB)...)
				} else if skipMissing(stderr, err) != nil {
					return fmt.Errorf("%s: %w", name, err)
				}
			}
		}
		return nil
	}, t)
	if len(all) > 0 {
		printFootprints(stdout, &o.data, all)
	}
	return err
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
	if f.loaded, err = o.load(ctx, s, &d, func(uint64) bool { return true }); err != nil {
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
	if f.fresh, err = o.load(ctx, rest, &d, func(i uint64) bool { return !d.isDeleted(i) }); err != nil {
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
	keys, evicted   int64      // keys counts all that were written
	peak            int64      // highest RSS, in bytes
	empty, resident settledRSS // RSS before and after the keys were loaded
	used            int64      // growth of used_memory, in bytes
	took            time.Duration
	micros          float64 // server CPU time
}

func (l *fillResult) rate() float64     { return float64(l.keys) / l.took.Seconds() }
func (l *fillResult) cpuMicro() float64 { return l.micros / float64(l.keys) }

// held returns the number of keys that were not evicted.
func (l *fillResult) held() float64 { return float64(l.keys - l.evicted) }

// figures returns the cells of the summary. Those that refer to maxmemory come last.
func (l *fillResult) figures(limitMB int) []float64 {
	growth := l.resident.bytes - l.empty.bytes
	perKey := float64(growth) / l.held()
	return []float64{perKey, (1 << 30) / perKey, mb(growth) / float64(limitMB), mb(l.peak-l.empty.bytes) / float64(limitMB)}
}

type deleteResult struct {
	keys     int64
	resident settledRSS
}

// load sets the keys of d that pick accepts.
func (o *memoryOptions) load(ctx context.Context, s *subject, d *dataset, pick func(i uint64) bool) (l fillResult, err error) {
	if l.empty, err = s.settle(ctx); err != nil {
		return l, err
	}
	usedBefore, err := s.usedMemory(ctx)
	if err != nil {
		return l, err
	}
	write, reply := d.appendSet, "+OK\r\n"
	if o.hashes {
		write, reply = d.appendSession, ":2\r\n"
	}
	if l.micros, l.took, err = s.cpuDuring(func() (err error) {
		l.keys, err = send(ctx, addr(s.port), d.keys, reply, func(b []byte, i uint64) []byte {
			if pick(i) {
				return write(b, i)
			}
			return b
		})
		return err
	}); err != nil {
		return l, err
	}
	if l.resident, err = s.settle(ctx); err != nil {
		return l, err
	}
	usedAfter, err := s.usedMemory(ctx)
	l.used = usedAfter - usedBefore
	if o.limitMB == 0 {
		return l, errors.Join(err, s.expectKeys(ctx, l.keys))
	}
	return l, errors.Join(err, l.recordEviction(ctx, s))
}

func (l *fillResult) recordEviction(ctx context.Context, s *subject) error {
	held, err := query(ctx, s.port, "DBSIZE")
	if err != nil {
		return err
	}
	if l.evicted = l.keys - held.Int; l.evicted == 0 {
		return errors.New("no key was evicted; raise -keys or lower -maxmemory")
	}
	peaks, err := s.memory(residentPeak)
	if err == nil {
		l.peak = peaks[0]
	}
	return err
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
