package command

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestMemoryStatsAsRedis: the fields are Redis's, in its order.
func TestMemoryStatsAsRedis(t *testing.T) {
	redis, ours := startRedis(t), newAdmin(t)
	ours.node.stats.Databases[0] = DatabaseStats{Keys: 1}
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
		stats Stats
		want  string
	}{
		{Stats{MemoryUsed: 1 << 20, MemoryPeak: 1 << 30}, "this instance is empty"},
		{Stats{MemoryUsed: 100 << 20, MemoryPeak: 110 << 20, MemoryRSS: 120 << 20}, "I can't find any memory issue"},
		{Stats{MemoryUsed: 100 << 20, MemoryPeak: 200 << 20, MemoryRSS: 120 << 20}, " * Peak memory:"},
		{Stats{MemoryUsed: 100 << 20, MemoryPeak: 100 << 20, MemoryRSS: 200 << 20}, " * High total RSS:"},
		{Stats{MemoryUsed: 100 << 20, MemoryPeak: 100 << 20, ClientBuffers: 1 << 20, Clients: 2}, " * Big client buffers:"},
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
	a.node.stats.StartMilli = 1_750_000_000_123
	if got := a.do("LASTSAVE"); got != ":"+strconv.Itoa(1_750_000_000)+"\r\n" {
		t.Errorf("%q", got)
	}
}

// TestChangesAreCounted: INFO shows them as rdb_changes_since_last_save.
func TestChangesAreCounted(t *testing.T) {
	cl := newCluster(1)
	for i, line := range []string{"SET k v", "GET k", "SETBIT b 1 1", "SETBIT b 1 1", "DEL k", "DEL k", "BITFIELD b SET u8 0 64", "BITFIELD b SET u8 0 1"} {
		cl.text(line)
		if got, want := cl.nodes[0].KS.Stats().Changes, []uint64{1, 1, 2, 2, 3, 3, 3, 4}[i]; got != want {
			t.Errorf("after %s: %d changes, want %d", line, got, want)
		}
	}
}
