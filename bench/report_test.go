package main

import (
	"errors"
	"flag"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

var update = flag.Bool("update", false, "rewrite the generated pages")

func readText(t *testing.T, root, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	must(t, err)
	return string(text)
}

// renderSynthetic saves and renders results that are 100,000 ops/s and otherwise 0.5, except for the changes.
func renderSynthetic(t *testing.T, changes map[series][]float64) (root string) {
	t.Helper()
	r := results{runInfo: runInfo{
		Commit: "abc1234", Date: "2026-01-02", CPU: "AMD EPYC 7763 64-Core Processor", Kernel: "Linux 6", Go: "go1", Span: "1s",
		LoadPercent: defaultLoadPercent,
		Versions:    slices.Repeat([]string{"Peer 1.2.3"}, 5),
	}}
	for _, s := range r.requiredSeries() {
		values := []float64{0.5}
		if changes[s] != nil {
			values = changes[s]
		} else if s.metric == metricOps {
			values = []float64{100_000}
		}
		for _, v := range values {
			r.add(s.cell, s.metric, v)
		}
	}
	root = t.TempDir()
	must(t, r.save(root))
	text := []byte("before\n" + blockStart + "old" + blockEnd + "\nafter\n")
	must(t, writeFiles(root, map[string][]byte{readmeFile: text, pageFile: text}))
	must(t, runRender(t.Context(), &root, io.Discard, io.Discard))
	return root
}

func TestVerdictsFollowResults(t *testing.T) {
	get, set, ownGet := pipelined[0], pipelined[1], byOwnDriver(pipelined)[0]
	root := renderSynthetic(t, map[series][]float64{
		{cell{subjectValkey, ownGet}, metricOps}:                 {200_000},
		{suite[0].latencyCell(subjectValkey, ownGet), metricP99}: {0.25},
		{cell{subjectNode, ownGet}, metricClientCPU}:             {0.95},
		{cell{subjectCluster, get}, metricOps}:                   {90_000, 400_000, 300_000},
		{cell{subjectAware, get}, metricOps}:                     {80_000},
		{cell{subjectAware, set}, metricOps}:                     {20_000},
	})
	r, err := loadResults(root)
	must(t, err)
	if v := r.view(); v.Slower.Count != 3 || v.Faster.Count != 1 || v.HigherP99 != 1 {
		t.Errorf("%d slower, %d faster, %d with a higher p99; want 3, 1, 1", v.Slower.Count, v.Faster.Count, v.HigherP99)
	}
	wantText(t, readText(t, root, pageFile), "`abc1234`", "p99 latency at equal load is worse in 1.", "the same rate: 25% of",
		"0.20× Redis Cluster |\n| GET P16 | one node | 0.50× Valkey |\n| GET P16 | three nodes, cluster-aware | 0.80×",
		"---|\n| GET P16 | three nodes, forwarding | ≈3.00× twemproxy |\n\n",
		"| GET P16† | 100k | 100k | 200k | **0.50×** | 0.5/0.25 | 0.5/0.5 |")
	wantText(t, readText(t, root, readmeFile), "| 300k (≈3.00×) | 100k (≈1.00×) | twemproxy",
		"| 80k (0.80×) | 20k (0.20×) | Redis Cluster", "20k ops/s, 0.20×")
	for _, name := range []string{readmeFile, pageFile} {
		wantText(t, readText(t, root, name), "before\n"+blockStart+"\n", "\n"+blockEnd+"\nafter\n")
	}
	wantText(t, readText(t, root, resultsFile), ",get,16,32,50,ops_per_sec,300000,90000,400000,90000 400000 300000\n")
}

func TestDocsAreCurrent(t *testing.T) {
	const root = ".."
	r, err := loadResults(root)
	must(t, err)
	if r.Draft {
		t.Error("the saved results are a draft; run make bench")
	}
	files, err := r.render(root)
	must(t, err)
	if *update {
		must(t, writeFiles(root, files))
	}
	for name, want := range files {
		if diff := cmp.Diff(string(want), readText(t, root, name)); diff != "" {
			t.Errorf("%s differs from the saved results; run go run ./bench render:\n%s", name, diff)
		}
	}
}

func TestRenderRejectsDamagedFiles(t *testing.T) {
	for _, c := range []struct{ file, from, to, want string }{
		{resultsFile, "subject,", "name,", "the header must be"},
		{resultsFile, "100000\n", "NaN\n", `results.csv:2: "NaN"`},
		{resultsFile, ",16,", ",x,", "results.csv:2"},
		{resultsFile, ",16,", ",", "wrong number of fields"},
		{resultsFile, metricPause, "other", "lacks pause_ms"},
		{resultsFile, "fixed-rate/memcached", "other", "lacks p99_ms"},
		{runFile, "{", "", "run.json"},
		{readmeFile, blockStart, "", "add the lines"},
		{pageFile, blockEnd, "", "add the lines"},
	} {
		root := renderSynthetic(t, nil)
		must(t, writeFiles(root, map[string][]byte{c.file: []byte(strings.Replace(readText(t, root, c.file), c.from, c.to, 1))}))
		wantText(t, runRender(t.Context(), &root, io.Discard, io.Discard), c.want)
	}
}

func TestReportNeedsCleanCommit(t *testing.T) {
	testenv.Tool(t, "git")
	l, root := testLauncher(), t.TempDir()
	for _, args := range []string{"init", "-c user.name=a -c user.email=a@example.com -c commit.gpgsign=false commit --allow-empty -m a"} {
		must(t, l.command(t.Context(), "git", append([]string{"-C", root}, strings.Fields(args)...)...).Run())
	}
	if commit, err := l.publishableCommit(t.Context(), root, nil); err != nil || commit == "" {
		t.Errorf("clean tree: %q, %v", commit, err)
	}
	_, err := l.publishableCommit(t.Context(), root, []string{"RINGCACHE_ACKS=primary"})
	wantText(t, err, "unset RINGCACHE_ACKS")
	must(t, writeFiles(root, map[string][]byte{"new.go": nil}))
	_, err = l.publishableCommit(t.Context(), root, nil)
	wantText(t, err, "uncommitted changes", "new.go")
}

func TestReportNeedsGenuinePeers(t *testing.T) {
	l := testLauncher()
	l.redisDir, l.valkeyDir = t.TempDir(), t.TempDir()
	must(t, os.WriteFile(l.path("redis-server"), []byte("#!/bin/sh\necho Valkey server v=9.1.0\n"), 0o755))
	_, err := l.peerVersions(t.Context())
	wantText(t, err, "redis-server is not the expected program", "valkey-server is not installed", "-valkey DIR")
}

func TestParseReport(t *testing.T) {
	for _, bad := range []string{"-rounds 2", "-draft x -rounds 0", "-span 0s", "-keys 0", "-memory-keys 0", "more"} {
		if _, err := parseReport(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestMeasureForSizesRequests(t *testing.T) {
	var counts []int
	_, err := measureFor(2*time.Second, 100, func(n int) (measurement, error) {
		if counts = append(counts, n); n < 250 {
			return measurement{rps: math.NaN()}, nil
		}
		return measurement{rps: 1000}, nil
	})
	if err != nil || !slices.Equal(counts, []int{100, 400, 2000}) {
		t.Errorf("request counts %v, %v", counts, err)
	}
}

// TestReportWorkloads runs the suite's transactions, scripts and PUBLISH, which redis-benchmark lacks.
func TestReportWorkloads(t *testing.T) {
	testenv.CheckOnly(t, "it builds cached, and starts a cluster")
	o, err := parseReport(strings.Fields("-span 1ms -keys 1000"), t.Output())
	must(t, err)
	o.launcher = testLauncher()
	dir, subjects := t.TempDir(), []string{subjectNode, subjectApart}
	must(t, o.buildCached(t.Context(), dir, subjects))
	must(t, o.withEach(t.Context(), dir, subjects, func(s *subject) error {
		var r results
		for _, p := range suitePoints(subjectApart) {
			if err := o.measurePoint(t.Context(), s, p, &r); err != nil {
				return err
			}
			if ops := r.median(cell{s.name, p}, metricOps); math.IsNaN(ops) {
				t.Errorf("%s has no throughput for %s", s.name, p.label())
			}
		}
		if testenv.Soak() && s.name == subjectApart { // a failover waits for the node timeout
			return o.measureFailover(t.Context(), s, &r)
		}
		return nil
	}))
}
