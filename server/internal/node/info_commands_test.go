package node_test

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestCompatibilityReplies checks replies that tools and the test suites of client libraries look for.
func TestCompatibilityReplies(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	for _, tc := range [][2]string{
		{"SET k v EX 600000", "+OK"},
		{"INFO keyspace", "expires=1,avg_ttl="},
		{"WATCH a b a", "+OK"},
		{"CLIENT INFO", " multi=-1 watch=2 "},
		{"LOLWUT VERSION 5 10", "Redis ver. 7."},
		{"MEMORY MALLOC-STATS", "keyspace: allocated "},
		{"MEMORY PURGE", "+OK"},
		{"CLUSTER MYSHARDID", string(nd.ID)},
		{"COMMAND DOCS hscan", "NOVALUES"},
		{"COMMAND DOCS client|kill", "MAXAGE"},
	} {
		if got := c.Do(tc[0]); !strings.Contains(got, tc[1]) || strings.Contains(got, "avg_ttl=0") {
			t.Errorf("%s: %q", tc[0], got)
		}
	}
}
