package control

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// guardedNode is a node without a cluster secret that may have a password.
type guardedNode struct {
	*testNode
	password atomic.Value
	old      bool // it knows of no keys, as nodes of protocol level 1
}

func newGuardedNode(t *testing.T, password string, join ...string) *guardedNode {
	g := &guardedNode{testNode: newTestNode(t, join...)}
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

func (g *guardedNode) begin() *guardedNode {
	g.mustStart()
	// Something answers proxied requests: who gets through gets an answer.
	g.bus.Handle(bus.KindProxy, func(nc net.Conn, _ bus.Peer) {
		defer nc.Close()
		_, _ = nc.Write([]byte("x"))
		_, _ = nc.Read(make([]byte, 1))
		_, _ = nc.Write([]byte("y"))
	})
	return g
}

// key is the one in use at the node; "" for none.
func (g *guardedNode) key() string { return keyName(g.node.dir.keys.now().Key) }

// try opens a connection to the node as somebody, and returns how that ended.
func (g *guardedNode) try(kind bus.Kind, id bus.Identity) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*patience)
	defer cancel()
	nc, _, err := bus.Dial(ctx, addrOf(g.port+BusOffset), kind, id, "")
	if err == nil {
		_ = nc.Close()
	}
	return err
}

// stranger knows the cluster's id, as clients do, and proves what keys has.
func (g *guardedNode) stranger(keys bus.Keys) bus.Identity {
	return bus.Identity{ClusterID: g.node.dir.ClusterID, NodeID: string(ring.NewNodeID()), Network: testNet, Keys: keys}
}

// oldKeys is what somebody has written down.
type oldKeys struct {
	key      []byte
	password string
}

func (o oldKeys) Members() ([][]byte, bool) { return [][]byte{o.key}, true }
func (o oldKeys) HasPassword() bool         { return o.password != "" }
func (o oldKeys) Password() []byte          { return bus.Stretch(o.password) }

func refusesStrangers(t *testing.T, nodes ...*guardedNode) {
	t.Helper()
	for _, g := range nodes {
		for _, kind := range []bus.Kind{bus.KindProxy, bus.KindReplication, bus.KindRaft, bus.KindGossip, bus.KindControl} {
			if err := g.try(kind, g.stranger(nil)); !errors.Is(err, bus.ErrSecret) {
				t.Errorf("a stranger's connection for %v ends with %v", kind, err)
			}
		}
	}
}

// TestPasswordGuardsTheBus: of a cluster that begins with a password, whoever does not know it reaches nothing, and whoever does may join. Members need it
// no more: it may change, at one node after the other, and while a node is down.
func TestPasswordGuardsTheBus(t *testing.T) {
	plainly(t)
	virtually(t, func(t *testing.T) {
		a := newGuardedNode(t, "p").begin()
		if a.key() == "" {
			t.Error("a cluster begins without a key")
		}
		ready(t, a.testNode)
		refusesStrangers(t, a)
		joiner := bus.Identity{ClusterID: func() string { return "" }, NodeID: string(ring.NewNodeID()), Network: testNet}
		for _, keys := range []bus.Keys{nil, oldKeys{make([]byte, keySize), "wrong"}} {
			joiner.Keys = keys
			if err := a.try(bus.KindControl, joiner); !errors.Is(err, bus.ErrSecret) {
				t.Errorf("who joins without the password is answered %v", err)
			}
		}

		b := newGuardedNode(t, "p", a.addr()).begin()
		c := newGuardedNode(t, "", a.addr()).begin() // it is given the password while it tries
		ready(t, b.testNode)
		c.password.Store("p")
		ready(t, c.testNode)
		settled(t, a.testNode, b.testNode, c.testNode)
		refusesStrangers(t, a, b, c)

		c.stop()
		a.password.Store("q")
		if err := a.try(bus.KindProxy, b.bus.Identity()); err != nil {
			t.Errorf("while passwords differ, a member is answered %v", err)
		}
		b.password.Store("q")
		c.begin()
		ready(t, c.testNode)
		if a.key() != b.key() || a.key() != c.key() {
			t.Error("members have different keys")
		}
	})
}

