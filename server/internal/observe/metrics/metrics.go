// Package metrics shows the figures of one node to Prometheus.
//
// It counts nothing itself. A scrape reads what the node counts for INFO and CLUSTER STATUS, so requests cost no more
// because of it, and an idle node does nothing. A scrape asks no other node.
//
// No label has text that a client has chosen. The values of labels are the names of commands, known error codes, numbers of
// databases, and the ids, addresses and zones of nodes.
package metrics

import (
	"bufio"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	prefix     = "ringcache_"    // of each name
	maxScrapes = 4               // that run at the same time
	maxWait    = 5 * time.Second // of a further scrape, until it gets status 503
	writeBytes = 32 << 10        // that are sent at a time
)

// Snapshot is a node at one moment.
type Snapshot struct {
	stats.Snapshot
	Self    client.NodeStatus // at least its id, address and zone
	Cluster *client.Status    // as this node knows it
	Serving bool
}

// handler answers scrapes. It never changes.
type handler struct {
	read     func() *Snapshot
	process  *prometheus.Registry // the metrics that all programs in Go have
	families []family
	descs    []*prometheus.Desc // of the families
	commands commandWriter
	places   chan struct{} // has an element for each scrape that runs
}

// Handler answers scrapes in Prometheus's text format. It calls read once for each. It does not compress, which would take more
// processor time than the rest of a scrape.
func Handler(table *command.Table, read func() *Snapshot) http.Handler {
	h := &handler{read: read, process: prometheus.NewRegistry(), commands: newCommandWriter(table), places: make(chan struct{}, maxScrapes)}
	h.process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	h.families = slices.Concat(nodeFamilies(), clientFamilies(), memoryFamilies(), errorFamilies(), replicationFamilies(), clusterFamilies())
	for _, f := range h.families {
		h.descs = append(h.descs, prometheus.NewDesc(prefix+f.name, f.help, f.labels, nil))
	}
	return h
}

// ServeHTTP answers one scrape. A series that is not valid is left out, and the others are still shown.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	select {
	case h.places <- struct{}{}:
		defer func() { <-h.places }()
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

// is turns a truth into the value of a gauge.
func is(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func seconds(millis int64) float64 { return float64(millis) / 1e3 }

// collector is the families at one moment, as a prometheus.Collector.
type collector struct {
	*handler
	snapshot *Snapshot
}

// Describe describes nothing, which tells the registry to take whatever Collect sends.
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
