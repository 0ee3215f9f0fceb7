package admin

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// clusterWideSections are the INFO arguments that cause a query to all nodes. A plain INFO does not, because health
// checks need it to work whatever state other nodes are in. Standalone mode is the exception: see statsOf.
var clusterWideSections = []string{"commandstats", "latencystats", "errorstats", "all", "everything"}

// infoQueriesPeers reports whether an INFO call names a section that is collected from all nodes.
func infoQueriesPeers(args [][]byte) bool {
	return slices.ContainsFunc(args[1:], func(arg []byte) bool {
		return slices.ContainsFunc(clusterWideSections, func(word string) bool { return is(arg, word) })
	})
}

// infoUsage returns the data for the commandstats, latencystats and errorstats sections.
func infoUsage(c *command.Ctx, s *stats.Snapshot) *stats.Usage {
	if infoQueriesPeers(c.Args) {
		return scopeOf(c).Usage()
	}
	return stats.UsageOf(c.Table, nil, nil, s.PerError)
}

func infoCommandStats(w *infoWriter, _ *command.Ctx, _ *stats.Snapshot) {
	w.title("Commandstats")
	for _, name := range slices.Sorted(maps.Keys(w.usage.Commands)) {
		n := w.usage.Commands[name]
		w.b = fmt.Appendf(w.b, "cmdstat_%s:calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d\r\n",
			name, n.Calls, n.Nanos/1000, n.Micros()/float64(max(n.Calls, 1)), n.Rejected, n.Failed)
	}
}

func infoErrorStats(w *infoWriter, _ *command.Ctx, _ *stats.Snapshot) {
	w.title("Errorstats")
	for _, prefix := range slices.Sorted(maps.Keys(w.usage.Errors)) {
		w.str("errorstat_"+prefix, "count="+strconv.FormatUint(w.usage.Errors[prefix], 10))
	}
}

func infoLatencyStats(w *infoWriter, c *command.Ctx, _ *stats.Snapshot) {
	w.title("Latencystats")
	set := scopeOf(c).SlowSettings()
	if !set.Tracking {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(w.usage.Commands)) {
		times := &w.usage.Commands[name].Times
		if times.Calls() == 0 {
			continue
		}
		var line []byte
		for i, p := range set.Percentiles {
			if i > 0 {
				line = append(line, ',')
			}
			line = fmt.Appendf(line, "p%s=%.3f", strconv.FormatFloat(p, 'f', -1, 64), float64(times.Percentile(p))/1e3)
		}
		w.str("latency_percentiles_usec_"+name, string(line))
	}
}
