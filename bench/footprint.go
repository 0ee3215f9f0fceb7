package main

import (
	"fmt"
	"io"
)

// footprint is the memory use of one subject at one key count.
type footprint struct {
	subject string
	keys    int64
	loaded  fillResult
	reduced deleteResult // after deletion; zero without -delete
	fresh   fillResult   // a fresh process with only the remaining keys
}

// overhead returns the resident bytes per key, excluding the key and value themselves.
func (f *footprint) overhead(d *dataset) float64 {
	return float64(f.loaded.resident.bytes-f.loaded.empty.bytes)/f.loaded.held() - float64(d.keyLen+d.valueLen)
}

// reportedOverhead is like overhead, but based on used_memory.
func (f *footprint) reportedOverhead(d *dataset) float64 {
	return float64(f.loaded.used)/f.loaded.held() - float64(d.keyLen+d.valueLen)
}

// ratio returns the RSS after deletion, relative to a fresh process with the same keys.
func (f *footprint) ratio() float64 {
	return float64(f.reduced.resident.bytes) / float64(f.fresh.resident.bytes)
}

// growthRatio is like ratio, but excludes the RSS of the empty processes.
func (f *footprint) growthRatio() float64 {
	return float64(f.reduced.resident.bytes-f.loaded.empty.bytes) / float64(f.fresh.resident.bytes-f.fresh.empty.bytes)
}

func mb(bytes int64) float64 { return float64(bytes) / (1 << 20) }

func printFootprints(w io.Writer, d *dataset, all []footprint) {
	expiry := "without expiry"
	if d.ttl {
		expiry = "with an expiry"
	}
	fmt.Fprintf(w, "%d-byte keys, %d-byte values, %s; one process per row; MB of 2^20 bytes\n\n", d.keyLen, d.valueLen, expiry)
	fmt.Fprintln(w, "| subject | keys | resident MB | before MB | overhead bytes/key | by used_memory | SET/s | "+
		"CPU µs/SET | steady after |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|")
	for i := range all {
		f := &all[i]
		fmt.Fprintf(w, "| %s | %d | %.1f | %.1f | %.1f | %.1f | %.0f | %.2f | %v |\n", f.subject, f.keys, mb(f.loaded.resident.bytes),
			mb(f.loaded.empty.bytes), f.overhead(d), f.reportedOverhead(d), f.loaded.rate(), f.loaded.cpuMicro(), f.loaded.resident)
	}
	if d.deletePercent == 0 {
		return
	}
	fmt.Fprintf(w, "\n%d%% of the keys deleted at random, compared with a fresh process with the rest\n\n", d.deletePercent)
	fmt.Fprintln(w, "| subject | keys left | resident MB | fresh MB | ratio | ratio without the empty process | steady after |")
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|")
	for i := range all {
		f := &all[i]
		fmt.Fprintf(w, "| %s | %d | %.1f | %.1f | %.2f | %s | %v |\n", f.subject, f.reduced.keys, mb(f.reduced.resident.bytes),
			mb(f.fresh.resident.bytes), f.ratio(), formatCell(f.growthRatio(), 2), f.reduced.resident)
	}
}
