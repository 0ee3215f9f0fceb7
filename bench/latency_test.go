package main

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/bench/load"
)

func TestPipelinesKeepTheirConnection(t *testing.T) {
	p := asPipelines(load.Options{Conns: 3, Request: func(b []byte, i uint64) []byte { return fmt.Appendf(b, "%d ", i) }}, 2)
	for i, want := range []string{"0 3 ", "1 4 ", "2 5 ", "6 9 "} {
		if got := string(p.Request(nil, uint64(i))); got != want {
			t.Errorf("pipeline %d has requests %q, want %q", i, got, want)
		}
	}
	rd := bufio.NewReader(strings.NewReader("-ERR first\r\n+OK\r\n+OK\r\n"))
	if message, err := p.Reply(rd); message != "ERR first" || err != nil {
		t.Errorf("a pipeline with an error gave %q, %v", message, err)
	}
	if _, err := p.Reply(rd); err != io.EOF {
		t.Errorf("half a pipeline gave %v", err)
	}
}

func TestOfferedRateFollowsSlowestSubject(t *testing.T) {
	r, p := results{runInfo: runInfo{LoadPercent: 25}}, byOwnDriver(pipelined)[0]
	for name, ops := range map[string]float64{subjectNode: 1000, subjectRedis: 800, subjectValkey: 600, subjectMemcached: 2000} {
		r.add(cell{name, p}, metricOps, ops)
	}
	if a, b := r.offeredRate(&suite[0], p), r.offeredRate(&suite[1], p); a != 150 || b != 250 {
		t.Errorf("offered %v against Valkey and %v against memcached, want 150 and 250", a, b)
	}
}

func TestLatencySelectsRows(t *testing.T) {
	for args, want := range map[string]int{"": 32, "-rounds 1 -threads 2": 32, "-run 16KB": 6, "-run ^memcached.GET": 1, "-rate 5": 0, "-tls": 0} {
		o, err := parseLatency(strings.Fields(args), io.Discard)
		must(t, err)
		got := 0
		for _, c := range o.rows {
			got += len(c.points)
		}
		if got != want {
			t.Errorf("%q selects %d rows of the suite, want %d", args, got, want)
		}
	}
}
