package main

import (
	"bufio"
	"errors"
	"io"
	"math"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestParseLatency(t *testing.T) {
	o, err := parseLatency(strings.Fields("-rate 1000,20000 -clients 5 -set 10 -subjects redis-server,ringcache-1"), io.Discard)
	if err != nil || len(o.rates) != 2 || o.clients[0] != 5 || o.setPercent != 10 || len(o.subjects) != 2 {
		t.Errorf("%+v, %v", o, err)
	}
	for _, bad := range []string{"-rate 0", "-clients x", "-size 0", "-set 101", "-span 0s", "-rounds 0", "-keys 0", "more", "-nothing"} {
		if o, err := parseLatency(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}

func TestMedians(t *testing.T) {
	m := medians([]latencyResult{{1, 2, 3, 4, 5, 6}, {9, 9, 9, 9, 9, 9}, {2, 3, 4, 5, 6, 7}})
	if want := (latencyResult{2, 3, 4, 5, 9, 7}); m != want { // maxMilli is a maximum, not a median
		t.Errorf("%+v, want %+v", m, want)
	}
}

// A stall that outlasts the window counts in full for the requests due within the window.
func TestLatencyOfStalledServer(t *testing.T) {
	testenv.SoakOnly(t, "it asserts on latencies; package load tests the same by counts")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	const span, stall = 500 * time.Millisecond, time.Second
	go func() {
		nc, err := ln.Accept()
		if err != nil {
			return
		}
		defer nc.Close()
		rd, standing := bufio.NewReader(nc), time.After(warmup+span/2)
		for {
			if _, err := rd.ReadString('\n'); err != nil {
				return
			}
			select {
			case <-standing:
				<-time.After(stall)
			default:
			}
			if _, err := io.WriteString(nc, "+OK\r\n"); err != nil {
				return
			}
		}
	}()
	r, err := new(subject).measureLatency(t.Context(), load.Options{
		Addrs: []string{ln.Addr().String()}, Conns: 1,
		Request: func(b []byte, _ uint64) []byte { return append(b, "PING\r\n"...) },
	}, 1000, span)
	if err != nil || r.p99Milli < 700 || r.rps > 900 {
		t.Errorf("99%% within %.0f ms, %.0f replies/s, though the last quarter second of the window had none for %v; %v", r.p99Milli, r.rps, stall, err)
	}
}

// Unknown values must not appear as numbers or satisfy a target.
func TestUnknownFigures(t *testing.T) {
	nan := math.NaN()
	if got := (latencyResult{rps: 0, p50Milli: nan, p99Milli: nan, p999Milli: nan, maxMilli: math.Inf(1), cpuMicro: nan}).String(); got != "0 | - | - | - | - | - |" {
		t.Error(got)
	}
	if got := medians([]latencyResult{{cpuMicro: 1}, {cpuMicro: nan}, {cpuMicro: 2}}).cpuMicro; !math.IsNaN(got) {
		t.Errorf("the median of 1, 2 and an unknown figure is %v", got)
	}
	var v verdict
	if v.check("x", nan, 1, true); len(v.missed) != 1 {
		t.Error("a target is reached by an unknown figure")
	}
}

// cells parses the Markdown table whose header contains head.
func cells(t *testing.T, text, head string) (rows [][]string) {
	t.Helper()
	_, after, found := strings.Cut(text, head)
	lines := strings.Split(after, "\n")
	if !found || len(lines) < 3 {
		t.Fatalf("no table headed %q in\n%s", head, text)
	}
	for _, line := range lines[2:] {
		if !strings.HasPrefix(line, "|") {
			break
		}
		rows = append(rows, strings.Split(strings.Trim(line, "| "), " | "))
	}
	return rows
}

func TestLatency(t *testing.T) {
	testenv.Tool(t, "redis-server")
	o, err := parseLatency(strings.Fields("-rounds 1 -rate 500 -clients 6 -keys 1000 -span 300ms -subjects redis-server,ringcache-3-aware"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher = testLauncher()
	if err := runLatency(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	rows := cells(t, out.String(), latencyHeader)
	if len(rows) != 2 {
		t.Errorf("%d rows in\n%s", len(rows), out.String())
	}
	for _, row := range rows {
		if n, err := strconv.Atoi(row[4]); err != nil || testenv.Soak() && n < 100 {
			t.Errorf("%s answered %s ops/s of 500 (%v)", row[3], row[4], err)
		}
	}
}

func TestParseScaling(t *testing.T) {
	o, err := parseScaling(strings.Fields("-nodes 1,4 -threads 2 -pipeline 1,16"), io.Discard)
	if err != nil || len(o.nodes) != 2 || o.perNode[0] != 2 || len(o.pipelines) != 2 {
		t.Errorf("%+v, %v", o, err)
	}
	for _, bad := range []string{"-nodes 0", "-threads x", "-pipeline 0", "-rate 0", "-span 0s", "-requests 0", "more", "-nothing"} {
		if o, err := parseScaling(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}

func TestScaling(t *testing.T) {
	testenv.Tool(t, "redis-benchmark")
	o, err := parseScaling(strings.Fields("-rounds 1 -requests 2000 -keys 20000 -nodes 1,2 -threads 1 -rate 500 -span 300ms"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher = testLauncher()
	if err := runScaling(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	if rows := cells(t, out.String(), "ops/s ratio | CPU ratio |"); len(rows) != 4 {
		t.Errorf("%d rows in\n%s", len(rows), out.String())
	}
	if rows := cells(t, out.String(), latencyHeader); len(rows) != 2 {
		t.Errorf("%d rows in\n%s", len(rows), out.String())
	}
}
