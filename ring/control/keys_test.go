package control

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// passwordNode is a node with an optional password and no cluster secret.
type passwordNode struct {
	*testNode
	password atomic.Value
	old      bool // has no bus keys, like protocol level 1
}

func newPasswordNode(t *testing.T, password string, join ...string) *passwordNode {
	g := &passwordNode{testNode: newTestNode(t, join...)}
	g.password.Store(password)
	g.identify = func(d *Dir) bus.Identity {
		id := bus.Identity{ClusterID: d.ClusterID, NodeID: string(d.NodeID()), Network: testNet}
		if !g.old {
			id.Keys = d.Keys(func() string { return g.password.Load().(string) })
		}
		return id
	}
	return g
}

func (g *passwordNode) begin() *passwordNode {
	g.mustStart()
	// A stub proxy handler lets tests see whether a connection works.
	g.bus.Handle(bus.KindProxy, func(nc net.Conn, _ bus.Peer) {
		defer nc.Close()
		_, _ = nc.Write([]byte("x"))
		_, _ = nc.Read(make([]byte, 1))
		_, _ = nc.Write([]byte("y"))
	})
	return g
}

// key returns the fingerprint of the node's active key, or "".
func (g *passwordNode) key() string { return keyFingerprint(g.node.dir.keys.current().Key) }

// try dials the node with the given identity and returns the handshake error.
func (g *passwordNode) try(kind bus.Kind, id bus.Identity) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
	defer cancel()
	nc, _, err := bus.Dial(ctx, addrOf(g.port+BusOffset), kind, id, "")
	if err == nil {
		_ = nc.Close()
	}
	return err
}

// outsider returns a non-member identity that knows the public cluster ID and has the given credentials.
func (g *passwordNode) outsider(keys bus.Keys) bus.Identity {
	return bus.Identity{ClusterID: g.node.dir.ClusterID, NodeID: string(ring.NewNodeID()), Network: testNet, Keys: keys}
}

// oldKeys is a fixed set of credentials.
type oldKeys struct {
	key      []byte
	password string
}

func (o oldKeys) Members() ([][]byte, bool) { return [][]byte{o.key}, true }
func (o oldKeys) HasPassword() bool         { return o.password != "" }
func (o oldKeys) Password() []byte          { return bus.Stretch(o.password) }

func refusesUnauthenticated(t *testing.T, nodes ...*passwordNode) {
	t.Helper()
	for _, g := range nodes {
		for _, kind := range []bus.Kind{bus.KindProxy, bus.KindReplication, bus.KindRaft, bus.KindGossip, bus.KindControl} {
			if err := g.try(kind, g.outsider(nil)); !errors.Is(err, bus.ErrSecret) {
				t.Errorf("an unauthenticated connection for %v ends with %v", kind, err)
			}
		}
	}
}

// TestPasswordGuardsTheBus checks that joining requires the password, while members stay connected through a rolling
// password change, even if one is down.
func TestPasswordGuardsTheBus(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		a := newPasswordNode(t, "p").begin()
		if a.key() == "" {
			t.Error("a cluster begins without a key")
		}
		ready(t, a.testNode)
		refusesUnauthenticated(t, a)
		joiner := bus.Identity{ClusterID: func() string { return "" }, NodeID: string(ring.NewNodeID()), Network: testNet}
		for _, keys := range []bus.Keys{nil, oldKeys{make([]byte, keySize), "wrong"}} {
			joiner.Keys = keys
			if err := a.try(bus.KindControl, joiner); !errors.Is(err, bus.ErrSecret) {
				t.Errorf("who joins without the password got %v", err)
			}
		}

		b := newPasswordNode(t, "p", a.addr()).begin()
		c := newPasswordNode(t, "", a.addr()).begin() // gets the password while it retries
		ready(t, b.testNode)
		c.password.Store("p")
		ready(t, c.testNode)
		settled(t, a.testNode, b.testNode, c.testNode)
		refusesUnauthenticated(t, a, b, c)

		c.stop()
		a.password.Store("q")
		if err := a.try(bus.KindProxy, b.bus.Identity()); err != nil {
			t.Errorf("while passwords differ, a member got %v", err)
		}
		b.password.Store("q")
		c.begin()
		ready(t, c.testNode)
		if a.key() != b.key() || a.key() != c.key() {
			t.Error("members have different keys")
		}
	})
}

