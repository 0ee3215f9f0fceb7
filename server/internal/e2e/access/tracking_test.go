package access

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// Invalidations from one primary arrive in order, so the expected one would expose an earlier one.
func TestBroadcastHidesForeignKeys(t *testing.T) {
	nodes := nodetest.WaitForBrokers(t, nodetest.Start(t, 1, 1))
	grant(t, nodes, "+@all ~a")
	c, admin := login(t, nodes[0]), nodes[0].Client(t)
	c.Do("HELLO 3")
	c.Want("CLIENT TRACKING ON BCAST", "+OK|")
	for _, step := range []struct{ rules, writes, reported string }{
		{"~a", "b a", "a"},
		{"(+get %R~b)", "a b", "b"},
		{"%R~*", "c", "c"},
	} {
		grant(t, nodes, "+@all "+step.rules)
		for key := range strings.FieldsSeq(step.writes) {
			admin.Want("SET "+key+" 1", "+OK|")
		}
		c.WantReply(">2|$10|invalidate|*1|$1|" + step.reported + "|")
	}
}
