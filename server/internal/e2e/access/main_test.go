// Package access tests that ACL rights hold on every path of a request. The tests run whole nodes in this process
// through package nodetest. The package must contain only tests.
package access

import (
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }

const (
	noKey     = "-NOPERM No permissions to access a key|"
	noAuth    = "-NOAUTH Authentication required.|"
	wrongPass = "-WRONGPASS invalid username-password pair or user is disabled.|"
	changed   = "-NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: no permission to "
)

// setUsers makes lines, each a name and rules, the cluster's users. The default user is open unless it is among them.
func setUsers(t *testing.T, nodes []*nodetest.Node, lines ...string) {
	t.Helper()
	users := acl.FromPassword("")
	for _, line := range lines {
		words := strings.Fields(line)
		user, err := acl.Parser{Commands: nodes[0].Table().ACL()}.Apply(acl.NewUser(words[0]), words[1:])
		if err != nil {
			t.Fatal(err)
		}
		users = users.With(user)
	}
	for _, nd := range nodes {
		if err := nd.InstallUsers(t.Context(), users, true); err != nil {
			t.Fatal(err)
		}
	}
}

// grant makes app, with these rules, the only user apart from the default one.
func grant(t *testing.T, nodes []*nodetest.Node, rules string) {
	t.Helper()
	setUsers(t, nodes, "app on >secret "+rules)
}

// login returns a client that has authenticated as app.
func login(t *testing.T, nd *nodetest.Node) *nodetest.Client {
	t.Helper()
	c := nd.Client(t)
	c.Want("AUTH app secret", "+OK|")
	return c
}

// key returns a key that begins with name, and whose primary is node i of three.
func key(i int, name string) string {
	for n := 0; ; n++ {
		if k := name + strconv.Itoa(n); int(nodetest.SlotOf(k))%3 == i {
			return k
		}
	}
}

// throughEach runs fn for each node, with no keys, an unrestricted client, and app limited to the names "ok*".
func throughEach(t *testing.T, nodes []*nodetest.Node, fn func(t *testing.T, nd *nodetest.Node, admin *nodetest.Client)) {
	t.Helper()
	for i, nd := range nodes {
		t.Run("node"+strconv.Itoa(i), func(t *testing.T) {
			grant(t, nodes, "+@all ~ok* &ok*")
			admin := nodes[0].Client(t)
			admin.Want("FLUSHALL", "+OK|")
			fn(t, nd, admin)
		})
	}
}

func wantIn(t *testing.T, got, part string) {
	t.Helper()
	if !strings.Contains(got, part) {
		t.Fatalf("got %q, want it to contain %q", got, part)
	}
}
