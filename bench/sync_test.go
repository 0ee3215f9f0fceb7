package main

import (
	"errors"
	"io"
	"math"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestSync runs `bench sync` with a small data set for each default subject.
func TestSync(t *testing.T) {
	testenv.ReferenceRedis(t) // pins the version, because later ones count replication bytes differently
	// Enough keys to leave almost no slot empty: a new node takes empty slots first, and nothing is sent for those.
	o, err := parseSync([]string{"-keys", "60000", "-rounds", "1", "-rate", "500", "-clients", "5", "-span", "200ms"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher = testLauncher()
	if err := runSync(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	rows := cells(t, out.String(), "p99 during/before | errors |")
	if len(rows) != len(o.subjects) {
		t.Fatalf("%d rows in\n%s", len(rows), out.String())
	}
	for i, row := range rows {
		if sent, err := strconv.ParseFloat(row[2], 64); row[0] != o.subjects[i] || err != nil || sent < 0.5 || row[len(row)-1] != "0" {
			t.Errorf("%s", row)
		}
	}
}

// A redis-server sync ends when the replica has loaded all keys, not when they have been sent.
func TestSyncWaitsForReplicaLoad(t *testing.T) {
	testenv.Tool(t, "redis-server")
	o, err := parseSync([]string{"-keys", "100000", "-rate", "100", "-clients", "1"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	s, err := testLauncher().startSubject(t.Context(), t.TempDir(), subjectRedis, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer s.stop()
	if err := s.fillAll(t.Context(), &o.data); err != nil {
		t.Fatal(err)
	}
	l, err := load.Start(t.Context(), load.Options{Addrs: []string{addr(s.port)}, Conns: 1, Rate: 100, Request: o.data.appendGet})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Stop()
	var r syncResult
	if err := s.grow(t.Context(), o, "", l, &r); err != nil {
		t.Fatal(err)
	}
	replica := subject{port: s.ports[1]}
	if err := replica.expectKeys(t.Context(), int64(o.data.keys)); err != nil {
		t.Errorf("after %v the replica counts as in sync: %v", r.total, err)
	}
	if r.transfer <= 0 || r.transfer > r.total || r.bytes < int64(o.data.keys)*int64(o.data.valueLen) {
		t.Errorf("%d bytes in %v of %v", r.bytes, r.transfer, r.total)
	}
}

func TestSyncTooFastToMeasure(t *testing.T) {
	if speed := (&syncResult{bytes: 1 << 20}).mbPerSecond(); !math.IsNaN(speed) {
		t.Errorf("%v MB/s", speed)
	}
}

func TestParseSync(t *testing.T) {
	for _, args := range [][]string{
		{"-keys", "0"},
		{"-keys", "x"},
		{"-key", "3"},
		{"-value", "-1"},
		{"-subjects", subjectRedisCluster},
		{"-nope"},
		{"more"},
		{"-limit", "-1"},
		{"-limit", "NaN"},
		{"-limit", "1e30"},
	} {
		if _, err := parseSync(args, io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%q: %v", args, err)
		}
	}
}
