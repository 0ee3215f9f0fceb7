package main

import (
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// runSyncRows runs `bench sync` on little data, and returns its output.
func runSyncRows(t *testing.T, args string) string {
	t.Helper()
	o, err := parseSync(strings.Fields("-rounds 1 -value 200 -clients 2 -rate 500 -span 50ms -pause 100ms "+args), t.Output())
	must(t, err)
	o.launcher = testLauncher()
	var out strings.Builder
	must(t, runSync(t.Context(), o, &out, t.Output()))
	return out.String()
}

// checkMoved expects a full copy in each row, except in those that only catch up.
func checkMoved(t *testing.T, out string, rows int) {
	t.Helper()
	lines := cells(t, out, "all CPU s/GB |")
	if len(lines) != rows {
		t.Fatalf("%d rows, not %d, in\n%s", len(lines), rows, out)
	}
	for _, line := range lines {
		percent, err := strconv.ParseFloat(line[5], 64)
		if catchesUp := line[0] == rowPause || line[0] == rowRestart; err != nil || !catchesUp && percent < 80 {
			t.Errorf("%s", line)
		}
	}
}

func TestSyncOfPeer(t *testing.T) {
	testenv.Tool(t, "redis-server")
	checkMoved(t, runSyncRows(t, "-mb 1 -rows refill,bgsave -subjects redis-server"), 2)
}

func TestSyncRows(t *testing.T) {
	testenv.SoakOnly(t, "it starts a cluster for each row, and waits for failovers and rebalances")
	testenv.Tool(t, "redis-server")
	out := runSyncRows(t, "-mb 20 -subjects redis-server,ringcache-1,"+subjectCluster)
	checkMoved(t, out, 2*len(syncRows)+1) // one node only saves, and gains a replica
	for _, line := range cells(t, out, "p99 during/before | errors |") {
		if sent, err := strconv.ParseFloat(line[2], 64); err != nil || sent < 5 || line[len(line)-1] != "0" {
			t.Errorf("%s", line)
		}
	}
}

func TestSyncNoticesMissingKey(t *testing.T) {
	port, err := strconv.Atoi(strings.TrimPrefix(testenv.RedisServer(t), "127.0.0.1:"))
	must(t, err)
	d := &dataset{keys: verifyBatch + 1, keyLen: 8, valueLen: 3, prefix: "{0a}"}
	must(t, (&subject{port: port}).fillAll(t.Context(), d))
	must(t, expectAll(t.Context(), port, d))
	_, err = query(t.Context(), port, "DEL", "{0a}1000")
	must(t, err)
	wantText(t, expectAll(t.Context(), port, d), "{0a}1000 is missing")
}

func TestSyncRatios(t *testing.T) {
	o, err := parseSync(strings.Fields("-mb 1024,10240 -rows bgsave"), io.Discard)
	must(t, err)
	all := &syncResults{copies: map[syncCell][]*copyResult{}}
	add := func(subject string, size, seconds int, cpu, clients cpuSplit) {
		c := syncCell{rowSave, size, subject}
		all.cells = append(all.cells, c)
		all.copies[c] = []*copyResult{{data: int64(size) << 20, moved: int64(size) << 21, took: time.Duration(seconds) * time.Second, cpu: cpu, clientCPU: clients}}
	}
	add(subjectValkey, 1024, 1, cpuSplit{1, 1}, cpuSplit{})
	add(subjectCluster, 1024, 2, cpuSplit{5, 3}, cpuSplit{2, 1})
	add(subjectCluster, 10240, 30, cpuSplit{40, 15}, cpuSplit{})
	var out strings.Builder
	o.write(&out, all)
	wantText(t, &out,
		"| bgsave | 1024 MB | ringcache-3-proxied | 1024 | 2048.0 | 200.0 | 0 | 2.00 | 1024.0 | 5.00 | 3.00 | 2.00 | 5.00 |",
		"| bgsave | 1024 MB | ringcache-3-proxied | valkey-server | 2.50 | 3 |",
		"| bgsave | 10240 MB | ringcache-3-proxied | 1024 MB | 10.0 | 11.0 | 15.0 | 12.0 |")
}

func TestParseSync(t *testing.T) {
	for _, bad := range []string{
		"-keys 0", "-keys x", "-key 3", "-value -1", "-subjects redis-cluster", "-nope", "more", "-limit -1", "-limit NaN", "-limit 1e30",
		"-rows none", "-mb 0", "-mb 9999999", "-mb 1 -keys 1", "-rounds 0", "-writes NaN", "-pause -1s", "-mb 1 -key 0 -value 0",
	} {
		if _, err := parseSync(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s: %v", bad, err)
		}
	}
	// These are all the flags of 0.3.0.
	o, err := parseSync(strings.Fields("-rounds 2 -keys 900 -key 20 -value 44 -seed 3 -rate 5 -limit 7 -clients 4 -span 1s -threads 1 "+
		"-subjects redis-server,ringcache-1,./old -redis /r -valkey /v -cached ./new"), io.Discard)
	must(t, err)
	if d := o.datasetFor(subjectCluster, o.sizes[0]); d != (dataset{keys: 900, keyLen: 20, valueLen: 44, seed: 3}) ||
		!slices.Equal(o.subjects, []string{subjectRedis, subjectNode + ":./new", "./old"}) {
		t.Errorf("%+v on %q", d, o.subjects)
	}
	o.perNode = true
	if one, three := o.datasetFor(subjectValkey, 2).keys, o.datasetFor(subjectCluster, 2).keys; one != 32768 || three != 49152 {
		t.Errorf("2 MB per node are %d keys on one node, and %d on three", one, three)
	}
	t.Setenv(profileVariable, "cpu.prof")
	wantText(t, o.check(), "needs %p")
}
