package users

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
)

// testCluster is a catalogue that commits at once, and an RPC network.
type testCluster struct {
	t        *testing.T
	table    *command.Table
	m        *ring.Map
	history  []*ring.Section
	nodes    []*testNode
	level    int
	onCommit func()
}

// testNode is a node's catalogue and server.
type testNode struct {
	*Service
	c         *testCluster
	id        ring.NodeID
	cfg       config.Config
	clusterID string
	down      bool // stopped, or without a quorum
	noACLFile bool
	diskFull  bool
	released  bool // answers no poll, like version 0.3.0
	snap      control.Snapshot
	deliver   func(control.Snapshot)
	enforced  *acl.Users
}

var testTable = sync.OnceValue(func() *command.Table { return all.NewTable(admin.Rows()) })

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCluster starts nodes that all have an ACL file with the given text.
func newCluster(t *testing.T, nodes int, text string) *testCluster {
	c := &testCluster{t: t, table: testTable(), m: ring.NewMap(), level: feature.Current}
	for i := range nodes {
		n := &testNode{c: c, id: ring.NodeID(fmt.Sprint(i)), cfg: config.Default(), clusterID: "c"}
		n.cfg.Dir = t.TempDir()
		c.nodes = append(c.nodes, n)
		n.restartWith(text)
	}
	return c
}

func (c *testCluster) Members() (all []rpc.Member) {
	for _, n := range c.nodes {
		all = append(all, rpc.Member{ID: n.id, Down: n.down})
	}
	return all
}

func (c *testCluster) Ask(ctx context.Context, to ring.NodeID, q *rpc.TopicRequest) (*rpc.TopicReply, error) {
	n := c.nodes[to[0]-'0']
	if n.released {
		return nil, errors.New("unknown topic")
	}
	return n.cluster.RPC.Answer(ctx, "", q)
}

func (n *testNode) Snapshot() control.Snapshot { return n.snap }
func (n *testNode) ACLLog() *acl.Log           { return acl.NewLog() }

func (n *testNode) Subscribe(fn func(control.Snapshot)) {
	n.deliver = fn
	fn(n.snap)
}

func (n *testNode) InstallUsers(_ context.Context, users *acl.Users, _ bool) error {
	n.enforced = users
	return nil
}

func (n *testNode) Update(_ context.Context, kind ring.Kind, edit func(*ring.Section) (map[string]string, error)) error {
	c := n.c
	if c.level < feature.Users {
		return control.ErrNoCatalog
	}
	_, _ = edit(c.m.Catalog[kind]) // as if another update had come first
	want, err := edit(c.m.Catalog[kind])
	if err != nil {
		return err
	}
	change, differs, err := c.m.Catalog.Diff(kind, want)
	if !differs {
		return err
	}
	c.m, err = c.m.Apply(change)
	must(c.t, err)
	c.history = append(c.history, c.m.Catalog[kind])
	for _, n := range c.nodes {
		if !n.down {
			n.lease()
		}
	}
	if c.onCommit != nil {
		c.onCommit()
	}
	return nil
}

func (n *testNode) lease() {
	n.snap = control.Snapshot{Users: n.c.m.Catalog[ring.KindUser], Current: true}
	n.deliver(n.snap)
}

func (n *testNode) aclPath() string { return filepath.Join(n.cfg.Dir, "users.acl") }

func (n *testNode) write(path, text string) { must(n.c.t, os.WriteFile(path, []byte(text), 0o600)) }

func (n *testNode) writeUnsynced(path, text string) error {
	if n.diskFull {
		return errors.New("the disk is full")
	}
	_ = os.Remove(path) // some file systems sync a file that is overwritten
	return os.WriteFile(path, []byte(text), 0o600)
}

// start starts the node without a quorum.
func (n *testNode) start() error {
	opt := Options{
		Settings: config.NewStore(n.cfg), ClusterID: func() string { return n.clusterID },
		Table: n.c.table, Log: slog.New(slog.DiscardHandler),
	}
	opt.NodeID, opt.Password = ring.NodeID(n.cfg.Dir), n.cfg.RequirePass
	if !n.noACLFile {
		opt.ACLPath = n.aclPath()
	}
	s, err := open(opt, n.writeUnsynced)
	if err != nil {
		return err
	}
	n.Service, n.snap, n.enforced = s, control.Snapshot{}, nil
	s.Start(Cluster{
		Catalog: n, Server: n, RPC: rpc.NewRegistry(rpc.Member{ID: n.id}, n.c),
		Level: func() int { return n.c.level },
	})
	return nil
}

func (n *testNode) restartWith(text string) {
	n.write(n.aclPath(), text)
	must(n.c.t, n.start())
	n.connect()
}

