package main

import (
	"fmt"
	"io"
	"math"
	"strings"
)

// target is a performance goal, as ratios to a competitor in the same round.
type target struct {
	subject, peer string
	depth         int
	get, set      float64 // minimum throughput ratio
	p99           float64 // maximum p99 latency ratio; 0 for no limit
}

var targets = []target{
	{subject: subjectNode, peer: subjectRedis, depth: 1, get: 1, set: 1, p99: 1.2},
	{subject: subjectNode, peer: subjectRedis, depth: 16, get: 1.5, set: 1.5},
	{subject: subjectNode, peer: subjectRedis, depth: 64, get: 2, set: 2},
	{subject: subjectCluster, peer: subjectProxy, depth: 1, get: 1.3, set: 1},
	{subject: subjectCluster, peer: subjectProxy, depth: 16, get: 3, set: 1.8},
	{subject: subjectCluster, peer: subjectProxy, depth: 64, get: 6, set: 3},
	{subject: subjectAware, peer: subjectRedisCluster, depth: 1, get: 1.2, set: 1.2},
	{subject: subjectAware, peer: subjectRedisCluster, depth: 16, get: 1.2, set: 1.2},
	{subject: subjectAware, peer: subjectRedisCluster, depth: 64, get: 1.2, set: 1.2},
}

const (
	targetClients = 50
	targetSize    = 32
	targetCPU     = 1.0  // maximum ratio of CPU time per request
	targetBytes   = 0.25 // maximum ratio of per-key overhead to redis-server's
)

type verdict struct {
	missed []string // metrics that miss their target
}

// check formats a ratio with its bound, and records a miss.
func (v *verdict) check(name string, ratio, bound float64, atLeast bool) string {
	sign := "≤"
	if atLeast {
		sign = "≥"
	}
	if reached := atLeast && ratio >= bound || !atLeast && ratio <= bound; !reached { // NaN counts as a miss
		v.missed = append(v.missed, name)
	}
	return fmt.Sprintf("%.2f (%s %.2f)", ratio, sign, bound)
}

func (v *verdict) String() string {
	if len(v.missed) == 0 {
		return "met"
	}
	return "missed: " + strings.Join(v.missed, ", ")
}

// writeTargets prints the rows of targets whose cells were measured.
func (r *speedTables) writeTargets(w io.Writer) {
	var rows strings.Builder
	for _, goal := range targets {
		for _, test := range []string{"get", "set"} {
			p := point{driverRedis, test, goal.depth, targetSize, targetClients}
			is, peer := cell{goal.subject, p}, cell{goal.peer, p}
			if math.IsNaN(r.table.ratio(is, peer, rps)) {
				continue
			}
			var v verdict
			wanted := goal.get
			if test == "set" {
				wanted = goal.set
			}
			requests := v.check("ops/s", r.table.ratio(is, peer, rps), wanted, true)
			late := fmt.Sprintf("%.2f", r.table.ratio(is, peer, p99))
			if goal.p99 > 0 {
				late = v.check("p99", r.table.ratio(is, peer, p99), goal.p99, false)
			}
			fmt.Fprintf(&rows, "| %s | %s | %s | %d | %s | %s | %s | %s |\n", goal.subject, goal.peer, strings.ToUpper(test), goal.depth, requests, late,
				v.check("CPU", r.table.ratio(is, peer, cpu), targetCPU, false), &v)
		}
	}
	if rows.Len() > 0 {
		fmt.Fprintf(w, "## Targets\n\nMedians of the per-round ratios to the peer; %d clients, values of %d bytes.\n\n", targetClients, targetSize)
		fmt.Fprintf(w, "| subject | compared with | test | P | ops/s | p99 | CPU/request | |\n|---|---|---|---|---|---|---|---|\n%s\n", &rows)
	}
	node, redis := r.bytes[subjectNode], r.bytes[subjectRedis]
	if node > 0 && redis > 0 {
		var v verdict
		fmt.Fprintf(w, "Memory overhead of %s, relative to %s: %s, %s.\n\n", subjectNode, subjectRedis,
			v.check("bytes/key", node/redis, targetBytes, false), &v)
	}
}
