package clustertest

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
)

func TestUserCommandsThroughEveryNode(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	var users, others []*oracle.Conn
	for i, n := range c.Nodes { // as a cluster client does
		expectAs(n, "", "ACL SETUSER app on >pw +ping (~a +get)", "OK")
		users, others = append(users, connect(t, n.Addr(), "2")), append(others, connect(t, n.Addr(), "2"))
		must(t, users[i], "AUTH", "app", "pw")
	}
	if list := runAs(c.Nodes[0], "", "ACL LIST"); strings.Count(list, "~a") != 1 {
		t.Errorf("want one selector: %s", list)
	}
	expectAs(c.Nodes[0], "", "CLIENT KILL USER app", "3")
	for i := range users {
		must(t, others[i], "PING")
		if reply, err := users[i].Do([]byte("PING")); err == nil {
			t.Errorf("the killed client of node %d got %q", i, reply)
		}
	}
}
