package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ringcache/ringcache/server/command"
)

// errorCodes are the first words of the node's own errors. A script can begin an error with any word, even with a key, so all
// other words are counted together.
var errorCodes = []string{
	"BUSY", "BUSYGROUP", "BUSYKEY", "CLUSTERDOWN", "CROSSSLOT", "ERR", "EXECABORT", "INVALIDOBJ", "LOADING", "NOAUTH", "NOGROUP", "NOPROTO",
	"NOREPLICAS", "NOSCRIPT", "NOTBUSY", "OOM", "READONLY", "TRYAGAIN", "UNBLOCKED", "WRONGPASS", "WRONGTYPE",
}

func commandFamilies(table *command.Table) []family {
	each := func(name, help string, value func(*command.CommandCount) uint64) family {
		return counters(name, help, []string{"command"}, func(s *Snapshot, add adder) {
			for i := range s.PerCommand {
				if n := &s.PerCommand[i]; n.Calls > 0 || n.Rejected > 0 {
					add(float64(value(n)), table.At(i).FullName())
				}
			}
		})
	}
	return []family{
		each("commands_total", "Commands that this node has run.", func(n *command.CommandCount) uint64 { return n.Calls }),
		each("commands_failed_total", "Commands that ran and answered with an error.", func(n *command.CommandCount) uint64 { return n.Failed }),
		each("commands_rejected_total", "Commands that were refused before they ran.", func(n *command.CommandCount) uint64 { return n.Rejected }),
		counters("errors_total", "Error replies, by their first word.", []string{"code"}, errorSeries),
	}
}

// errorSeries also adds the codes that have not occurred. Prometheus could not see the first increase otherwise.
func errorSeries(s *Snapshot, add adder) {
	counts, other := make([]uint64, len(errorCodes)), uint64(0)
	for _, e := range s.PerError {
		if i := slices.Index(errorCodes, e.Prefix); i >= 0 {
			counts[i] += e.Count
		} else {
			other += e.Count
		}
	}
	for i, code := range errorCodes {
		add(float64(counts[i]), code)
	}
	add(float64(other), "other")
}

// fineBuckets is the last bucket of [command.Latencies] up to which all are shown: 64 microseconds. Few commands take longer.
// Above it every second bucket is shown, because each is one more series for each command.
const fineBuckets = 6

// collectDurations sends a histogram for each command that has run.
func (c *collector) collectDurations(s *Snapshot, ch chan<- prometheus.Metric) {
	for i := range min(len(s.Latency), len(s.PerCommand)) {
		counts := &s.Latency[i]
		if *counts == (command.Latencies{}) {
			continue
		}
		buckets, total := make(map[float64]uint64, len(counts)), uint64(0)
		for b, n := range counts {
			total += n
			if last := b == len(counts)-1; !last && (b <= fineBuckets || b%2 == 0) { // the last one has no upper bound
				buckets[float64(uint64(1)<<b)/1e6] = total
			}
		}
		if m, err := prometheus.NewConstHistogram(c.durations, total, s.PerCommand[i].Micros()/1e6, buckets, c.table.At(i).FullName()); err == nil {
			ch <- m
		}
	}
}