// connect gives a started node its quorum.
func (n *testNode) connect() {
	n.down, n.clusterID = false, "c"
	n.lease()
	n.c.tick()
}

func (c *testCluster) tick() {
	for range 2 {
		for _, n := range c.nodes {
			if !n.down {
				n.Reconcile(c.t.Context())
			}
		}
	}
}

// wipe makes the node a new one.
func (n *testNode) wipe() {
	n.cfg.Dir, n.clusterID, n.cfg.Join = n.c.t.TempDir(), "", []string{"127.0.0.1:7000"}
}

func (n *testNode) set(name, rules string) {
	n.c.t.Helper()
	must(n.c.t, n.SetUser(n.c.t.Context(), name, acl.Fields(rules)))
}

// expect checks the names of the enabled users, or "unknown".
func (n *testNode) expect(want string) {
	n.c.t.Helper()
	got := "unknown"
	if n.enforced != nil {
		got = ""
		for _, u := range n.enforced.All() {
			if u.Enabled() {
				got += " " + u.Name()
			}
		}
	}
	if got = strings.TrimSpace(got); got != want {
		n.c.t.Fatalf("node %s has the users %q, want %q", n.id, got, want)
	}
}

// replay delivers the whole log, as Raft does at startup, and expects the same users throughout.
func (n *testNode) replay(want string) {
	n.c.t.Helper()
	n.expect(want)
	for _, old := range n.c.history {
		n.deliver(control.Snapshot{Users: old})
		n.expect(want)
	}
}

func TestRestart(t *testing.T) {
	for name, tc := range map[string]struct {
		before func(*testNode)
		want   string
	}{
		"intact":        {func(*testNode) {}, "b\xff"},
		"other cluster": {func(n *testNode) { n.clusterID = "other" }, "unknown"},
		"damaged": {func(n *testNode) {
			n.write(n.statePath(), strings.Replace(n.saved.encode(), " off ", " on ", 1))
		}, "unknown"},
		"newer format": {func(n *testNode) {
			n.write(n.statePath(), strings.Replace(n.saved.encode(), " 1 ", " 2 ", 1))
		}, "unknown"},
		"failed write": {func(n *testNode) { must(n.c.t, markUnknown(n.statePath())) }, "unknown"},
		"crash while joining": {func(n *testNode) {
			must(n.c.t, os.Remove(n.statePath()))
			n.clusterID, n.cfg.Join = "", []string{"127.0.0.1:7000"}
			must(n.c.t, n.start())
			n.replay("unknown")
			outside := n.OpenTo("info")
			if n.clusterID = "c"; !outside || n.OpenTo("info") {
				n.c.t.Error("a joining node's own settings must apply to its metrics only until it finds its cluster")
			}
		}, "unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newCluster(t, 1, "").nodes[0]
			n.writeFile = replaceFile
			n.set("a", "on")
			n.set("b\xff", "on")
			n.set("default", "off")
			if deleted, err := n.DeleteUsers(t.Context(), []string{"a", "a", "none"}); deleted != 1 || err != nil {
				t.Fatalf("deleted %d users: %v", deleted, err)
			}
			if info, err := os.Stat(n.statePath()); err != nil || info.Mode().Perm() != 0o600 {
				t.Fatalf("the state file: %v, %v", info, err)
			}
			tc.before(n)
			must(t, n.start())
			n.replay(tc.want)
			n.lease()
			n.expect("b\xff")
			must(t, n.start())
			n.replay("b\xff")
		})
	}
}

func TestRollingRestarts(t *testing.T) {
	const first, second = "user default off\nuser a on", "user b on"
	c := newCluster(t, 3, first)
	a := c.nodes[0]
	roll := func(text, want string) {
		t.Helper()
		for _, n := range c.nodes {
			if !n.down {
				n.restartWith(text)
				a.expect(want)
			}
		}
	}
	a.set("x", "on")
	roll("# the same users\r\n"+first, "a x")
	roll("", "x")
	roll(second, "b x")
	roll(first, "a x")

	// A file that was loaded or saved does not undo later changes.
	a.write(a.aclPath(), second)
	must(t, a.Load(t.Context()))
	a.set("b", "off")
	roll(second, "")
	a.set("y", "on >p (+get ~k)")
	must(t, a.Save(t.Context()))
	saved, err := readFile(a.aclPath())
	must(t, err)
	a.set("y", "off")
	roll(saved, "")

	a.write(a.aclPath(), "user z on\nuser broken +nosuch")
	if err := a.Load(t.Context()); err == nil || !strings.Contains(err.Error(), "line 2: rule 1") {
		t.Errorf("loading an invalid file: %v", err)
	}
	if a.start() == nil {
		t.Error("a node has started with an invalid file")
	}
	c.nodes[2].down = true
	roll(first, "a")
}

