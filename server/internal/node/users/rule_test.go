package users

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

const (
	onlyA       = "user a on\n"
	withB       = onlyA + "user b on\n"
	openDefault = "user default on nopass ~* &* +@all\n"
)

// expectPasswords checks which of "old", "new" and "other" the default user accepts.
func (n *testNode) expectPasswords(want string) {
	n.c.t.Helper()
	var got []string
	for _, password := range []string{"old", "new", "other"} {
		if n.enforced.Default().CheckPassword(password) {
			got = append(got, password)
		}
	}
	if strings.Join(got, " ") != want {
		n.c.t.Fatalf("node %s accepts %q, want %q", n.id, got, want)
	}
}

func TestEditWithoutQuorumOnlyRemoves(t *testing.T) {
	n := newCluster(t, 1, withB+openDefault).nodes[0]
	n.write(n.aclPath(), onlyA+"user c on")
	n.cfg.RequirePass = "new"
	must(t, n.start())
	n.replay("a default")
	n.expectPasswords("")
	n.connect()
	n.expect("a c default")
	n.expectPasswords("new")
}

func TestEditUndoneBeforeTheQuorum(t *testing.T) {
	n := newCluster(t, 1, onlyA).nodes[0]
	n.write(n.aclPath(), withB)
	must(t, n.start())
	n.write(n.aclPath(), onlyA)
	n.connect()
	n.expect("a default")
}

func TestRequirepassAndTheDefaultLine(t *testing.T) {
	const own = "user default on >other"
	for name, tc := range map[string]struct{ before, password, after, newPassword, want string }{
		"changed":      {"", "old", "", "new", "new"},
		"added":        {"", "", "", "new", "new"},
		"omitted":      {"", "old", "", "", "old"},
		"saved line":   {"user default on >old", "old", "user default on >old", "new", "new"},
		"open line":    {openDefault, "", openDefault, "new", "new"},
		"own password": {own, "old", own, "new", "other"},
		"deleted line": {own, "old", "", "old", "old"},
		"nothing left": {own, "", "", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := newCluster(t, 1, "").nodes[0]
			n.cfg.RequirePass = tc.password
			n.restartWith(tc.before)
			n.set("default", "-flushall")
			n.cfg.RequirePass = tc.newPassword
			n.restartWith(tc.after)
			n.expectPasswords(tc.want)
			if !n.check("default", "flushall").Denied() {
				t.Error("the edit has undone ACL SETUSER")
			}
		})
	}
}

func TestOmittedSettings(t *testing.T) {
	n := newCluster(t, 1, withB+"user default off").nodes[0]
	n.noACLFile, n.cfg.File = true, "node.conf"
	n.restartWith("")
	n.expect("a b")
	n.noACLFile = false
	n.restartWith(onlyA + "user default off")
	n.expect("a")

	n = newCluster(t, 1, "").nodes[0]
	for _, confirm := range []func(){
		func() { must(t, n.opt.Settings.Set([][2]string{{"requirepass", ""}})) },
		func() { n.cfg.NoPassword = true },
	} {
		n.cfg.RequirePass = "old"
		n.restartWith("")
		n.cfg.RequirePass = ""
		if err := n.start(); !errors.Is(err, errWouldOpen) {
			t.Fatalf("starting without requirepass: %v", err)
		}
		confirm()
		n.restartWith("")
	}
	if n.c.m.Catalog.Used() {
		t.Error("requirepass alone has written the catalogue")
	}
}

func TestStaleFilesDoNotWinWhenANodeStops(t *testing.T) {
	for _, wipe := range []bool{false, true} {
		c := newCluster(t, 3, withB)
		c.nodes[0].restartWith(onlyA)
		for _, n := range c.nodes[1:] {
			if wipe {
				n.wipe()
			}
			n.restartWith(withB)
		}
		c.nodes[0].down = true
		for _, n := range c.nodes[1:] {
			n.restartWith(withB)
			n.expect("a default")
			if why := n.Reconcile(t.Context()); !strings.Contains(why, "[b]") {
				t.Errorf("the warning is %q", why)
			}
		}
	}
}

func TestRemovalWithADeadMember(t *testing.T) {
	for _, wipe := range []bool{false, true} {
		c := newCluster(t, 3, onlyA)
		for _, n := range c.nodes {
			n.write(n.aclPath(), withB)
		}
		must(t, c.nodes[2].Load(t.Context()))
		c.tick()
		c.nodes[2].down = true
		for _, n := range c.nodes[:2] {
			if wipe {
				n.wipe()
			}
			n.restartWith(onlyA)
		}
		if c.nodes[0].EditsPending() != wipe {
			t.Errorf("the edit should be pending: %v", wipe)
		}
		if wipe { // the files of new nodes may be stale, so the edit waits until the member is removed
			c.nodes = c.nodes[:2]
			c.tick()
		} else {
			c.nodes[2].restartWith(withB)
		}
		c.nodes[0].expect("a default")
	}
}

