package admin

import (
	"cmp"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
)

// The reference takes a command's scope from the AllNodes flag, so the flag must agree with the handler.
func TestAllNodesFlagMatchesHandler(t *testing.T) {
	a := newAdmin(t)
	args := map[string]string{"config|set": " maxmemory 0", "debug|sleep": " 0"}
	for _, container := range []string{"client", "config", "debug", "latency", "memory", "slowlog"} {
		for _, r := range a.ctx.Table.LookupName(container).Sub {
			a.node.scoped = false
			reply := a.do(container + " " + r.Name + cmp.Or(args[r.FullName()], strings.Repeat(" 1", max(r.Arity, -r.Arity)-2)))
			if flagged := r.Has(command.AllNodes); flagged != a.node.scoped {
				t.Errorf("%s: AllNodes is %t, but use of Scope is %t; reply %q", r.FullName(), flagged, a.node.scoped, reply)
			}
		}
	}
}

func TestExtensionsOfEveryVersionWorkStandalone(t *testing.T) {
	for _, r := range testTable.LookupName("cluster").Sub {
		if r.Has(command.ClusterOnly) == strings.HasPrefix(r.Since, "0.") {
			t.Errorf("%s, since %s: ClusterOnly is %t", r.FullName(), r.Since, r.Has(command.ClusterOnly))
		}
	}
}