func TestFileClosesItsNode(t *testing.T) {
	const text = "user default off\nuser a on"
	c := newCluster(t, 2, "")
	c.level = feature.Users - 1
	c.nodes[1].restartWith(text)
	c.nodes[1].expect("a")
	c.nodes[0].expect("default")
	c.level = feature.Current
	c.nodes[1].set("b", "on") // comes before Reconcile, and must not lose the file's users
	c.nodes[0].expect("a b")

	c = newCluster(t, 2, "user b on")
	c.nodes[1].wipe()
	c.nodes[1].restartWith(text)
	c.nodes[1].expect("b")
}

func TestUsersNeedASecret(t *testing.T) {
	n := newCluster(t, 1, "").nodes[0]
	n.cfg.Bind = []string{"*"}
	n.restartWith("")
	if err := n.SetUser(t.Context(), "a", nil); !errors.Is(err, ErrNeedsSecret) {
		t.Errorf("ACL SETUSER: %v", err)
	}
	n.write(n.aclPath(), "user a")
	if err := n.start(); !errors.Is(err, ErrNeedsSecret) {
		t.Errorf("starting with an ACL file: %v", err)
	}
	n.cfg.ClusterSecret = "secret"
	n.restartWith("")
	n.set("a", "on")
	n.cfg.ClusterSecret = ""
	if err := n.start(); !errors.Is(err, ErrNeedsSecret) {
		t.Errorf("starting with stored users: %v", err)
	}
}

func TestSecretStaysWhileUsersExist(t *testing.T) {
	n := newCluster(t, 1, "").nodes[0]
	path := filepath.Join(n.cfg.Dir, "secret")
	n.cfg.Bind, n.cfg.ProtectedMode, n.cfg.ClusterSecret, n.cfg.ClusterSecretFile = []string{"*"}, config.No, "old", path
	n.restartWith("")
	settings := n.opt.Settings
	reload := func(secrets ...string) error { return settings.SetClusterSecrets(path, secrets, true) }
	must(t, reload("old", ""))
	must(t, reload("old"))
	n.set("a", "on")
	n.write(path+"2", "old\nnone\n")
	for i, err := range []error{reload("old", ""), settings.Set([][2]string{{"cluster-secret-file", path + "2"}})} {
		if err == nil || !strings.Contains(err.Error(), ErrNeedsSecret.Error()) || settings.Load().BusExposed() {
			t.Errorf("attempt %d to open the bus: %v", i, err)
		}
	}
	must(t, reload("new", "old"))
}

func TestUnprotected(t *testing.T) {
	n := newCluster(t, 1, "").nodes[0]
	for rules, want := range map[string]bool{
		"on nopass ~* +get": true, "on nopass +@all": true, "on nopass +ping": false, "off nopass ~* +@all": false, "on >p ~* +@all": false,
	} {
		if n.set("default", "reset "+rules); n.Unprotected() != want {
			t.Errorf("%s: want %v", rules, want)
		}
	}
}

// Whatever an ACL file defines survives ACL SAVE and the state file.
func FuzzFiles(f *testing.F) {
	f.Add("# c\r\nuser a on >p ~k* (+get %R~\xff)\n\nuser default off")
	f.Add((&state{"c", 7, ruleSet{"a": "on"}}).encode())
	f.Add(encodeRecordFile("c", record{lines: map[string]line{"a": {text: "on"}}}))
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = decodeState(text)
		_, _, _ = decodeRecordFile(text)
		file, err := parseACLFile(acl.Parser{}, text)
		if err != nil {
			return
		}
		read := local{files: file}.align(&section{}, "c").read
		if _, got, err := decodeRecordFile(encodeRecordFile("c", read)); err != nil || !got.equal(read) {
			t.Errorf("the record %v became %v: %v", read, got, err)
		}
		for _, rules := range file.rules {
			if got := split(rules).join(); got != rules && len(rules) < acl.MaxRules {
				t.Errorf("splitting and joining %q gives %q", rules, got)
			}
		}
		again, err := parseACLFile(acl.Parser{AllChannels: true}, formatLines(file.rules))
		must(t, err)
		st, err := decodeState((&state{"c", 1, file.rules}).encode())
		must(t, err)
		if !maps.Equal(again.rules, file.rules) || !maps.Equal(st.rules, file.rules) || again.digest != digestOf(file.rules) {
			t.Errorf("%q became %q and %q", file.rules, again.rules, st.rules)
		}
	})
}
