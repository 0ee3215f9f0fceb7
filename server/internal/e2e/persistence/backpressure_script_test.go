package persistence

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func TestVirtualScriptsAndTransactionsWaitForSlowDisk(t *testing.T) {
	checkOnly(t)
	const script = "redis.call('SET', 'key', ARGV[1])"
	value := strings.Repeat("v", 20_000)
	for name, lines := range map[string][]string{
		"EVAL":              {nodetest.Encode("EVAL", script, "1", "key", value)},
		"EVAL without keys": {nodetest.Encode("EVAL", script, "0", value)},
		"EXEC":              {"MULTI", "SET key " + value, "INCR other", "EXEC"},
		"EXEC on all slots": {"MULTI", "SET key " + value, "DBSIZE", "EXEC"},
	} {
		t.Run(name, func(t *testing.T) {
			boottest.Run(t, 1, boottest.Settings{"replica-buffer": "1mb", "hold": "200ms"}, func(c *boottest.Cluster) {
				n := c.Nodes[0]
				n.Disk.SetWriteRate(slowDisk)
				n.Want(":20000|", append(slices.Repeat(lines, 100), "STRLEN key")...)
				wantNoFailedJournal(c)
				if stats := n.Do("INFO errorstats"); strings.Contains(stats, "errorstat_") {
					c.T.Error(stats)
				}
			})
		})
	}
}
