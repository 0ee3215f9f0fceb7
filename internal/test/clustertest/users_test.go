package clustertest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	adminLogin = "admin:admin-pw"
	adminRules = "admin on >admin-pw ~* &* +@all"
)

// runAs sends a command on a new connection, and returns the reply or error as text. login is "USER:PASSWORD", or "".
func runAs(n *Node, login, line string) string {
	user, password, _ := strings.Cut(login, ":")
	c := n.Client(func(o *redis.Options) { o.Username, o.Password, o.MaxRetries = user, password, -1 })
	defer c.Close()
	var args []any
	for word := range strings.FieldsSeq(line) {
		args = append(args, word)
	}
	reply, err := c.Do(n.t.Context(), args...).Result()
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(reply)
}

func expectAs(n *Node, login, line, want string) {
	n.t.Helper()
	if got := runAs(n, login, line); !strings.Contains(got, want) {
		n.t.Fatalf("%s as %q at %s: got %q, want %q", line, login, n.Addr(), got, want)
	}
}

func awaitAs(n *Node, login, line, want string) {
	n.t.Helper()
	Eventually(n.t, readyTimeout, line+" to return "+want, func() bool { return strings.Contains(runAs(n, login, line), want) })
}

// awaitClosed waits until a starting node refuses anonymous clients with want, and fails if it ever serves one.
func awaitClosed(n *Node, want string) {
	n.t.Helper()
	Eventually(n.t, readyTimeout, "the reply "+want, func() bool {
		got := runAs(n, "", "ECHO served")
		if got == "served" {
			n.t.Fatalf("%s has served an anonymous client", n.Addr())
		}
		return strings.HasPrefix(got, want)
	})
}

func writeUsersFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestUsersAreClusterWide(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	a, b := c.Nodes[0], c.Nodes[1]

	// Concurrent changes all count, and each holds on another node as soon as it is answered.
	rounds := testenv.ShortUnderRace(5, 2)
	expectAs(a, "", "ACL SETUSER app on >app-pw +exists", "OK")
	var wg sync.WaitGroup
	for i, n := range c.Nodes {
		wg.Go(func() {
			for round := range rounds {
				key := fmt.Sprintf("key-%d-%d", i, round)
				if got := runAs(n, "", "ACL SETUSER app ~"+key) + runAs(c.Nodes[(i+1)%3], "app:app-pw", "EXISTS "+key); got != "OK0" {
					t.Errorf("granting and using %s: %s", key, got)
				}
			}
		})
	}
	wg.Wait()
	for _, n := range c.Nodes {
		if list := runAs(n, "", "ACL LIST"); strings.Count(list, "~key-") != 3*rounds {
			t.Errorf("a change is lost: %s", list)
		}
		expectAs(n, "app:app-pw", "EXISTS other", "NOPERM")
	}
	awaitAs(a, "", "ACL LOG", "count:3")                     // the merged log omits a node that answers late
	expectAs(a, "", "INFO stats", "acl_access_denied_key:1") // counts this node only
	Eventually(t, readyTimeout, "an empty log", func() bool { return runAs(b, "", "ACL LOG RESET")+runAs(a, "", "ACL LOG") == "OK[]" })

	// requirepass is local until ACL changes the default user.
	expectAs(a, "", "CONFIG SET requirepass first", "OK")
	expectAs(b, "", "PING", "PONG")
	expectAs(a, ":first", "ACL SETUSER default -flushall", "OK")
	expectAs(b, "", "PING", "NOAUTH")
	expectAs(b, ":first", "CONFIG GET requirepass", "(hidden)")
	expectAs(b, ":first", "CONFIG SET requirepass (hidden)", "OK")
	expectAs(b, ":first", "CONFIG SET requirepass second", "OK")
	expectAs(a, ":first", "PING", "WRONGPASS")
	expectAs(a, ":second", "ACL SETUSER "+adminRules, "OK")
	expectAs(a, adminLogin, "ACL SETUSER default off nopass", "OK")

	joiner := c.Add()
	awaitClosed(joiner, "NOAUTH")
	expectAs(joiner, "app:app-pw", "EXISTS other", "NOPERM")
	expectAs(joiner, adminLogin, "ACL DELUSER app", "1")

	// All nodes stop, and one starts alone: first with its stored users, then with a damaged file.
	for _, n := range c.Nodes {
		n.Kill()
	}
	a.Start()
	awaitClosed(a, "NOAUTH")
	expectAs(a, "app:app-pw", "PING", "WRONGPASS")
	expectAs(a, adminLogin, "ACL WHOAMI", "admin")
	a.Kill()
	writeUsersFile(t, filepath.Join(a.Dir, "cluster-users"), "damaged")
	a.Start()
	awaitClosed(a, "LOADING")
	for _, n := range c.Nodes[1:] {
		n.Start()
	}
	awaitClosed(a, "NOAUTH")
	expectAs(a, "app:app-pw", "PING", "WRONGPASS")
}