func TestRevertAfterKillOrFailedSave(t *testing.T) {
	n := newCluster(t, 2, onlyA).nodes[0]
	n.c.onCommit = func() { n.diskFull = true } // the node's record misses the commit
	n.restartWith(withB)
	n.expect("a b default")
	n.c.onCommit, n.diskFull = nil, false
	n.restartWith(onlyA)
	n.expect("a default")

	n.set("a", ">p")
	n.set("x", "on")
	if n.diskFull = true; n.Save(t.Context()) == nil {
		t.Fatal("ACL SAVE has succeeded")
	}
	n.diskFull = false
	n.restartWith("")
	n.c.nodes[1].expect("default x")
}

// releasedCluster returns stopped nodes with what version 0.3.0 stores for a file and a user x from ACL SETUSER.
func releasedCluster(t *testing.T, nodes int, text string) *testCluster {
	c := newCluster(t, nodes, "")
	f, err := parseACLFile(c.nodes[0].parser(), text)
	must(t, err)
	f.rules["x"], f.rules[filesEntry] = decode("on").Text(), f.digest
	entries := func(*ring.Section) (map[string]string, error) { return f.rules, nil }
	must(t, c.nodes[0].Update(t.Context(), ring.KindUser, entries))
	for _, n := range c.nodes {
		n.down = true
		must(t, os.Remove(n.dataPath(recordFile)))
	}
	return c
}

func TestUpgradeOfStoredUsers(t *testing.T) {
	c := releasedCluster(t, 2, withB)
	c.level = feature.FileEdits - 1
	c.nodes[0].restartWith(withB)
	c.nodes[0].restartWith(onlyA)
	c.nodes[0].expect("a default x")
	if len(c.history) != 1 {
		t.Error("the catalogue was written before all nodes were upgraded")
	}
	c.level = feature.FileEdits
	c.nodes[1].restartWith(withB)
	c.nodes[1].expect("a default x")

	c = releasedCluster(t, 2, withB) // no upgraded node ever sees this file
	for _, n := range c.nodes {
		n.restartWith(onlyA)
	}
	c.nodes[0].expect("a default")
	if c.nodes[0].enforced.Get("x") == nil {
		t.Error("a user of unknown origin was deleted instead of turned off")
	}

	n := releasedCluster(t, 2, openDefault).nodes[0]
	n.cfg.RequirePass = "new"
	must(t, n.start())
	n.expectPasswords("")
	n.connect()
	n.expectPasswords("new")
}

func TestDeadOldMemberBlocksNoEdit(t *testing.T) {
	c := releasedCluster(t, 3, withB)
	c.level = feature.FileEdits - 1
	n, old := c.nodes[0], c.nodes[2]
	for _, n := range c.nodes {
		n.restartWith(withB)
	}
	old.released = true
	n.restartWith(onlyA + "user rescue on")
	c.nodes[1].expect("a b default x")
	if !n.EditsPending() {
		t.Error("the waiting edit is not reported")
	}
	old.down = true
	c.tick()
	c.nodes[1].expect("a default rescue x")
	if n.EditsPending() {
		t.Error("the applied edit is still reported")
	}
}

func TestLoadDoesNotRenewAStalePassword(t *testing.T) {
	c := newCluster(t, 2, onlyA)
	restart := func(n *testNode, password string) {
		n.cfg.RequirePass = password
		n.restartWith(onlyA)
	}
	a, b := c.nodes[0], c.nodes[1]
	restart(a, "old")
	restart(b, "old")
	a.set("default", "-flushall")
	restart(a, "other")
	restart(a, "old")
	must(t, b.Load(t.Context()))
	restart(b, "other")
	a.expectPasswords("old")
}

func TestRequirepassAloneIsNotStored(t *testing.T) {
	n := newCluster(t, 1, "").nodes[0]
	n.cfg.RequirePass = "old"
	n.restartWith("")
	if text, err := readFile(n.dataPath(recordFile)); err != nil || strings.Contains(text, passwordRule("old")) {
		t.Errorf("the record is %q: %v", text, err)
	}
	n.set("default", "-flushall") // the node is killed before it writes its record again
	n.cfg.RequirePass = "new"
	n.restartWith("")
	n.expectPasswords("new")
}

func TestPruneKeepsTheNewestDeletedLines(t *testing.T) {
	r := record{lines: map[string]line{"a": {text: "on"}}}
	for i := range uint64(maxDeletedLines + 1) {
		r.lines[fmt.Sprint(i)] = line{revision: firstRevision + i}
	}
	if r.prune(); len(r.lines) != maxDeletedLines+1 || r.lines["0"] != (line{}) {
		t.Errorf("%d lines are left, and the oldest is %v", len(r.lines), r.lines["0"])
	}
}