// TestPasswordComesLater checks that an open bus is locked once all members support keys and have a password. Existing
// connections survive, and an exposed key is replaced.
func TestPasswordComesLater(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		a := newPasswordNode(t, "").begin()
		b := newPasswordNode(t, "", a.addr()).begin()
		c := newPasswordNode(t, "", a.addr())
		c.old = true
		c.begin()
		all := []*passwordNode{a, b, c}
		ready(t, a.testNode, b.testNode, c.testNode)
		link, _, err := bus.Dial(t.Context(), addrOf(a.port+BusOffset), bus.KindProxy, b.bus.Identity(), "")
		if err != nil {
			t.Fatal(err)
		}
		defer link.Close()

		set := func(password string) {
			for _, g := range all {
				g.password.Store(password)
			}
		}
		set("p")
		wait(t, "the leader has heard all", func() bool {
			for _, g := range all {
				k := &g.node.keyManager
				k.Lock()
				heard := len(k.reports) == len(all) && k.reports[a.node.Self()].Password && k.reports[b.node.Self()].Password
				k.Unlock()
				if heard && g.node.lead.Load() != nil {
					// A rotation takes two steps.
					return errors.Join(g.node.keyManager.advanceRotation(), g.node.keyManager.advanceRotation()) == nil
				}
			}
			return false
		})
		if a.key()+b.key() != "" || a.try(bus.KindProxy, c.bus.Identity()) != nil {
			t.Error("a member of protocol level 1 is shut out")
		}
		c.stop()
		c.old = false // upgrade
		c.begin()
		agree := func(but string) string {
			t.Helper()
			wait(t, "all have one new key", func() bool {
				for _, g := range all {
					if s := g.node.dir.keys.current(); g.key() == "" || g.key() == but || g.key() != a.key() || len(s.Next) > 0 {
						return false
					}
				}
				return true
			})
			return a.key()
		}
		first := agree("")
		refusesUnauthenticated(t, all...)
		answer := make([]byte, 2)
		if _, err := link.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		for i := range answer {
			if _, err := link.Read(answer[i : i+1]); err != nil {
				t.Fatalf("a link was cut: %v", err)
			}
		}

		// Without a password anyone can join and learn the key, so setting a password again must rotate it.
		known := a.node.dir.keys.current().Key
		set("")
		d := newPasswordNode(t, "", b.addr()).begin()
		all = append(all, d)
		ready(t, d.testNode)
		set("q")
		agree(first)
		for _, g := range all {
			if err := g.try(bus.KindProxy, g.outsider(oldKeys{key: known})); !errors.Is(err, bus.ErrSecret) {
				t.Errorf("who has the former key got %v", err)
			}
		}
	})
}

// TestForwardedJoin checks that a member can forward a join over a connection that predates the key, and that the
// leader sends no key on it.
func TestForwardedJoin(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		a := newPasswordNode(t, "p").begin()
		ready(t, a.testNode)
		member := bus.Peer{NodeID: string(ring.NewNodeID()), ClusterID: a.node.dir.ClusterID(), Proof: bus.ProvedNothing}
		joins := a.node.cfg.Self
		joins.ID, joins.Addr, joins.Bus = ring.NewNodeID(), "127.0.0.1:1", "127.0.0.1:10001"
		reply, err := a.node.handleJoin(t.Context(), member, joinRequest{Node: joins, Timeout: a.node.cfg.NodeTimeout, Level: feature.Current, Forwarded: true})
		if err != nil || reply.ClusterID != member.ClusterID || reply.Keys != nil {
			t.Errorf("the leader returned %+v, %v", reply, err)
		}
	})
}

// TestUpgradeAfterDowngrade checks that the key is not enforced after a version without keys has used the directory.
func TestUpgradeAfterDowngrade(t *testing.T) {
	path := t.TempDir()
	start := func(inUse bool) *Dir {
		t.Helper()
		d, err := OpenDir(path)
		if err != nil {
			t.Fatal(err)
		}
		if keys, now := d.keys.Members(); now != inUse || len(keys) != 1 {
			t.Errorf("%d keys, in use: %v", len(keys), now)
		}
		return d
	}
	d, err := OpenDir(path)
	if err == nil {
		err = errors.Join(d.keys.change(func(s *keyState) { s.Key = newKey() }), d.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	d = start(true)
	d.node.Level = 0 // as the old version writes it
	if err := errors.Join(d.write(nodeFile, d.node), d.Close()); err != nil {
		t.Fatal(err)
	}
	if err := start(false).Close(); err != nil {
		t.Fatal(err)
	}
}
