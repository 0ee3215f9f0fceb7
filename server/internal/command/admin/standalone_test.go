package admin

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestStandaloneReplies checks what a node that only has replicas says about itself at each port in standalone mode.
func TestStandaloneReplies(t *testing.T) {
	for _, tc := range []struct{ command, client, shard string }{
		{"HELLO", "standalone", "cluster"},
		{"INFO server", "redis_mode:standalone", "redis_mode:cluster"},
		{"INFO cluster", "cluster_enabled:0", "cluster_enabled:1"},
		{"INFO clients", "cluster_connections:0", "cluster_connections:4"},
		{"INFO replication", "role:master", "role:slave"},
		{"ROLE", "master", "slave"},
		{"CONFIG GET cluster-enabled", "no", "yes"},
		{"CLUSTER ADMIN myid", idC, idC},
		{"CLUSTER ADMIN myid x", "wrong number", "wrong number"},
		{"CLUSTER ADMIN admin myid", "does not support", "does not support"},
		{"CLUSTER ADMIN countkeysinslot 1", "does not support", "does not support"},
		{"CLUSTER ADMIN nosuch", "does not support", "does not support"},
	} {
		for shard, want := range map[bool]string{false: tc.client, true: tc.shard} {
			a := newAdmin(t)
			a.node.standalone, a.node.topology.Self, a.conn.info.Shard = true, 2, shard
			a.node.config["cluster-enabled"], a.node.stats.PeerLinks = "yes", 4
			if got := a.do(tc.command); !strings.Contains(got, want) {
				t.Errorf("%s, shard port %v: %q lacks %q", tc.command, shard, got, want)
			}
		}
	}
}

func TestStatsAdd(t *testing.T) {
	node := func(keys, ttl, limit int64) *stats.Snapshot {
		s := &stats.Snapshot{MaxMemory: limit, Hits: 2, PerCommand: []stats.CommandCount{{Calls: 1}, {Calls: 2}}, PerError: []stats.ErrorCount{{Prefix: "ERR", Count: 1}}}
		s.Databases[5] = stats.DatabaseStats{Keys: keys, Expires: keys, AvgTTLMilli: ttl}
		return s
	}
	sum := node(1, 1000, 10)
	sum.Add(node(3, 5000, 20).Summary())
	if want := (stats.DatabaseStats{Keys: 4, Expires: 4, AvgTTLMilli: 4000}); sum.Databases[5] != want || sum.MaxMemory != 30 || sum.Hits != 4 {
		t.Errorf("database %+v, maxmemory %d, %d hits", sum.Databases[5], sum.MaxMemory, sum.Hits)
	}
	if calls, errs := sum.Summary().PerCommand[0].Calls, stats.UsageOf(testTable, nil, nil, sum.PerError).Errors["ERR"]; calls != 6 || errs != 2 {
		t.Errorf("%d calls, %d errors", calls, errs)
	}
	if sum.Add(node(0, 0, 0).Summary()); sum.MaxMemory != 0 {
		t.Errorf("maxmemory is %d, although a node has no limit", sum.MaxMemory)
	}
}

// TestStandalonePeerQueries checks that health checks do not queue behind commands that wait for a hung node.
func TestStandalonePeerQueries(t *testing.T) {
	for line, want := range map[string]bool{
		"INFO": true, "INFO server keyspace": true, "MEMORY STATS": true, "MEMORY DOCTOR": true,
		"INFO server": false, "INFO replication cluster": false, "ROLE": false,
	} {
		args := bytes.Fields([]byte(line))
		if row := testTable.Lookup(args); row.QueriesPeers(args, true) != want || row.QueriesPeers(args, false) {
			t.Errorf("%s: queries peers %v in standalone mode, %v in cluster mode", line, row.QueriesPeers(args, true), row.QueriesPeers(args, false))
		}
	}
}
