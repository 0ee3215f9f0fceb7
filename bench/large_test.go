package main

import (
	"errors"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

const largeHead = "failed | background errors |"

// TestLarge runs every case with a 1 MB value.
func TestLarge(t *testing.T) {
	testenv.Tool(t, "redis-server")
	o, err := parseLarge(strings.Fields("-rounds 1 -mb 1 -keys 1000 -rate 500 -clients 6 -span 100ms"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher = testLauncher()
	if err := runLarge(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	rows := cells(t, out.String(), largeHead)
	if len(rows) != 3 {
		t.Fatalf("%d rows in\n%s", len(rows), out.String())
	}
	for i, row := range rows {
		nodes := []int{1, 3, 3}[i]
		if slices.Contains(row, "-") || row[10] != "0" || row[11] != "0" || len(strings.Split(row[8], ", ")) != nodes || len(strings.Split(row[9], ", ")) != nodes {
			t.Errorf("%q", row)
		}
		if took, err := strconv.ParseFloat(row[3], 64); err != nil || took <= 0 {
			t.Errorf("SET took %s ms in %q", row[3], row)
		}
	}
}

// A round with a rejected value counts as failed, and blanks the timings of its row.
func TestLargeFails(t *testing.T) {
	o, err := parseLarge(strings.Fields("-mb 100 -subjects redis-server,ringcache-1"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	good := func(seconds float64) *largeResult {
		c := transferResult{seconds, 2, []float64{150}}
		return &largeResult{set: c, get: c, before: 1}
	}
	refused := newLargeResult(1)
	refused.failed, refused.before = 1, 1
	redis, node := largeCase{100, subjectRedis, throughPrimary}, largeCase{100, subjectNode, throughPrimary}
	var out strings.Builder
	o.write(&out, []largeCase{redis, node}, map[largeCase][]*largeResult{redis: {good(1), good(2)}, node: {good(3), refused}})
	rows := cells(t, out.String(), largeHead)
	for i, want := range []string{
		"100 | redis-server | the primary | 1500.00 | 1.00 | 1500.00 | 1.00 | 1.00, 2.00, 2.00 | 150 | 150 | 0 | 0",
		"100 | ringcache-1 | the primary | - | - | - | - | 1.00, -, - | - | - | 1 | 0",
	} {
		if got := strings.Join(rows[i], " | "); got != want {
			t.Errorf("%s, want\n%s", got, want)
		}
	}
}

// A background load that times out counts as one error, and has no latency.
func TestLargeBackgroundLoadFails(t *testing.T) {
	r := newLargeResult(1)
	r.recordBackground(largeWindows{set: []*load.Window{{}}}, os.ErrDeadlineExceeded)
	if r.errors != 1 || r.failed != 0 || !math.IsNaN(r.set.p99Milli) {
		t.Errorf("%+v", r)
	}
}

// A rejected, missing or corrupt value is an error.
func TestLargeRefused(t *testing.T) {
	server := testenv.RedisServer(t, "--proto-max-bulk-len", "1mb")
	const short, long = 1, 8
	c, err := dialLarge(t.Context(), server, long)
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	if err := c.set(); err == nil {
		t.Error("a value beyond the limit was set")
	}
	if c, err = dialLarge(t.Context(), server, short); err != nil {
		t.Fatal(err)
	}
	defer c.close()
	if err := c.get(); err == nil || !strings.Contains(err.Error(), `"$-1"`) {
		t.Errorf("no value gave %v", err)
	}
	if err := errors.Join(c.set(), c.get()); err != nil {
		t.Error(err)
	}
	c.chunk[5]++
	if err := c.get(); err == nil {
		t.Error("another value was taken for the one that was set")
	}
}

func TestParseLarge(t *testing.T) {
	for _, bad := range []string{
		"-mb 0", "-mb 513", "-mb x", "-rate 0", "-clients 0", "-span 0s", "-rounds 0", "-keys 0", "-subjects " + subjectRedisCluster, "more", "-nothing",
	} {
		if o, err := parseLarge(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}
