// Package metrics shows the figures of one node to Prometheus.
//
// It counts nothing itself. A scrape reads what the node counts for INFO and CLUSTER STATUS, so requests cost no more
// because of it, and an idle node does nothing. A scrape asks no other node.
//
// No label has text that a client has chosen. The values of labels are the names of commands, known error codes, numbers of
// databases, and the ids, addresses and zones of nodes.
package metrics

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/command"
)

// maxScrapes bounds the scrapes that run at the same time. Further ones get status 503.
const maxScrapes = 4

// Snapshot is a node at one moment.
type Snapshot struct {
	command.Stats
	Self    client.NodeStatus // at least its id, address and zone
	Cluster *client.Status    // as this node knows it
	Serving bool
}

// Handler answers scrapes. It calls read once for each.
func Handler(table *command.Table, read func() *Snapshot) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), newCollector(table, read))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: maxScrapes,
		ErrorHandling:       promhttp.ContinueOnError,
		DisableCompression:  true, // it would take as much processor time as the rest of a scrape
	})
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

func describe(name, help string, labels []string) *prometheus.Desc {
	return prometheus.NewDesc("ringcache_"+name, help, labels, nil)
}

// collector implements prometheus.Collector. It never changes.
type collector struct {
	table     *command.Table
	read      func() *Snapshot
	families  []family
	descs     []*prometheus.Desc // of the families
	durations *prometheus.Desc
}

func newCollector(table *command.Table, read func() *Snapshot) *collector {
	c := &collector{table: table, read: read}
	c.durations = describe("command_duration_seconds", "How long commands ran on this node, without the time on the network and the wait for replicas.", []string{"command"})
	for _, list := range [][]family{nodeFamilies(), clientFamilies(), memoryFamilies(), commandFamilies(table), replicationFamilies(), clusterFamilies()} {
		for _, f := range list {
			c.families, c.descs = append(c.families, f), append(c.descs, describe(f.name, f.help, f.labels))
		}
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.durations
	for _, d := range c.descs {
		ch <- d
	}
}

// Collect implements prometheus.Collector. A series whose labels are not valid is left out, and the others are still shown.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	s := c.read()
	for i, f := range c.families {
		f.series(s, func(value float64, labels ...string) {
			if m, err := prometheus.NewConstMetric(c.descs[i], f.kind, value, labels...); err == nil {
				ch <- m
			}
		})
	}
	c.collectDurations(s, ch)
}
