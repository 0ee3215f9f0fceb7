package users

import (
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

// A password that the nodes have reloaded is not new at their next start, so that must not undo ACL SETUSER default.
func TestRestartAfterReloadKeepsTheDefaultUser(t *testing.T) {
	c := newCluster(t, 3, "")
	roll := func(password string) {
		for _, n := range c.nodes {
			n.cfg.RequirePass, n.cfg.PasswordFiles.Main = password, password
			n.restartWith("")
		}
	}
	want := func(when, only string) {
		t.Helper()
		for _, n := range c.nodes {
			for _, password := range []string{"old", "new", "third", "fourth"} {
				if got := n.enforced.Default().CheckPassword(password); got != (password == only) || n.EditsPending() {
					t.Fatalf("%s, node %s accepts %q: %v; edits are pending: %v", when, n.id, password, got, n.EditsPending())
				}
			}
		}
	}
	roll("old")
	for _, n := range c.nodes {
		for _, files := range []config.PasswordFiles{{Main: "old", Extra: "new"}, {Main: "new"}} {
			_, err := n.opt.Settings.SetPasswords(files)
			must(t, err)
		}
	}
	want("after the reload", "new")
	c.nodes[0].set("default", "resetpass >third")
	c.tick()
	want("after ACL SETUSER", "third")
	for _, n := range c.nodes { // within their processes, whose Options.Password is still the first one
		n.cfg.PasswordFiles.Main = "new"
		n.restartWith("")
	}
	want("after the nodes have restarted themselves", "third")
	roll("new")
	want("after a restart with unchanged files", "third")
	roll("fourth")
	want("after a restart with another password", "fourth")
}
