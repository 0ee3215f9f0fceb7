package admin

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestMemoryStatsAsRedis checks that MEMORY STATS has Redis's fields in Redis's order.
func TestMemoryStatsAsRedis(t *testing.T) {
	redis, ours := startRedis(t), newAdmin(t)
	ours.node.stats.Databases[0] = stats.DatabaseStats{Keys: 1}
	redis.do("SET k v")
	names := func(reply string) (names []string) {
		fields, _ := parseReply(t, []byte(reply))
		for _, field := range fields.(pairs) {
			names = append(names, field[0].(string))
		}
		return names
	}
	redis.do("HELLO 3")
	ours.do("HELLO 3")
	if want, got := names(redis.do("MEMORY STATS")), names(ours.do("MEMORY STATS")); !slices.Equal(want, got) {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
}

func TestMemoryDoctor(t *testing.T) {
	for _, tc := range []struct {
		stats stats.Snapshot
		want  string
	}{
		{stats.Snapshot{MemoryUsed: 1 << 20, MemoryPeak: 1 << 30}, "this instance is empty"},
		{stats.Snapshot{MemoryUsed: 100 << 20, MemoryPeak: 110 << 20, MemoryRSS: 120 << 20}, "I can't find any memory issue"},
		{stats.Snapshot{MemoryUsed: 100 << 20, MemoryPeak: 200 << 20, MemoryRSS: 120 << 20}, " * Peak memory:"},
		{stats.Snapshot{MemoryUsed: 100 << 20, MemoryPeak: 100 << 20, MemoryRSS: 200 << 20}, " * High total RSS:"},
		{stats.Snapshot{MemoryUsed: 100 << 20, MemoryPeak: 100 << 20, ClientBuffers: 1 << 20, Clients: 2}, " * Big client buffers:"},
	} {
		a := newAdmin(t)
		a.node.stats = tc.stats
		if got := a.do("MEMORY DOCTOR"); !strings.Contains(got, tc.want) {
			t.Errorf("%+v: %q", tc.stats, got)
		}
	}
}

func TestLastsave(t *testing.T) {
	a := newAdmin(t)
	a.node.stats.Persistence.Snapshots.LastMilli = 1_750_000_000_123
	if got := a.do("LASTSAVE"); got != ":"+strconv.Itoa(1_750_000_000)+"\r\n" {
		t.Errorf("%q", got)
	}
}
