package access

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// Invalidations from one primary arrive in order, so the expected one would expose an earlier one.
func TestBroadcastHidesForeignKeys(t *testing.T) {
	const everything = ">2|$10|invalidate|_|"
	only := func(key string) string { return ">2|$10|invalidate|*1|$1|" + key + "|" }
	nodes := nodetest.WaitForBrokers(t, nodetest.Start(t, 1, 1))
	grant(t, nodes, "+@all ~a")
	c, admin := login(t, nodes[0]), nodes[0].Client(t)
	c.Do("HELLO 3")
	c.Want("CLIENT TRACKING ON BCAST", "+OK|")
	for _, step := range []struct{ newRules, writes, want string }{
		{"", "b a", only("a")},
		{"(+get %R~b)", "a", everything}, // the client may have cached a
		{"", "a b", only("b")},
		{"%R~*", "c", only("c")},
		{"resetkeys", "a", everything},
		{"", "a", everything}, // the client listens for another user
	} {
		if step.newRules != "" {
			grant(t, nodes, "+@all "+step.newRules)
		}
		for key := range strings.FieldsSeq(step.writes) {
			admin.Want("SET "+key+" 1", "+OK|")
		}
		c.WantReply(step.want)
	}
}
