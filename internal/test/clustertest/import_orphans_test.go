package clustertest

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A slot migration that was abandoned leaves keys on a primary that does not serve their slot.
func TestImportSkipsOrphanedKeys(t *testing.T) {
	parallel(t)
	const slotOfB = "3300"
	source, node := startFollowedCluster(t, testenv.Redis7, "--enable-debug-command", "local"), Start(t, Options{Nodes: 1}).Nodes[0]
	owner, other, target := source[0], source[1], dialFollowed(t, node.Addr())
	owner.must("SET {b}both current")
	other.must("CLUSTER SETSLOT", slotOfB, "IMPORTING", owner.must("CLUSTER MYID").Str)
	other.must("DEBUG SET-ACTIVE-EXPIRE 0")
	other.must("ASKING")
	other.must("SET {b}both stale PX 1")
	other.must("ASKING")
	other.must("SET {b}deleted stale")
	other.must("CLUSTER SETSLOT", slotOfB, "STABLE")
	check := func(t *testing.T) {
		if value, n := target.must("GET {b}both").Str, target.must("DBSIZE").Int; value != "current" || n != 1 {
			t.Errorf("the key is %q, and there are %d keys", value, n)
		}
	}

	t.Run("follow", func(t *testing.T) {
		f := followAndVerify(t, node, owner.url())
		other.must("DEBUG SET-ACTIVE-EXPIRE 1") // sends a DEL
		other.await("INFO stats", "expired_keys:1")
		f.cutOver()
		check(t)
	})
	for _, method := range []string{"psync", "scan"} {
		t.Run(method, func(t *testing.T) {
			startFollower(t, node, owner.url(), "--replace", "--method", method).wantExit(0, "Skipped 1 orphaned key")
			check(t)
		})
	}
}
