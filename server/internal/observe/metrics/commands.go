package metrics

import (
	"bufio"
	"fmt"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// All buckets of [stats.Latencies] up to fineBuckets (64 µs) are exported. Few commands take longer, so above that only
// every second bucket is, which saves series.
const fineBuckets = 6

// commandWriter formats the up to 6,000 per-command series by hand, because the Prometheus library takes 12 ms for
// them. Their only text is command names, which need no escaping.
type commandWriter struct {
	labels []string                     // label text by command index, such as `{command="get"`
	bounds [stats.LatencyBuckets]string // label text by bucket, such as `,le="1e-06"`; "" = not exported
}

func newCommandWriter(table *command.Table) (c commandWriter) {
	for i := range table.Len() {
		c.labels = append(c.labels, `{command="`+table.At(i).FullName()+`"`)
	}
	for b := range c.bounds {
		if b <= fineBuckets || b%2 == 0 {
			c.bounds[b] = fmt.Sprintf(`,le="%g"`, float64(uint64(1)<<b)/1e6)
		}
	}
	c.bounds[len(c.bounds)-1] = `,le="+Inf"`
	return c
}

// commandCounters are the counters with a series per command.
var commandCounters = []struct {
	name, help string
	value      func(*stats.CommandCount) uint64
}{
	{"commands_total", "Commands executed on this node.", func(n *stats.CommandCount) uint64 { return n.Calls }},
	{"commands_failed_total", "Commands that were executed and returned an error.", func(n *stats.CommandCount) uint64 { return n.Failed }},
	{"commands_rejected_total", "Commands rejected before execution.", func(n *stats.CommandCount) uint64 { return n.Rejected }},
}

// The latency histogram.
const (
	durationName = "command_duration_seconds"
	durationHelp = "Command execution time on this node, excluding the network and the wait for replicas."
)

// write writes the series of each command that has been used.
func (c *commandWriter) write(out *bufio.Writer, s *Snapshot) {
	for _, m := range commandCounters {
		writeHead(out, m.name, "counter", m.help)
		for i := range s.PerCommand {
			if n := &s.PerCommand[i]; n.Calls > 0 || n.Rejected > 0 {
				writeCount(out, m.name, c.labels[i], "", m.value(n))
			}
		}
	}

	writeHead(out, durationName, "histogram", durationHelp)
	for i := range min(len(s.Latency), len(s.PerCommand)) {
		if s.Latency[i] == (stats.Latencies{}) {
			continue
		}
		total := uint64(0)
		for b, n := range &s.Latency[i] {
			if total += n; c.bounds[b] != "" {
				writeCount(out, durationName+"_bucket", c.labels[i], c.bounds[b], total)
			}
		}
		fmt.Fprintf(out, "%s_sum%s} %g\n", prefix+durationName, c.labels[i], s.PerCommand[i].Micros()/1e6)
		writeCount(out, durationName+"_count", c.labels[i], "", total)
	}
}

func writeHead(out *bufio.Writer, name, kind, help string) {
	fmt.Fprintf(out, "# HELP %[1]s %s\n# TYPE %[1]s %[3]s\n", prefix+name, help, kind)
}

func writeCount(out *bufio.Writer, name, label, bound string, n uint64) {
	line := out.AvailableBuffer()
	for _, part := range [...]string{prefix, name, label, bound, "} "} {
		line = append(line, part...)
	}
	_, _ = out.Write(append(strconv.AppendUint(line, n, 10), '\n'))
}
