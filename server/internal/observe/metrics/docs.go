package metrics

import (
	"fmt"
	"strings"
)

//go:generate go test -run ^TestDocsAreCurrent$ . -update

const docsHead = "# Metrics\n\n" +
	"<!-- Generated from server/internal/observe/metrics by `make docs`. Do not edit. -->\n\n" +
	"Each node exports these metrics at `/metrics` on its `--http-port`, along with the standard `process_` and `go_` metrics.\n" +
	"[Monitoring](../howto/monitor.md) shows how to set up Prometheus and Grafana.\n\n" +
	"- The metrics under [Cluster](#cluster) describe the whole cluster as one node sees it. Do not sum them over nodes.\n" +
	"- A command with keys counts on their primary. Its series appear when it is first used on that node.\n" +
	"- Latency buckets double from 1 µs to 64 µs, then quadruple up to 17 s. They need `latency-tracking yes`, the default.\n" +
	"- No label contains text chosen by a client.\n" +
	"- `CONFIG RESETSTAT` resets the counters, except the journal's. Prometheus treats that like a restart.\n"

// Docs returns the text of docs/reference/metrics.md.
func Docs() string {
	var b strings.Builder
	section := func(title string) {
		fmt.Fprintf(&b, "\n## %s\n\n| name | type | labels | help |\n|---|---|---|---|\n", title)
	}
	row := func(name, kind, help string, labels ...string) {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", prefix+name, kind, strings.Join(labels, ", "), help)
	}
	section("Commands")
	for _, m := range commandCounters {
		row(m.name, "counter", m.help, "command")
	}
	row(durationName, "histogram", durationHelp, "command")
	for _, g := range groups() {
		section(g.title)
		for _, f := range g.families {
			row(f.name, strings.ToLower(f.kind.ToDTO().String()), f.help, f.labels...)
		}
	}
	return docsHead + b.String()
}
