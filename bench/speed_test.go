package main

import (
	"errors"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestParseSpeed(t *testing.T) {
	o, err := parseSpeed(strings.Fields("-pipeline 1,16 -size 32,1024 -clients 50,1000 -tests get -subjects redis-server,./old/cached"), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var got [][4]int
	for _, points := range o.plan() {
		for _, p := range points {
			got = append(got, [4]int{p.depth, p.size, p.clients, o.requestsAt(&p)})
		}
	}
	want := [][4]int{
		{1, 32, 50, 100_000}, {16, 32, 50, 1_000_000}, {1, 32, 1000, 100_000}, {16, 32, 1000, 1_000_000}, {1, 1024, 50, 100_000}, {16, 1024, 50, 1_000_000},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	for _, bad := range []string{
		"-rounds 0", "-requests 0", "-pipeline 0", "-size x", "-clients 1,,2", "-threads -1", "-memory-keys -1", "more", "-nothing",
	} {
		if o, err := parseSpeed(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}

func TestKeysAt(t *testing.T) {
	o := options{keys: 100_000}
	for size, want := range map[int]int{32: 100_000, 1024: 100_000, 16 << 10: 8192, 1 << 30: 1} {
		if got := o.keysAt(size); got != want {
			t.Errorf("%d keys with values of %d bytes, want %d", got, size, want)
		}
	}
}

// figuresOf builds a synthetic report from each subject's speed, in thousands of requests per second.
func figuresOf(t *testing.T, args string, speeds map[string]float64) *speedTables {
	t.Helper()
	o, err := parseSpeed(strings.Fields(args), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	r := &speedTables{
		date: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), args: strings.Fields(args), options: o, missing: []string{"memcached: not installed: memcached (Debian: ...)"},
		env: environment{2, "a processor", 4096, "Linux 6", []string{"ringcache v1", "Redis server v=7"}}, table: &table{runs: map[cell][]measurement{}},
		bytes: map[string]float64{},
	}
	for _, name := range o.subjects {
		speed, ok := speeds[name]
		if !ok {
			continue
		}
		r.table.subjects = append(r.table.subjects, name)
		r.bytes[name] = 10000 / speed
		for _, p := range slices.Concat(o.plan()...) {
			if p.driver == driverRedis {
				n := speed * 1000 * math.Sqrt(float64(p.depth))
				r.table.add(name, p, measurement{n, 50_000 / n, 100_000 / n, 200_000 / n, 1e6 / n, 0})
			}
		}
	}
	return r
}

func TestSpeedTables(t *testing.T) {
	var out strings.Builder
	figuresOf(t, "-pipeline 1", map[string]float64{subjectRedis: 100, subjectNode: 200}).write(&out)
	wantText(t, &out, "Skipped: memcached", "| ringcache-1 | 50.0 |",
		"| get | 1 | 32 | 50 | ringcache-1 | 200000 | 0.25 | 0.50 | 1.00 | 5.00 | 2.00 | 0.50 | 0.50 | redis-server |")
}

func TestSpeedReport(t *testing.T) {
	r := figuresOf(t, "-report x -size 32,1024 -clients 50,1000", map[string]float64{subjectRedis: 100, subjectNode: 150, subjectAware: 120})
	dir := t.TempDir()
	must(t, r.save(dir))
	for _, file := range []string{"requests.svg", "cpu.svg", "p99.svg", "sizes.svg", "clients.svg", "memory.svg"} {
		wantText(t, readText(t, dir, file), subjectAware)
		wantText(t, readText(t, dir, reportPage), "]("+file+")", "| ringcache-1 | 150000 |")
	}
}

// The baseline is the fastest competitor, or else the first build of ringcache.
func TestBaseline(t *testing.T) {
	r := figuresOf(t, "-subjects ringcache-1,redis-server,twemproxy-3,redis-cluster,ringcache-3-aware,./old/cached", map[string]float64{
		subjectNode: 9, subjectRedis: 5, "./old/cached": 8, subjectProxy: 3, subjectRedisCluster: 4, subjectAware: 1,
	})
	p := r.table.points[0]
	for subject, want := range map[string]string{subjectNode: subjectRedis, "./old/cached": subjectRedis, subjectAware: subjectRedisCluster} {
		if got := r.table.baseline(subject, p); got != want {
			t.Errorf("%s is compared with %s, want %s", subject, got, want)
		}
	}
	r = figuresOf(t, "-subjects ringcache-1,./old/cached", map[string]float64{subjectNode: 5, "./old/cached": 8})
	if got := r.table.baseline("./old/cached", r.table.points[0]); got != subjectNode {
		t.Errorf("a build is compared with %s, want %s", got, subjectNode)
	}
}

// TestRun measures everything that is installed, with few requests. Peers that are not installed are named, and nothing
// fails.
func TestRun(t *testing.T) {
	testenv.CheckOnly(t, "it builds cached, and starts every subject")
	testenv.Tool(t, "redis-server")
	testenv.Tool(t, "redis-benchmark")
	args := strings.Fields("-rounds 1 -requests 2000 -keys 1000 -pipeline 16 -memory-keys 0")
	o, err := parseSpeed(args, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher = testLauncher()
	if err := run(t.Context(), o, args, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	for _, name := range allSubjects {
		if n := strings.Count(out.String(), " | 50 | "+name+" | "); n < 2 && !strings.Contains(out.String(), "Skipped: "+name) {
			t.Errorf("%d rows of %s in\n%s", n, name, out.String())
		}
	}
}
