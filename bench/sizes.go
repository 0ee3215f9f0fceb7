package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/bench/chart"
)

const (
	maxSizesDataMB = 4 << 10 // memcached must hold it without evicting
	maxSpread      = 90      // percent
)

type sizesOptions struct {
	cacheOptions
	sizes                  []int // mean value sizes in bytes, ascending
	dataMB, spread, atOnce int
}

func parseSizes(args []string, stderr io.Writer) (*sizesOptions, error) {
	var o sizesOptions
	fs := newFlagSet("bench sizes", stderr)
	sizes := fs.String("size", "100,200,500,1000,2000,5000,10000,20000,50000,100000,200000,500000,1000000",
		"mean value sizes in bytes, comma-separated")
	fs.IntVar(&o.dataMB, "data", 256, "MB of keys and values that each server gets")
	fs.IntVar(&o.spread, "spread", 20, "percent by which values differ from the mean, so that no allocator's size class fits by luck")
	fs.IntVar(&o.atOnce, "servers", 12, "number of servers that run at once")
	o.addFlags(fs)
	err := parseFlags(fs, args)
	if err != nil {
		return nil, err
	}
	if o.sizes, err = parseCounts("size", *sizes); err != nil {
		return nil, err
	}
	o.sizes = slices.Compact(slices.Sorted(slices.Values(o.sizes)))
	switch {
	case slices.Max(o.sizes) > maxValue:
		return nil, fmt.Errorf("-size must be at most %d bytes (%w)", maxValue, errUsage)
	case o.dataMB < 1 || o.dataMB > maxSizesDataMB:
		return nil, fmt.Errorf("-data must be 1 to %d MB (%w)", maxSizesDataMB, errUsage)
	case o.spread < 0 || o.spread > maxSpread:
		return nil, fmt.Errorf("-spread must be 0 to %d percent (%w)", maxSpread, errUsage)
	case o.atOnce < 1 || o.atOnce > maxReplayServers:
		return nil, fmt.Errorf("-servers must be 1 to %d (%w)", maxReplayServers, errUsage)
	}
	return &o, nil
}

// sizeResult is the memory of one server at one value size.
type sizeResult struct {
	keys, data  int64 // data is the bytes of keys and values
	empty, full settledRSS
}

// ratio returns the growth of resident memory per byte of data.
func (r *sizeResult) ratio() float64 { return float64(r.full.bytes-r.empty.bytes) / float64(r.data) }

// runSizes loads the same amount of data into a fresh process of each server, at each value size.
func runSizes(ctx context.Context, o *sizesOptions, stdout, stderr io.Writer) error {
	dir, err := o.prepare(ctx)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	fmt.Fprintf(stderr, "loading %d MB into each of %d processes\n", o.dataMB, len(o.sizes)*len(o.servers))
	results := make([]sizeResult, len(o.sizes)*len(o.servers))
	if err := inParallel(ctx, len(results), o.atOnce, func(ctx context.Context, i int) (err error) {
		size, server := o.sizes[i/len(o.servers)], o.servers[i%len(o.servers)]
		if results[i], err = o.measure(ctx, dir, server, size); err != nil {
			return fmt.Errorf("%s with values of %d bytes: %w", server, size, err)
		}
		return nil
	}); err != nil {
		return err
	}
	return o.report(stdout, slices.Collect(slices.Chunk(results, len(o.servers))))
}

// valueLen returns the size of key i's value. Sizes are uniform around mean.
func (o *sizesOptions) valueLen(mean int, i uint64) int {
	most := mean * o.spread / 100
	return mean - most + int(mix(i)%uint64(2*most+1))
}

func (o *sizesOptions) measure(ctx context.Context, dir, server string, mean int) (r sizeResult, err error) {
	for ; r.data < int64(o.dataMB)<<20; r.keys++ {
		r.data += int64(cacheKeyLen + o.valueLen(mean, uint64(r.keys)))
	}
	s, err := o.startCache(ctx, dir, cacheConfig{server: server})
	if err != nil {
		return r, err
	}
	defer s.stop()
	if r.empty, err = s.settle(ctx); err != nil {
		return r, err
	}
	if _, err := send(ctx, addr(s.port), uint64(r.keys), s.setReply(), func(b []byte, i uint64) []byte {
		return s.appendSet(b, i, o.valueLen(mean, i))
	}); err != nil {
		return r, err
	}
	if r.full, err = s.settle(ctx); err != nil || s.memcached {
		return r, err
	}
	return r, s.expectKeys(ctx, r.keys)
}

// report prints and writes the results, which are indexed by size and server.
func (o *sizesOptions) report(stdout io.Writer, results [][]sizeResult) error {
	c := chart.Curves{
		Title: "Memory against value size",
		Note: fmt.Sprintf("Growth of resident memory for %d MB of %d-byte keys and their values, whose sizes vary by ±%d%%. Lower is better.",
			o.dataMB, cacheKeyLen, o.spread),
	}
	head := []string{"value size"}
	for _, server := range o.servers {
		head = append(head, serverTitles[server])
		c.Series = append(c.Series, chart.Series{Name: serverTitles[server], Color: slices.Index(cacheServers, server)})
	}
	fmt.Fprint(stdout, "\nGrowth of resident memory per byte of keys and values\n\n")
	printHead(stdout, head)
	rows := [][]string{{"server", "version", "value_bytes", "keys", "data_mb", "empty_mb", "resident_mb", "growth_per_byte", "steady"}}
	curves := make([][]chart.Point, len(o.servers))
	for i, size := range o.sizes {
		row := []string{decimalBytes(float64(size))}
		for k, server := range o.servers {
			r := &results[i][k]
			row = append(row, formatCell(r.ratio(), 2))
			curves[k] = append(curves[k], chart.Point{X: float64(size), Y: max(0, 100*(r.ratio()-1))})
			rows = append(rows, []string{
				serverTitles[server], o.versions[server], strconv.Itoa(size), strconv.FormatInt(r.keys, 10), formatCell(mb(r.data), 1),
				formatCell(mb(r.empty.bytes), 1), formatCell(mb(r.full.bytes), 1), formatCell(r.ratio(), 3), strconv.FormatBool(r.full.steady),
			})
		}
		printRow(stdout, row)
	}
	c.Rows = [][]chart.Plot{{{
		Title: "Overhead", XUnit: "mean value size", YUnit: "% of the data's size", Ticks: chart.LogTicks(curves, 10, decimalBytes), Curves: curves,
	}}}
	return o.writeResults(stdout, "value-sizes", rows, c.SVG())
}

// decimalBytes formats a size in powers of 1000.
func decimalBytes(n float64) string {
	switch {
	case n >= 1e6:
		return chart.Number(n/1e6) + " MB"
	case n >= 1e3:
		return chart.Number(n/1e3) + " kB"
	}
	return chart.Number(n) + " B"
}
