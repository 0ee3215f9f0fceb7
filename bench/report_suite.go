package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Tests that only the report runs.
const (
	testPublish  = "publish" // clients is the number of subscribers
	testMemory   = "memory"
	testFailover = "failover"
)

const (
	smallValue  = 32       // bytes
	largeValue  = 16 << 10 // bytes
	fewClients  = 50
	manyClients = 1000

	subjectApart = subjectCluster + noColocate
)

// comparison is one table of the report: a ringcache setup and its peers under the same workloads.
type comparison struct {
	name   string // for bench latency -run, and in results.csv
	setup  string // describes ours in sentences
	chart  string // file name; "" = no chart
	ours   string
	peers  []string
	points []point
}

func workloads(depth, size, clients int, tests ...string) (points []point) {
	for _, test := range tests {
		driver := driverRedis
		if isOwn(test) || test == testPublish {
			driver = driverOwn
		}
		points = append(points, point{driver, test, depth, size, clients})
	}
	return points
}

// byOwnDriver returns the same workloads for bench/load, whose pipelines take less CPU time than redis-benchmark's.
func byOwnDriver(points []point) []point {
	points = slices.Clone(points)
	for i := range points {
		points[i].driver = driverOwn
	}
	return points
}

var (
	unpipelined = workloads(1, smallValue, fewClients, "get", "set")
	pipelined   = workloads(16, smallValue, fewClients, "get", "set")
	deep        = workloads(64, smallValue, fewClients, "get", "set")
	largeValues = workloads(16, largeValue, fewClients, "get", "set")
	singleSlot  = workloads(16, smallValue, fewClients, testMulti, testScript)

	memoryPoint   = point{driver: driverOwn, test: testMemory, size: memoryValueLen}
	failoverPoint = point{driverOwn, testFailover, 1, smallValue, fewClients}

	memorySubjects = []string{subjectNode, subjectRedis, subjectValkey, subjectMemcached}
)

// suite defines what the report measures and shows. report.tmpl and view refer to the comparisons by index.
var suite = []comparison{
	{"one-node", "one node", "one-node.svg", subjectNode, []string{subjectRedis, subjectValkey}, slices.Concat(
		unpipelined, byOwnDriver(pipelined), byOwnDriver(deep), largeValues, singleSlot)},
	{"memcached", "one node", "", subjectNode, []string{subjectMemcached}, byOwnDriver(pipelined)},
	{"forwarding", "three nodes, forwarding", "forwarding.svg", subjectCluster, []string{subjectProxy}, slices.Concat(unpipelined, pipelined, deep, largeValues)},
	{"cluster-aware", "three nodes, cluster-aware", "cluster-aware.svg", subjectAware, []string{subjectRedisCluster}, slices.Concat(
		unpipelined, pipelined, workloads(16, smallValue, manyClients, "get", "set"), largeValues)},
	{"transactions", "three nodes", "transactions.svg", subjectApart, []string{subjectRedis}, slices.Concat(
		singleSlot, workloads(1, smallValue, fewClients, testCrossSlot), workloads(16, smallValue, fewClients, testCrossSlot),
		workloads(1, smallValue, 1, testPublish), workloads(1, smallValue, 100, testPublish))},
}

// reportSubjects is the order within a round. Subjects that are compared run close together in time.
var reportSubjects = []string{
	subjectApart, subjectRedis, subjectNode, subjectValkey, subjectMemcached, subjectProxy, subjectCluster, subjectRedisCluster, subjectAware,
}

func (c *comparison) subjects() []string { return append([]string{c.ours}, c.peers...) }

// suitePoints returns a subject's workloads, ordered by value size to save refills.
func suitePoints(subject string) (points []point) {
	for _, c := range suite {
		for _, p := range c.points {
			if slices.Contains(c.subjects(), subject) && !slices.Contains(points, p) {
				points = append(points, p)
			}
		}
	}
	slices.SortStableFunc(points, byValueSize)
	return points
}

func byValueSize(a, b point) int { return cmp.Compare(a.size, b.size) }

// productName returns the name of a subject for readers of the report.
func productName(subject string) string {
	return cmp.Or(map[string]string{
		subjectRedis: "Redis", subjectValkey: "Valkey", subjectMemcached: "memcached", subjectProxy: "twemproxy",
		subjectRedisCluster: "Redis Cluster",
	}[subject], "ringcache")
}

// label names a workload by what differs from the defaults, such as "SET P16 16KB".
func (p *point) label() string {
	if p.test == testPublish {
		return fmt.Sprintf("PUBLISH, fan-out %d", p.clients)
	}
	text := cmp.Or(map[string]string{testScript: "EVAL", testCrossSlot: "cross-slot MULTI"}[p.test], strings.ToUpper(p.test))
	if p.depth > 1 {
		text += fmt.Sprintf(" P%d", p.depth)
	}
	if p.size%1024 == 0 {
		text += fmt.Sprintf(" %dKB", p.size/1024)
	} else if p.size != smallValue {
		text += fmt.Sprintf(" %dB", p.size)
	}
	if p.clients != fewClients && p.test != testMemory {
		text += fmt.Sprintf(", %d clients", p.clients)
	}
	return text
}