// TestPasswordComesLater: a cluster that anybody may enter, with a member of protocol level 1, is guarded as soon as all members can and have a password. Links
// stay. What was told while there was no password is of no use later.
func TestPasswordComesLater(t *testing.T) {
	plainly(t)
	virtually(t, func(t *testing.T) {
		a := newGuardedNode(t, "").begin()
		b := newGuardedNode(t, "", a.addr()).begin()
		c := newGuardedNode(t, "", a.addr())
		c.old = true
		c.begin()
		all := []*guardedNode{a, b, c}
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
				k := &g.node.keeper
				k.Lock()
				heard := len(k.said) == len(all) && k.said[a.node.Self()].Password && k.said[b.node.Self()].Password
				k.Unlock()
				if heard && g.node.lead.Load() != nil {
					return errors.Join(g.node.keeper.stepKeys(), g.node.keeper.stepKeys()) == nil // two steps
				}
			}
			return false
		})
		if a.key()+b.key() != "" || a.try(bus.KindProxy, c.bus.Identity()) != nil {
			t.Error("a member of protocol level 1 is shut out")
		}
		c.stop()
		c.old = false // it is upgraded
		c.begin()
		agree := func(but string) string {
			t.Helper()
			wait(t, "all have one new key", func() bool {
				for _, g := range all {
					if s := g.node.dir.keys.now(); g.key() == "" || g.key() == but || g.key() != a.key() || len(s.Next) > 0 {
						return false
					}
				}
				return true
			})
			return a.key()
		}
		first := agree("")
		refusesStrangers(t, all...)
		answer := make([]byte, 2)
		if _, err := link.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		for i := range answer {
			if _, err := link.Read(answer[i : i+1]); err != nil {
				t.Fatalf("a link was cut: %v", err)
			}
		}

		// Without a password anybody may join, and then knows the key. So it is replaced when there is a password again.
		known := a.node.dir.keys.now().Key
		set("")
		d := newGuardedNode(t, "", b.addr()).begin()
		all = append(all, d)
		ready(t, d.testNode)
		set("q")
		agree(first)
		for _, g := range all {
			if err := g.try(bus.KindProxy, g.stranger(oldKeys{key: known})); !errors.Is(err, bus.ErrSecret) {
				t.Errorf("who has the former key is answered %v", err)
			}
		}
	})
}

// TestForwardedJoin: a member whose link to the leader is from before the key was in use can have others accepted all the same. It gets no key for that: the
// node that was asked tells its own.
func TestForwardedJoin(t *testing.T) {
	virtually(t, func(t *testing.T) {
		a := newGuardedNode(t, "p").begin()
		ready(t, a.testNode)
		member := bus.Peer{NodeID: string(ring.NewNodeID()), ClusterID: a.node.dir.ClusterID(), Proof: bus.ProvedNothing}
		joins := a.node.cfg.Self
		joins.ID, joins.Addr, joins.Bus = ring.NewNodeID(), "127.0.0.1:1", "127.0.0.1:10001"
		reply, err := a.node.handleJoin(t.Context(), member, joinRequest{Node: joins, Timeout: a.node.cfg.NodeTimeout, Level: feature.Current, Forwarded: true})
		if err != nil || reply.ClusterID != member.ClusterID || reply.Keys != nil {
			t.Errorf("the leader answers %+v, %v", reply, err)
		}
	})
}

// TestUpgradeAfterReturn: a node that went back to a version without keys, and is upgraded again, talks with members that prove nothing.
func TestUpgradeAfterReturn(t *testing.T) {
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
	d.node.Level = 0 // as that version writes it
	if err := errors.Join(d.write(nodeFile, d.node), d.Close()); err != nil {
		t.Fatal(err)
	}
	if err := start(false).Close(); err != nil {
		t.Fatal(err)
	}
}