// Nodes with an ACL file are never open, and the manual's way back in works.
func TestACLFileAndLockout(t *testing.T) {
	parallel(t)
	path := filepath.Join(t.TempDir(), "users.acl")
	text := "user default off\nuser " + adminRules + "\n"
	writeUsersFile(t, path, text)
	c := &Cluster{t: t, args: []string{"--aclfile", path}, http: true}
	for range 3 {
		awaitClosed(c.Add(), "NOAUTH")
	}
	text += "user app on >app-pw ~* +get +set\n"
	writeUsersFile(t, path, text)
	expectAs(c.Nodes[1], adminLogin, "ACL LOAD", "OK")
	expectAs(c.Nodes[2], "app:app-pw", "SET k kept", "OK")
	expectAs(c.Nodes[0], adminLogin, "ACL DELUSER admin", "1")

	writeUsersFile(t, path, text+"user rescue on >new-pw ~* &* +@all\n")
	for _, n := range c.Nodes {
		Eventually(t, readyTimeout, "readiness", func() bool { _, body := n.Get("/readyz"); return body == "ready\n" })
		n.Stop()
		n.Start()
		awaitClosed(n, "NOAUTH")
	}
	awaitAs(c.Nodes[0], "rescue:new-pw", "ACL USERS", "[app default rescue]")
	expectAs(c.Nodes[0], "app:app-pw", "GET k", "kept")
}

// A node that reaches all but the leader misses DELUSER, and must not serve or forward that user's commands.
func TestDeleteUserDuringPartition(t *testing.T) {
	parallel(t)
	c, network := StartInNamespaces(t, Options{Args: []string{"--node-timeout", FailoverTimeout, "--hold", "200ms"}})
	awaitAs(c.Nodes[0], "", "ACL SETUSER app on >app-pw ~* &* +@all", "OK")
	var leader, behind, third *Node
	c.WaitStatus(c.Nodes[0], "a leader", func(st *Status) bool {
		for _, s := range st.Nodes {
			for i, n := range c.Nodes {
				if s.Leader && n.IsAt(s.Addr) {
					leader, behind, third = n, c.Nodes[(i+1)%3], c.Nodes[(i+2)%3]
				}
			}
		}
		return leader != nil
	})
	network.Cut(leader, behind)
	// The third node reaches any leader, but a stall can outlast the short hold. A repeat also waits for all leases.
	Eventually(t, readyTimeout, "the user to be deleted", func() bool {
		got := runAs(third, "", "ACL DELUSER app")
		return got == "1" || got == "0"
	})
	var wg sync.WaitGroup
	for i := range 20 { // keys of all primaries
		wg.Go(func() {
			if got := runAs(behind, "app:app-pw", fmt.Sprintf("SET key-%d v", i)); got == "OK" {
				t.Errorf("a deleted user has written key-%d", i)
			}
		})
	}
	if got := runAs(behind, "app:app-pw", "PUBLISH channel message"); got == "0" {
		t.Error("a deleted user has published")
	}
	wg.Wait()
	network.Heal()
	awaitAs(behind, "app:app-pw", "PING", "WRONGPASS")
	awaitAs(leader, "", "KEYS *", "[]")
}
