// Package metrics exports one node's statistics to Prometheus.
//
// A scrape reads the counters kept for INFO and CLUSTER STATUS and contacts no other node, so the package adds no cost
// to requests or to an idle node. Labels must not contain client-chosen text: they hold only command names, known error
// codes, database numbers, and node IDs, addresses and zones.
package metrics

import (
	"bufio"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	prefix     = "ringcache_"
	maxScrapes = 4               // most scrapes served at once
	maxWait    = 5 * time.Second // how long an excess scrape queues before it gets status 503
	writeBytes = 32 << 10        // output buffer size
)

// Snapshot is the input of one scrape.
type Snapshot struct {
	stats.Snapshot
	Self    client.NodeStatus // at least ID, Addr and Zone are set
	Cluster *client.Status    // this node's view of the cluster
	Serving bool
}

// handler serves scrapes. It is immutable.
type handler struct {
	read     func() *Snapshot
	process  *prometheus.Registry // standard Go runtime and process metrics
	families []family
	descs    []*prometheus.Desc // parallel to families
	commands commandWriter
	sem      chan struct{} // limits concurrent scrapes
}

// Handler serves the Prometheus text format, calling read for each scrape. It does not compress, which would take more
// CPU time than the rest of the scrape.
func Handler(table *command.Table, read func() *Snapshot) http.Handler {
	h := &handler{read: read, process: prometheus.NewRegistry(), commands: newCommandWriter(table), sem: make(chan struct{}, maxScrapes)}
	h.process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	for _, g := range groups() {
		h.families = append(h.families, g.families...)
	}
	for _, f := range h.families {
		h.descs = append(h.descs, prometheus.NewDesc(prefix+f.name, f.help, f.labels, nil))
	}
	return h
}

// ServeHTTP serves one scrape, skipping invalid series.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case h.sem <- struct{}{}:
		defer func() { <-h.sem }()
	case <-time.After(maxWait):
		http.Error(w, "too many scrapes at a time", http.StatusServiceUnavailable)
		return
	case <-r.Context().Done():
		return
	}
	s, node := h.read(), prometheus.NewRegistry()
	node.MustRegister(collector{h, s})
	w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
	out := bufio.NewWriterSize(w, writeBytes)
	for _, registry := range []*prometheus.Registry{h.process, node} {
		families, _ := registry.Gather()
		for _, f := range families {
			_, _ = expfmt.MetricFamilyToText(out, f) // like all writes here, it fails only if the client has gone
		}
	}
	h.commands.write(out, s)
	_ = out.Flush()
}

// group is a section of the metrics reference.
type group struct {
	title    string
	families []family
}

// groups returns all metrics except those of [commandWriter].
func groups() []group {
	return []group{
		{"Errors", errorFamilies()},
		{"Memory and keys", memoryFamilies()},
		{"Hit-rate forecast", forecastFamilies()},
		{"Clients and network", clientFamilies()},
		{"TLS", tlsFamilies()},
		{"Node", nodeFamilies()},
		{"Replication", replicationFamilies()},
		{"Persistence", journalFamilies()},
		{"Cluster", clusterFamilies()},
	}
}

// family is a metric with all its series.
type family struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
	series     func(s *Snapshot, add adder)
}

// adder adds a series, with a value for each label of its family.
type adder func(value float64, labels ...string)

type number interface {
	~int | ~int64 | ~uint64 | ~float64
}

func gauge[N number](name, help string, value func(*Snapshot) N) family {
	return gauges(name, help, nil, func(s *Snapshot, add adder) { add(float64(value(s))) })
}

func counter[N number](name, help string, value func(*Snapshot) N) family {
	return counters(name, help, nil, func(s *Snapshot, add adder) { add(float64(value(s))) })
}

func gauges(name, help string, labels []string, series func(*Snapshot, adder)) family {
	return family{name, help, prometheus.GaugeValue, labels, series}
}

func counters(name, help string, labels []string, series func(*Snapshot, adder)) family {
	return family{name, help, prometheus.CounterValue, labels, series}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func seconds(millis int64) float64 { return float64(millis) / 1e3 }

// collector adapts a Snapshot to prometheus.Collector.
type collector struct {
	*handler
	snapshot *Snapshot
}

// Describe sends nothing, which makes this an unchecked collector.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect sends all series.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	for i, f := range c.families {
		f.series(c.snapshot, func(value float64, labels ...string) {
			if m, err := prometheus.NewConstMetric(c.descs[i], f.kind, value, labels...); err == nil {
				ch <- m
			}
		})
	}
}
