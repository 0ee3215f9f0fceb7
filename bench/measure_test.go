package main

import (
	"math"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const printed = `WARNING: something
GET: rps=0.0 (overall: 0.0) avg_msec=-nan (overall: -nan)` + "\r" + `====== GET ======
  100000 requests completed in 0.21 seconds

Latency by percentile distribution:
0.000% <= 0.447 milliseconds (cumulative count 48)
99.805% <= 2.903 milliseconds (cumulative count 99808)
99.902% <= 3.023 milliseconds (cumulative count 99904)
100.000% <= 3.151 milliseconds (cumulative count 100000)

Cumulative distribution of latencies:
99.968% <= 9.103 milliseconds (cumulative count 99968)

Summary:
  throughput summary: 467289.72 requests per second
  latency summary (msec):
          avg       min       p50       p95       p99       max
        1.157     0.440     1.151     1.775     2.463     3.151

`

func TestParseBenchmark(t *testing.T) {
	m, err := parseBenchmark(printed)
	if want := (measurement{rps: 467289.72, p50Milli: 1.151, p99Milli: 2.463, p999Milli: 3.023}); err != nil || m != want {
		t.Fatalf("%+v, %v", m, err)
	}
	for _, bad := range []string{
		"", "Could not connect", strings.ReplaceAll(printed, "99.902%", "99.8%")[:600], strings.ReplaceAll(printed, "467289.72", "many"),
		strings.ReplaceAll(printed, "1.151  ", "x  "), strings.ReplaceAll(printed, "max\n", "most\n"),
	} {
		if m, err := parseBenchmark(bad); err == nil {
			t.Errorf("%q gave %+v", bad, m)
		}
	}
}

// With several threads, the rate comes from the last progress line, and is unknown without one.
func TestParseClusterRate(t *testing.T) {
	lines := "GET: rps=0.0 (overall: 0.0) avg_msec=-nan (overall: -nan)\rGET: rps=9.0 (overall: 500000.0) avg_msec=0.9 (overall: 0.9)\r"
	threads := "  multi-thread: yes\n  threads: 3\n"
	for text, want := range map[string]float64{
		lines + threads + printed: 500000, threads + printed: math.NaN(), lines + printed: 467289.72,
		"GET: rps=4.0 (overall: 1000.0)\r" + threads + printed: math.NaN(),
	} {
		if m, err := parseBenchmark(text); err != nil || m.rps != want && !(math.IsNaN(m.rps) && math.IsNaN(want)) {
			t.Errorf("%v ops/s, want %v; %v", m.rps, want, err)
		}
	}
}

// Error replies must fail the measurement, although redis-benchmark --cluster counts them as successes.
func TestErrorsOfCluster(t *testing.T) {
	testenv.CheckOnly(t, "it starts redis-server")
	testenv.Tool(t, "redis-server")
	testenv.Tool(t, "redis-benchmark")
	s, err := testLauncher().newSubject(t.TempDir(), subjectRedisCluster)
	if err != nil {
		t.Fatal(err)
	}
	defer s.stop()
	s.clusterAware = true
	for i, slots := range [][]string{{"0", "8191"}, {"8192", "16383"}} { // redis-benchmark rejects a one-node cluster
		if err := s.startRedis(t.Context(), "--cluster-enabled", "yes", "--cluster-config-file", slots[0]); err != nil {
			t.Fatal(err)
		}
		if _, err := query(t.Context(), s.ports[i], append([]string{"CLUSTER", "ADDSLOTSRANGE"}, slots...)...); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := query(t.Context(), s.port, "CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(s.ports[1])); err != nil {
		t.Fatal(err)
	}
	for _, port := range s.ports {
		if err := s.await(t.Context(), port, checkRedisCluster); err != nil {
			t.Fatal(err)
		}
	}
	o := options{requests: 1000, keys: 1000}
	p := point{driverRedis, "incr", 1, 32, 2}
	if _, err := measure(t.Context(), &o, s, &p); err != nil {
		t.Error(err)
	}
	for _, port := range s.ports {
		if _, err := query(t.Context(), port, "CONFIG", "SET", "maxmemory", "1"); err != nil {
			t.Fatal(err)
		}
	}
	if m, err := measure(t.Context(), &o, s, &p); err == nil || !strings.Contains(err.Error(), "requests failed") {
		t.Errorf("a full cluster gave %+v, %v", m, err)
	}
}

// A server that never replies causes a timeout error.
func TestSilentServer(t *testing.T) {
	testenv.CheckOnly(t, "it runs redis-benchmark")
	testenv.Tool(t, "redis-benchmark")
	ln, err := net.Listen("tcp", "127.0.0.1:0") // never accepts or reads
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	out, err := testLauncher().redisBenchmark(t.Context(), 200*time.Millisecond, []string{"-p", port, "-n", "10", "-t", "get"})
	if err == nil || !strings.Contains(err.Error(), "did not answer") {
		t.Errorf("%q, %v", out, err)
	}
}

func TestMedian(t *testing.T) {
	if got := median([]float64{1, math.NaN(), 2}); !math.IsNaN(got) {
		t.Errorf("the median of 1, 2 and an unknown figure is %v", got)
	}
	for want, v := range map[float64][]float64{1: {1}, 2: {3, 1}, 3: {9, 1, 3}, 2.5: {4, 1, 3, 2}} {
		if got := median(v); got != want {
			t.Errorf("the median of %v is %v, want %v", v, got, want)
		}
	}
}

func TestRoundsOf(t *testing.T) {
	for want, runs := range map[string]map[string][]int{
		"figures of one round": {"a": {1}}, "medians of 3 rounds": {"a": {1, 2, 3}, "b": {1, 2, 3}}, "medians of 1 to 2 rounds": {"a": {1, 2}, "b": {1}},
	} {
		if got := roundsOf(runs); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestMedianAndRatio(t *testing.T) {
	tab := newTable()
	p := point{driverRedis, "get", 16, 32, 50}
	for i, cpuMicro := range []float64{3, 1, 2} {
		tab.add("a", p, measurement{cpuMicro: cpuMicro})
		tab.add("b", p, measurement{cpuMicro: cpuMicro * float64(i+2)})
	}
	a, b := cell{"a", p}, cell{"b", p}
	if got := tab.median(a, cpu); got != 2 {
		t.Errorf("median %v, want 2", got)
	}
	if got := tab.spread(b, a, cpu); got != "3.00 (2.00–4.00)" {
		t.Errorf("ratio %s, want the median of 2, 3 and 4", got)
	}
	if got := tab.spread(b, cell{"c", p}, cpu); got != "-" {
		t.Errorf("ratio %s to a subject that was not measured", got)
	}
}
